/** Makes and lists backups with the host's tool. */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Backup, BackupReport } from "../../cluster/backup/backup.ts";
import { type BackupTool, toolIn } from "../../cluster/backup/backup-tool.ts";
import { endLeftProgram } from "../process/left-program.ts";
import type { Programs } from "../programs.ts";
import type { Question } from "../socket/questions.ts";
import { notRunning, RequestRefused } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import type { BackupDriver, BackupJob } from "./backup-driver.ts";
import { basebackupDriver, removeLastIfUnfinished } from "./basebackup-driver.ts";
import { pgbackrestDriver } from "./pgbackrest-driver.ts";

export interface BackupsOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  /** Of the server that runs; null: none does. */
  readonly server: () => BackupJob["server"] | null;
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
export function listBackups(tool: BackupTool, dataDirectory: string): Promise<readonly Backup[]> {
  return driverOf(tool).list(dataDirectory);
}

/** Makes backups, one at a time, and beside all other work: nothing waits for one. */
export class Backups {
  readonly #options: BackupsOptions;
  #running: BackupReport["running"] = null;
  #problem: string | null = null;
  #begun: Pick<BackupReport, "begun"> = {};
  #listing: Promise<Pick<BackupReport, "backups" | "running">> | null = null;
  #recovered: Promise<void> = Promise.resolve();
  /** Operations: the request for one may come after its cancellation. */
  readonly #cancelled = new Set<string | undefined>();
  /** Of the last backup. Its reason says why that was given up. */
  #stop = new AbortController();

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  /** Ends and removes a backup that an earlier supervisor left unfinished. Only the next backup waits for that storage. */
  recover(): void {
    const { paths, log } = this.#options;
    endLeftProgram(paths.backupProgramFile, log);
    this.#recovered = removeLastIfUnfinished(paths, log);
  }

  async report(tool: BackupTool): Promise<BackupReport> {
    // That storage may hang: then one list waits for it, and no other work.
    this.#listing ??= this.#list(tool).finally(() => {
      this.#listing = null;
    });
    const { backups, running } = await this.#listing;
    return { ...this.progress(tool), backups, running: this.#running ?? running };
  }

  /** A report without backups. The storage is not asked. */
  progress(tool: BackupTool): BackupReport {
    const directory = driverOf(tool).place;
    return { directory, backups: [], running: this.#running, problem: this.#problem, ...this.#begun };
  }

  /** A backup that ends meanwhile may be missing in the list, so it still counts as running. */
  async #list(tool: BackupTool): Promise<Pick<BackupReport, "backups" | "running">> {
    const running = this.#running;
    return { running, backups: await listBackups(tool, this.#options.paths.dataDirectory) };
  }

  /** Ends the running backup, which then has this problem. */
  giveUp(why: string): void {
    this.#stop.abort(new Error(why));
  }

  get isRunning(): boolean {
    return this.#running !== null;
  }

  cancel(operationId: string): void {
    this.#cancelled.add(operationId);
    if (this.#begun.begun?.operationId === operationId) this.giveUp(CANCELLED);
  }

  /** @throws {RequestRefused} if the backup cannot begin. */
  async begin({ member, operationId, ...question }: Question<"make-backup">): Promise<void> {
    const driver = driverOf(toolIn(question));
    const { paths, installation, clock, log } = this.#options;
    // A new leader repeats the request of its predecessor.
    if (operationId !== undefined && this.#begun.begun?.operationId === operationId) return;
    if (this.#running !== null)
      throw new RequestRefused("unavailable", `a backup is being made here already: ${this.#running.name}`);
    if (this.#cancelled.has(operationId)) throw new RequestRefused("unavailable", CANCELLED);
    const server = this.#options.server();
    if (server === null) throw notRunning();
    this.#stop = new AbortController();
    const { signal } = this.#stop;
    const startedAtMs = clock.wallMs();
    let name = `${new Date(startedAtMs).toISOString().slice(0, 19).replaceAll(":", "")}Z-${member}`;
    const note = (more: { readonly isComplete?: true } = {}) => {
      this.#begun = operationId === undefined ? {} : { begun: { name, operationId, ...more } };
    };
    const onProgress: BackupJob["onProgress"] = (progress) => {
      this.#running = { name, ...progress };
    };
    const refusal = Promise.withResolvers<string | null>();
    const job: BackupJob = {
      ...{ name, member, startedAtMs, operationId, server, paths, installation, onProgress, clock, log },
      type: question.type ?? "full",
      keepsOld: question.keepsOld === true,
      signal,
      onBegun: (chosen) => {
        name = chosen;
        note();
        onProgress({ doneBytes: null, totalBytes: null });
        log.info("supervisor.backup.started", { name });
        refusal.resolve(null);
      },
    };
    this.#problem = null;
    note();
    onProgress({ doneBytes: null, totalBytes: null });
    const make = async () => {
      try {
        await this.#recovered;
        if (toolIn(question).kind === "pgbackrest") await this.#options.expired();
        name = await driver.make(job);
        note({ isComplete: true });
        log.info("supervisor.backup.made", { name });
      } catch (error) {
        this.#problem = messageOf(signal.aborted ? signal.reason : error);
        log.warn("supervisor.backup.failed", { name, problem: this.#problem });
      }
      this.#running = null;
      refusal.resolve(this.#problem);
    };
    void make();
    const why = await Promise.race([refusal.promise, clock.sleep(REFUSAL_MS_MAX)]);
    if (typeof why === "string") throw new RequestRefused("unavailable", why);
  }
}
