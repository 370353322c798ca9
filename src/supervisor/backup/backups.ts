/** Makes and lists backups with the host's tool. */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Backup, BackupReport, DamagedEntry } from "../../cluster/backup/backup.ts";
import { type BackupTool, toolIn } from "../../cluster/backup/backup-tool.ts";
import { endLeftProgram } from "../process/left-program.ts";
import type { Programs } from "../programs.ts";
import type { Question } from "../socket/questions.ts";
import { notRunning, RequestRefused } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { BackupRun } from "./backup-run.ts";
import { basebackupDriver, removeLastIfUnfinished } from "./basebackup-driver.ts";
import { pgbackrestDriver } from "./pgbackrest-driver.ts";
import { removeStateFiles } from "./state-file.ts";

export interface BackupsOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  /** Of the server that runs; null: none does. */
  readonly server: () => BackupJob["server"] | null;
  /** Its process. */
  readonly serverPid: () => number | undefined;
  /** Resolves when no removal runs here. */
  readonly expired: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

/** For so long a request waits to hear that its backup cannot begin. A later reason is in the report. */
const REFUSAL_MS_MAX = 4_000;

const CANCELLED = "it was cancelled";

function driverOf(tool: BackupTool): BackupDriver {
  return tool.kind === "pg_basebackup" ? basebackupDriver(tool) : pgbackrestDriver(tool);
}

/** As `BackupDriver.list`. It reads the storage anew. */
export function listBackups(tool: BackupTool, paths: StatePaths): Promise<readonly Backup[]> {
  return driverOf(tool).list(paths);
}

/** Makes backups, one at a time, and beside all other work: nothing waits for one. */
export class Backups {
  readonly #options: BackupsOptions;
  #last: BackupRun | null = null;
  #listing: Promise<Pick<BackupReport, "backups" | "running" | "damaged">> | null = null;
  #recovered: Promise<void> = Promise.resolve();
  /** Operations: the request for one may come after its cancellation. */
  readonly #cancelled = new Set<string | undefined>();

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  /** Ends and removes a backup that an earlier supervisor left unfinished. Only the next backup waits for that storage. */
  recover(): void {
    const { paths, log } = this.#options;
    endLeftProgram(paths.backupProgramFile, log);
    this.#recovered = removeLastIfUnfinished(paths, log);
    try {
      removeStateFiles(paths.dataDirectory);
    } catch (error) {
      log.warn("supervisor.backup.not-removed", { problem: messageOf(error) });
    }
  }

  async report(tool: BackupTool): Promise<BackupReport> {
    // That storage may hang: then one list waits for it, and no other work.
    this.#listing ??= this.#list(tool).finally(() => {
      this.#listing = null;
    });
    const { running, ...listed } = await this.#listing;
    return { ...this.progress(tool), ...listed, running: this.#running ?? running };
  }

  /** A report without backups. The storage is not asked. */
  progress(tool: BackupTool): BackupReport {
    const directory = driverOf(tool).place;
    const { name = "", operationId, end, remarks = [] } = this.#last ?? {};
    const complete = end?.problem === null ? ({ isComplete: true, remarks } as const) : {};
    return {
      directory,
      backups: [],
      running: this.#running,
      problem: end?.problem ?? null,
      ...(operationId === undefined ? {} : { begun: { name, operationId, ...complete } }),
    };
  }

  get #running(): BackupReport["running"] {
    const last = this.#last;
    return last?.end === null ? { name: last.name, ...last.progress } : null;
  }

  /** A backup that ends meanwhile may be missing in the list, so it still counts as running. */
  async #list(tool: BackupTool): Promise<Pick<BackupReport, "backups" | "running" | "damaged">> {
    const running = this.#running;
    const damaged: DamagedEntry[] = [];
    const backups = await driverOf(tool).list(this.#options.paths, (entry) => damaged.push(entry));
    return { running, backups, ...(damaged.length === 0 ? {} : { damaged }) };
  }

  /** Gives up the running backup. */
  stop(): void {
    this.#last?.giveUp("the supervisor was stopped");
  }

  notePromotion(): void {
    this.#last?.noteServerChange("this member became primary");
  }

  /** Also while the rest of a broken backup is removed. */
  get isRunning(): boolean {
    return this.#last?.isBusy === true;
  }

  cancel(operationId: string): void {
    this.#cancelled.add(operationId);
    if (this.#last?.operationId === operationId) this.#last.giveUp(CANCELLED);
  }

  /** @throws {RequestRefused} if the backup cannot begin. */
  async begin({ member, operationId, ...question }: Question<"make-backup">): Promise<void> {
    // A new leader repeats the request of its predecessor.
    if (operationId !== undefined && this.#last?.operationId === operationId) return;
    const tool = toolIn(question);
    const driver = driverOf(tool);
    const { paths, installation, serverPid, expired, clock, log } = this.#options;
    const refuse = (why: string) => new RequestRefused("unavailable", why);
    if (this.#running !== null) throw refuse(`a backup is being made here already: ${this.#running.name}`);
    if (this.isRunning)
      throw refuse(`its last backup is still being removed from ${driver.place}, which may hang`);
    if (this.#cancelled.has(operationId)) throw refuse(CANCELLED);
    const [server, pid] = [this.#options.server(), serverPid()];
    if (server === null) throw notRunning();
    const startedAtMs = clock.wallMs();
    const order = {
      name: `${new Date(startedAtMs).toISOString().slice(0, 19).replaceAll(":", "")}Z-${member}`,
      member,
      startedAtMs,
      type: question.type ?? "full",
      operationId,
      unsound: question.unsound,
      state: question.state,
      server,
      isSameServer: () => serverPid() === pid,
    };
    const ready = tool.kind === "pgbackrest" ? this.#recovered.then(expired) : this.#recovered;
    const run = new BackupRun(driver, { ...order, paths, installation, clock, log }, ready);
    this.#last = run;
    await Promise.race([run.begun, clock.sleep(REFUSAL_MS_MAX)]);
    if (run.end?.problem != null) throw refuse(run.end.problem);
  }
}
