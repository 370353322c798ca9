/** Carries out the steps of a removal, one at a time, and beside all other work. The leader decides them (`agent/backup/retention-loop.ts`). */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { BackupTool } from "../../cluster/backup/backup-tool.ts";
import type { BackupStore, RemovalStep, StepResult, StorageReport } from "../../cluster/backup/expiry.ts";
import type { RestoreReport } from "../../cluster/backup/restore.ts";
import { readControlData } from "../../postgres/control-data.ts";
import type { CurrentTask } from "../current-task.ts";
import type { Programs } from "../programs.ts";
import type { Question } from "../socket/questions.ts";
import { RequestRefused } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { listBackups } from "./backups.ts";
import { basebackupExpirer } from "./basebackup-expirer.ts";
import type { Expirer } from "./expirer.ts";
import { pgbackrestExpirer } from "./pgbackrest-expirer.ts";

export interface ExpiringOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly task: Pick<CurrentTask, "work">;
  readonly restorePhase: () => RestoreReport["phase"] | undefined;
  readonly isBackingUp: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** A longer step goes on after its answer. */
const ANSWER_MS = 10_000;

export class Expiring {
  readonly #options: ExpiringOptions;
  readonly #stop = new AbortController();
  #removing: Promise<unknown> | null = null;
  #listing: Promise<BackupStore> | null = null;
  #looked: Promise<unknown> = Promise.resolve();

  constructor(options: ExpiringOptions) {
    this.#options = options;
  }

  /** Resolves when the running step has ended, in whatever way. pgBackRest refuses a backup during its `expire`. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#removing]);
  }

  stop(): void {
    this.#stop.abort();
  }

  /** @throws {RequestRefused} if the storage cannot be read, or may be the wrong one. */
  async describe({ tool, systemIdentifier }: Question<"describe-storage">): Promise<StorageReport> {
    const { paths, installation } = this.#options;
    // Before the list, too: a step that ends meanwhile may not show in it.
    const wasRemoving = this.#removing !== null;
    // That storage may hang: then one list waits for it.
    if (tool !== null)
      this.#listing ??= this.#list(tool, systemIdentifier).finally(() => {
        this.#listing = null;
      });
    const store = tool === null ? null : await refusing(this.#listing);
    // Read anew: a standby's restartpoints move it.
    const control = await readControlData(installation.binDirectory, paths.dataDirectory);
    const data = control.ok && control.value.systemIdentifier === systemIdentifier ? control.value : null;
    return {
      store,
      work: this.#work(tool),
      isRemoving: wasRemoving || this.#removing !== null,
      data: data === null ? null : { redoLsn: data.redoLsn, segmentBytes: data.walSegmentBytes },
    };
  }

  /** @throws {RequestRefused} with the reason. */
  async take({ tool, systemIdentifier, step }: Question<"remove-old">): Promise<StepResult> {
    if (step.kind === "look-at-wal") {
      // One after the other, since that storage may hang.
      const look = this.#looked.then(() => this.#expirer(tool, systemIdentifier).hasOldWal(step.cut));
      this.#looked = Promise.allSettled([look]);
      return { hasOldWal: await refusing(look) };
    }
    if (this.#removing !== null || this.#work(tool) !== null) return { isPutOff: true };
    const removing = this.#alone(this.#remove(tool, systemIdentifier, step));
    this.#removing = removing;
    const { clock, log } = this.#options;
    removing.catch((error: unknown) =>
      log.warn("supervisor.backup.not-removed", { problem: messageOf(error) }),
    );
    return (await refusing(Promise.race([removing, clock.sleep(ANSWER_MS)]))) ?? { isPutOff: true };
  }

  async #alone(step: Promise<StepResult>): Promise<StepResult> {
    try {
      return await step;
    } finally {
      // A list from before would show what is gone.
      await Promise.allSettled([this.#listing]);
      this.#removing = null;
    }
  }

  async #remove(tool: BackupTool, systemIdentifier: string, step: RemovalStep): Promise<StepResult> {
    const expirer = this.#expirer(tool, systemIdentifier);
    if (step.kind !== "remove-backups") {
      await expirer.removeOldWal(step.cut);
      return { hasOldWal: await expirer.hasOldWal(step.cut) };
    }
    const backups = (await this.#list(tool, systemIdentifier)).backups.filter(
      (each) => step.names.includes(each.name) && each.systemIdentifier === systemIdentifier,
    );
    this.#options.log.info("supervisor.backup.removing", {
      names: backups.map(({ name }) => name).join(", "),
    });
    await expirer.removeBackups(backups);
    return {};
  }

  /** A backup of `pg_basebackup` has a directory and WAL of its own, so no removal disturbs it. */
  #work(tool: BackupTool | null): StorageReport["work"] {
    const { task, restorePhase, isBackingUp } = this.#options;
    if (restorePhase() === "copying" || restorePhase() === "recovering") return "restore";
    if (task.work?.kind === "clone") return "clone";
    return tool?.kind === "pgbackrest" && isBackingUp() ? "backup" : null;
  }

  async #list(tool: BackupTool, systemIdentifier: string): Promise<BackupStore> {
    const listed = await listBackups(tool, this.#options.paths);
    return this.#expirer(tool, systemIdentifier).describe(listed);
  }

  #expirer(tool: BackupTool, systemIdentifier: string): Expirer {
    const options = { paths: this.#options.paths, systemIdentifier, signal: this.#stop.signal };
    return tool.kind === "pg_basebackup"
      ? basebackupExpirer(tool, options)
      : pgbackrestExpirer(tool, options);
  }
}

/** Trouble with the storage is an answer, and no fault of the supervisor. */
async function refusing<Value>(work: Value): Promise<Awaited<Value>> {
  try {
    return await work;
  } catch (error) {
    throw new RequestRefused("unavailable", messageOf(error));
  }
}
