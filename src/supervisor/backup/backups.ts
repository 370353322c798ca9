/** Takes and lists backups with the backup tool that is configured on this host. */

import { messageOf } from "../../base/message-of.ts";
import type { Backup, BackupReport, DamagedEntry } from "../../cluster/backup/backup.ts";
import type { BackupTool } from "../../cluster/backup/backup-tool.ts";
import type { SupervisorComponents } from "../components.ts";
import type { HostJob } from "../host-jobs.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { notRunning, unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import type { BackupDriver } from "./backup-driver.ts";
import { BackupRun } from "./backup-run.ts";
import { basebackupDriver, removeLastIfUnfinished } from "./basebackup-driver.ts";
import { pgbackrestDriver } from "./pgbackrest-driver.ts";
import { removeStateFiles } from "./state-file.ts";

/**
 * How long a request waits to learn that its backup cannot start. A later failure appears only in the report.
 */
const REFUSAL_WAIT_MS_MAX = 4_000;

function driverOf(tool: BackupTool): BackupDriver {
  return tool.kind === "pg_basebackup" ? basebackupDriver(tool) : pgbackrestDriver(tool);
}

/** Lists the complete backups, oldest first. Each call reads the storage again. */
export function listBackups(tool: BackupTool, paths: StatePaths): Promise<readonly Backup[]> {
  return driverOf(tool).list(paths);
}

/** Takes backups one at a time, in the background. No other work of the supervisor waits for a backup. */
export class Backups {
  readonly #parts: SupervisorComponents;
  /**
   * The background job that takes backups. Its record on disk holds the last backup once that is complete,
   * because the supervisor may be replaced before the leader has asked for the result.
   */
  readonly #job: HostJob<NonNullable<BackupReport["begun"]>>;
  #lastRun: BackupRun | null = null;
  #listing: Promise<Pick<BackupReport, "backups" | "running" | "damaged">> | null = null;
  #leftoverRemoval: Promise<void> = Promise.resolve();

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
    this.#job = parts.jobs.add("backup", () => this.#removeUnfinishedBackup());
  }

  /**
   * Removes a backup that an earlier supervisor left unfinished. The storage may hang, so only the next
   * backup waits for the removal.
   */
  #removeUnfinishedBackup(): void {
    const { paths, log } = this.#parts;
    this.#leftoverRemoval = removeLastIfUnfinished(paths, log);
    try {
      removeStateFiles(paths.dataDirectory);
    } catch (error) {
      log.warn("supervisor.backup.not-removed", { problem: messageOf(error) });
    }
  }

  async report(tool: BackupTool): Promise<BackupReport> {
    // The storage may hang, so concurrent requests share one pending listing, and no other work waits for it.
    this.#listing ??= this.#list(tool).finally(() => {
      this.#listing = null;
    });
    const { running, ...listed } = await this.#listing;
    return { ...this.progress(tool), ...listed, running: this.#runningBackup ?? running };
  }

  /** Returns a report with an empty list of backups, without accessing the storage. */
  progress(tool: BackupTool): BackupReport {
    const begun = this.#lastStartedBackup;
    return {
      directory: driverOf(tool).place,
      backups: [],
      running: this.#runningBackup,
      problem: this.#lastRun?.end?.problem ?? null,
      ...(begun === null ? {} : { begun }),
    };
  }

  get #lastStartedBackup(): NonNullable<BackupReport["begun"]> | null {
    if (this.#lastRun === null) return this.#job.stored;
    const { name, operationId, end, remarks } = this.#lastRun;
    const completion = end?.problem === null ? ({ isComplete: true, remarks } as const) : {};
    return operationId === undefined ? null : { name, operationId, ...completion };
  }

  get #runningBackup(): BackupReport["running"] {
    const last = this.#lastRun;
    return last?.end === null ? { name: last.name, ...last.progress } : null;
  }

  /**
   * Lists the backups in the storage, with the backup that was running when the listing began. A backup that
   * completes during the listing may be missing from the list, so it is still reported as running.
   */
  async #list(tool: BackupTool): Promise<Pick<BackupReport, "backups" | "running" | "damaged">> {
    const running = this.#runningBackup;
    const damaged: DamagedEntry[] = [];
    const backups = await driverOf(tool).list(this.#parts.paths, (entry) => damaged.push(entry));
    return { running, backups, ...(damaged.length === 0 ? {} : { damaged }) };
  }

  onPromotion(): void {
    this.#lastRun?.onServerChange("this member became primary");
  }

  /**
   * Starts a backup, unless the request repeats an earlier one.
   * @throws {RequestRefused} if the backup cannot start.
   */
  async begin({ member, operationId, ...request }: SupervisorRequest<"make-backup">): Promise<void> {
    const { tool } = request;
    const driver = driverOf(tool);
    const { paths, installation, configuration, postmaster, jobs, clock, log } = this.#parts;
    const isRepeated = operationId !== undefined && this.#lastStartedBackup?.operationId === operationId;
    if (!isRepeated && this.#job.isRunning && this.#runningBackup === null)
      throw unavailable(`the last backup is still being removed from ${driver.place}, which may hang`);
    if (!this.#job.admit(operationId, isRepeated)) return;
    const [server, pid] = [postmaster.place ?? configuration.effective, postmaster.running?.pid];
    if (server === null || pid === undefined) throw notRunning();
    const startedAtMs = clock.wallMs();
    const runOptions = {
      name: `${new Date(startedAtMs).toISOString().slice(0, 19).replaceAll(":", "")}Z-${member}`,
      member,
      startedAtMs,
      type: request.type ?? "full",
      operationId,
      unsound: request.unsound,
      state: request.state,
      server,
      isSameServer: () => postmaster.running?.pid === pid,
    };
    // pgBackRest refuses to take a backup while its `expire` is running.
    const ready = this.#leftoverRemoval.then(() =>
      tool.kind === "pgbackrest" ? jobs.ended("expiry") : undefined,
    );
    this.#job.start(operationId, async (stop) => {
      this.#lastRun = new BackupRun(driver, { ...runOptions, paths, installation, clock, log }, ready, stop);
      await this.#lastRun.whenIdle;
      if (this.#lastStartedBackup?.isComplete === true) this.#job.saveResult(this.#lastStartedBackup);
    });
    const run = this.#lastRun;
    await Promise.race([run?.begun, clock.sleep(REFUSAL_WAIT_MS_MAX)]);
    if (run?.end?.problem != null) throw unavailable(run.end.problem);
  }
}
