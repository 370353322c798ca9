/** The backups that all hosts see. They are made of any server that runs, so some are of a fork that is lost, and some are damaged. */
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { Backup, BackupReport } from "../../../src/cluster/backup/backup.ts";
import type { Chance } from "./chance.ts";
import { ModelPostgres, type ModelWorld } from "./model-postgres.ts";

interface Surroundings {
  readonly chance: Chance;
  readonly nowMs: number;
  readonly hosts: readonly { readonly name: string; readonly postgres: ModelPostgres }[];
  surroundings(onEnd: () => void): ModelWorld;
}

export class ModelBackups {
  readonly #world: Surroundings;
  readonly #made: { readonly backup: Backup; readonly files: ModelPostgres; readonly isDamaged: boolean }[] =
    [];

  constructor(world: Surroundings) {
    this.#world = world;
  }

  /** Somebody may just have made another. */
  list(): BackupReport {
    const { chance, hosts, nowMs } = this.#world;
    const { name: member, postgres } = chance.pick(hosts);
    if (postgres.isOpen && chance.is(0.5)) {
      const files = new ModelPostgres(
        "backup",
        this.#world.surroundings(() => {}),
      );
      files.copyFrom(postgres);
      const backup: Backup = {
        name: `b${this.#made.length + 1}`,
        member,
        startedAtMs: nowMs,
        endedAtMs: nowMs,
        startWal: "",
        end: { timeline: files.timeline as TimelineId, lsn: files.wal.length as Lsn },
        bytes: 1,
        isVerified: true,
        systemIdentifier: files.system,
      };
      this.#made.push({ backup, files, isDamaged: chance.is(0.2) });
    }
    return {
      directory: "/backups",
      backups: this.#made.map(({ backup }) => backup),
      running: null,
      problem: null,
    };
  }

  /** Whether it is whole, and the WAL of this server goes on where it ends. */
  leadsTo(name: string, primary: ModelPostgres | undefined): boolean {
    const made = this.#made.find(({ backup }) => backup.name === name);
    if (made === undefined || made.isDamaged) return false;
    return made.files.wal.at(-1) === primary?.wal[made.files.wal.length - 1];
  }

  get newest(): ModelPostgres | null {
    return this.#made.at(-1)?.files ?? null;
  }
}
