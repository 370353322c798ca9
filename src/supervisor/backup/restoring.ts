/**
 * The supervisor's side of a point-in-time restore (`roadmap/0020-restores.md`). A backup is recovered next
 * to the member's running PostgreSQL, and replaces the member's data only when the cluster adopts it. Data
 * that somebody restored by hand into the data directory is called *found* data, and also waits for an
 * operator to adopt it.
 *
 * The member's previous data is retained until an operator removes it with `restore forget`. Before the
 * recovered data replaces it, the member pledges for the current epoch (the primary's term of office): it
 * records on disk that it accepts no more WAL of that epoch. So its server receives no WAL of the later
 * history, and is not relied on for acknowledged commits any more (invariants F1 and F3 in
 * `roadmap/0002-failover.md`).
 */

import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, extname, join } from "node:path";
import { assert } from "../../base/assert.ts";
import { EPOCH_ZERO, type Epoch, type TimelineId } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { ok } from "../../base/result.ts";
import type {
  ManualRestore,
  RestoreQuestion,
  RestoreReport,
  RestoreRequest,
} from "../../cluster/backup/restore.ts";
import { RESTORE_COMMAND_PARAMETER } from "../../cluster/parameters/parameter-rules.ts";
import { renameDurably } from "../../disk/durable-file.ts";
import { isWritable } from "../../disk/may-access.ts";
import { withWorkingPg1Path } from "../../postgres/backup/pgbackrest.ts";
import {
  removeTimelinePlaceholders,
  reserveTimelines,
  writeEarlierHistoryFiles,
} from "../../postgres/backup/taken-timelines.ts";
import { requireControlData } from "../../postgres/control-data.ts";
import { ensureStandbySignal, hasRecoverySignal, markDataDirectory } from "../../postgres/data-directory.ts";
import { readDataDirectoryState } from "../../postgres/failover/data-trace.ts";
import { setInAutoConf, valueInAutoConf } from "../../postgres/parameters/auto-conf.ts";
import { newestTimelineWithHistory } from "../../postgres/wal/timeline-history.ts";
import type { SupervisorComponents } from "../components.ts";
import { CANCELLED, type HostJob } from "../host-jobs.ts";
import type { UnexpectedData } from "../local-data.ts";
import { killServersIn } from "../process/leftover-program.ts";
import { removeData } from "../replication/clone-space.ts";
import { unfinishedWalOf } from "../replication/wal-disk.ts";
import { RequestRefused, unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { swapData } from "../swap-data.ts";
import { CommandFailed, copyBackup, removeCopy, requireRestorable, verifyCopy } from "./restore-copy.ts";
import { RestoreProgress } from "./restore-progress.ts";
import { type RecoveryOptions, recoverCopy } from "./restore-recovery.ts";
import { removeDroppedTablespaces } from "./restore-tablespaces.ts";
import { moveWalToWalDisk, siblingWalDirectoryOf } from "./restore-wal.ts";
import { StandaloneRestore } from "./standalone-restore.ts";

export interface RestoreDependencies extends SupervisorComponents {
  /** Records a pledge to accept no more WAL of this epoch. */
  readonly pledge: (epoch: Epoch) => Promise<void>;
}

/** The record of the last restore, which is stored on disk. */
type RestoreRecord = Omit<RestoreReport, "keptIn" | "copyIn" | "progress"> & {
  /** The highest timeline number that the cluster had used when it asked to adopt this data. */
  readonly takenTimeline?: TimelineId;
  /**
   * The member's WAL directory on a separate disk, as in `DataSwap`. Absent if the copy has its WAL inside.
   */
  readonly walDirectory?: string;
};

type AdoptRestoredRequest = Extract<RestoreQuestion, { kind: "adopt-restored" }>;

/** Data in the data directory that is not what the member had, with the reason for that finding. */
type UnrecognizedData = Omit<UnexpectedData, "isFading">;

/**
 * The report for a restore whose record is gone, while the member's data from before that restore still
 * exists.
 */
const REPORT_WITHOUT_RECORD = {
  phase: "adopted",
  target: null,
  reached: null,
  position: null,
  problem: null,
} as const;
const RECOVERY_RUNNING_MESSAGE =
  "recovery is still running; 'guacamole restore status' shows when it is ready";

function recordOfFoundData({
  why,
  found,
}: UnrecognizedData): RestoreRecord & { readonly position: Position } {
  const position = { timeline: found.newestTimeline, lsn: found.checkpoint.lsn };
  return { phase: "in-place", target: null, reached: null, position, problem: null, foundBy: why };
}

/** Recovers data of an earlier time, and retains the data that it replaces. */
export class RestoreManager {
  readonly #dependencies: RestoreDependencies;
  readonly #paths: StatePaths;
  readonly #job: HostJob<RestoreRecord>;
  #progress: RestoreProgress | null = null;
  #standalone: StandaloneRestore | null = null;
  /** The setting `[postgres] wal-disk`, as it came with the last request for a restore. */
  #walDisk: string | undefined;
  /**
   * True while `begin`, `adopt` or `forget` is running. They take time, and each needs exclusive access to
   * the copy.
   */
  #isExclusiveChangeRunning = false;

  constructor(parts: RestoreDependencies) {
    this.#dependencies = parts;
    this.#paths = parts.paths;
    this.#job = parts.jobs.add("restore", () => this.#recoverInterrupted());
  }

  get #record(): RestoreRecord | null {
    return this.#job.stored;
  }

  /** Completes or fails the restore that an earlier supervisor left unfinished. */
  #recoverInterrupted(): void {
    const record = this.#record;
    if (record?.phase === "moving") {
      const problem = this.#swapInRecoveredData(record);
      if (problem !== null) this.#dependencies.log.warn("supervisor.restore.failed", { problem });
    }
    if (record?.phase !== "copying" && record?.phase !== "recovering") return;
    const { restoreDirectory } = this.#paths;
    killServersIn([restoreDirectory]);
    // The recovery of found data is resumed, because nobody can start that restore again.
    if (record.foundBy !== undefined && existsSync(restoreDirectory)) this.#startRecoveryOfFoundData(record);
    else this.#job.saveResult({ ...record, phase: "failed", problem: "it was interrupted; begin it again" });
  }

  /**
   * The state of data that somebody restored by hand into the data directory. Null if there is no such data,
   * or if an operator has already decided about it.
   */
  get found(): ManualRestore | null {
    const { report } = this;
    if (report?.foundBy === undefined || report.phase === "adopted") return null;
    // If the data directory has data again, the record of found data that was moved away for recovery does
    // not describe that data.
    if (report.phase !== "in-place" && this.#dependencies.data.contents().kind === "ours") return null;
    const { foundBy, phase, reached, problem } = report;
    return { foundBy, phase, reached, problem };
  }

  /**
   * Call it before a server starts. If data that somebody restored by hand has `recovery.signal`, it is moved
   * to the restore directory and recovered there, as in any restore.
   *
   * @throws {RequestRefused} if there is such data, because without its recovery it is only the bare backup.
   */
  recoverFoundData(): void {
    // An interrupted swap is completed first, so that no server starts on data whose WAL directory has not
    // been swapped yet.
    if (this.#record?.phase === "moving") this.#swapInRecoveredData(this.#record);
    const { data } = this.#dependencies;
    const { other } = data;
    const hasWal = existsSync(join(this.#paths.dataDirectory, "pg_wal"));
    if (!data.isRunning && data.contents().kind === "ours" && hasWal) {
      removeTimelinePlaceholders(this.#paths.dataDirectory, this.#newestTimeline());
      if (other === null) writeEarlierHistoryFiles(this.#paths.dataDirectory);
    }
    if (other?.found.isToRecover !== true) return;
    const obstacle = this.#whyNotMovable();
    if (obstacle !== null) throw unavailable(obstacle);
    const { dataDirectory, restoreDirectory } = this.#paths;
    markDataDirectory(dataDirectory, other.clusterId);
    this.#job.save({ ...recordOfFoundData(other), phase: "recovering" });
    renameDurably(dataDirectory, restoreDirectory);
    data.invalidateControl();
    data.acceptAsOwnData();
    this.#startRecoveryOfFoundData(recordOfFoundData(other));
    throw unavailable(RECOVERY_RUNNING_MESSAGE);
  }

  /**
   * Accepts, at an operator's request, the data that somebody put into the data directory by hand. From then
   * on it is treated as restored data.
   */
  #acceptFoundData(other: UnrecognizedData): void {
    const record = recordOfFoundData(other);
    // The record is saved first. After a crash in between, the data is then recognized as found data again.
    this.#job.save(record);
    this.#recordAsRestored(record.position);
    markDataDirectory(this.#paths.dataDirectory, other.clusterId);
  }

  /**
   * Returns why data that somebody restored by hand cannot be moved to the restore directory for its
   * recovery, or null if it can.
   */
  #whyNotMovable(): string | null {
    const { restoreDirectory } = this.#paths;
    if (existsSync(restoreDirectory))
      return `not recovered: ${restoreDirectory} exists, which 'guacamole restore forget NAME' removes`;
    try {
      this.#dependencies.data.requireRenamable();
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }

  /**
   * Whether the data directory has data that guacamole or a person has restored, and that the cluster has not
   * switched to yet.
   */
  get isUnadopted(): boolean {
    if (this.#dependencies.data.other !== null) return true;
    const { phase, position = null } = this.#record ?? {};
    if (phase !== "in-place" || position === null) return false;
    // Restored data has a fencing entry with epoch zero. A clone, or following the primary of an epoch,
    // replaces that entry.
    const { timelines } = this.#dependencies.fencing.current;
    return timelines.some(({ timeline, epoch }) => timeline === position.timeline && epoch === EPOCH_ZERO);
  }

  /**
   * Whether the data directory holds a backup exactly as its recovery left it: the data has received no WAL
   * and started no timeline since.
   */
  get isUnchangedSinceRecovery(): boolean {
    const { phase, reached, position } = this.#record ?? {};
    // The phase `adopted` is included, because a promotion request may arrive twice and the first one ends
    // the phase `in-place`.
    const isInPlace = phase === "adopted" || (phase === "in-place" && this.isUnadopted);
    return isInPlace && reached != null && position?.timeline === this.#newestTimeline();
  }

  /**
   * Whether the record belongs to a restore that an operator has requested, and whose data has not replaced
   * the member's data.
   */
  get #isRequestedRestore(): boolean {
    return (
      this.#record?.target != null &&
      ["copying", "recovering", "ready", "failed"].includes(this.#record.phase)
    );
  }

  get #previousDataDirectory(): string | null {
    const { beforeRestoreDirectory } = this.#paths;
    return existsSync(beforeRestoreDirectory) ? beforeRestoreDirectory : null;
  }

  get report(): RestoreReport | null {
    const { other } = this.#dependencies.data;
    if (other === null) return this.#reportOfRecord();
    return {
      ...recordOfFoundData(other),
      problem: other.found.isToRecover ? this.#whyNotMovable() : null,
      keptIn: this.#previousDataDirectory,
    };
  }

  #reportOfRecord(): RestoreReport | null {
    const keptIn = this.#previousDataDirectory;
    if (this.#record === null) return keptIn === null ? null : { ...REPORT_WITHOUT_RECORD, keptIn };
    const isSuperseded = this.#record.phase === "in-place" && !this.isUnadopted;
    if (isSuperseded && this.#record.foundBy !== undefined) return null;
    const supersededFailure = {
      phase: "failed",
      problem:
        "the cluster went on without the restored data, and cloned this member. Begin the restore again",
    } as const;
    const { takenTimeline, walDirectory, output, ...report } = this.#record;
    return { ...report, ...(isSuperseded ? supersededFailure : {}), keptIn };
  }

  /**
   * The last restore, if it was started on a host without a cluster.
   * @throws {RequestRefused} otherwise, and also if an earlier supervisor started it.
   */
  get lone(): StandaloneRestore {
    if (this.#standalone === null) throw unavailable("the restore was interrupted");
    return this.#standalone;
  }

  async begin(request: RestoreRequest, walDisk?: string): Promise<RestoreReport | null> {
    const { operationId } = request;
    if (!this.#job.admit(operationId, this.#record?.operationId === operationId)) return this.describe();
    this.#walDisk = walDisk;
    await this.#dependencies.jobs.preemptFor("restore");
    await this.#exclusively(() => this.#startRestore(request));
    return this.describe();
  }

  async adopt(request: AdoptRestoredRequest): Promise<RestoreReport | null> {
    await this.#exclusively(() => this.#replaceData(request));
    if (this.#record !== null && request.takenTimeline !== undefined)
      this.#job.save({ ...this.#record, takenTimeline: request.takenTimeline });
    return this.describe();
  }

  async forget(): Promise<RestoreReport | null> {
    await this.#exclusively(() => this.#removeLeftovers());
    return this.describe();
  }

  async #exclusively(change: () => Promise<void>): Promise<void> {
    if (this.#isExclusiveChangeRunning) throw unavailable("another restore request is running on this host");
    this.#isExclusiveChangeRunning = true;
    try {
      await change();
    } finally {
      this.#isExclusiveChangeRunning = false;
    }
  }

  async describe(withOutput = false): Promise<RestoreReport | null> {
    const { restoreDirectory } = this.#paths;
    // A restore that an operator has requested is reported in preference to found data, because the operator
    // is waiting for it.
    const report = this.#isRequestedRestore ? this.#reportOfRecord() : this.report;
    if (report === null) return null;
    const output = withOutput && report.phase === "failed" ? (this.#record?.output ?? "") : "";
    const progress = (await this.#progress?.describe(report.phase)) ?? null;
    return {
      ...report,
      ...(existsSync(restoreDirectory) ? { copyIn: restoreDirectory } : {}),
      ...(progress === null ? {} : { progress }),
      ...(output === "" ? {} : { output }),
    };
  }

  /**
   * Starts to copy and recover a backup next to the member's data. A restore that cannot succeed is refused
   * immediately.
   */
  async #startRestore(request: RestoreRequest): Promise<void> {
    const { phase, foundBy } = this.#reportOfRecord() ?? {};
    const isFound =
      (foundBy !== undefined && phase !== "adopted") ||
      this.#dependencies.data.other?.found.isToRecover === true;
    if (phase === "copying" || phase === "recovering" || phase === "in-place" || isFound)
      throw unavailable("a restore is under way on this host: see 'guacamole restore status'");
    if (existsSync(this.#paths.beforeRestoreDirectory))
      throw new RequestRefused(
        "not-empty",
        `the data from before the last restore is still in ${this.#paths.beforeRestoreDirectory}: 'guacamole restore forget NAME' removes it`,
      );
    const oldWal = siblingWalDirectoryOf(this.#paths.dataDirectory, this.#paths.beforeRestoreDirectory);
    if (oldWal !== null)
      throw new RequestRefused(
        "not-empty",
        `the WAL from before the last restore is still in ${oldWal}: move or remove it`,
      );
    this.#dependencies.data.requireRenamable();
    await requireRestorable(this.#dependencies, request);
    const { target, source, history, operationId, loneBackup: backup } = request;
    // The operation may have been cancelled during the checks.
    if (!this.#job.admit(operationId, false)) return;
    const record: RestoreRecord = {
      phase: "copying",
      target,
      reached: null,
      position: null,
      problem: null,
      ...(source.kind === "directory" ? { backup: source.value } : {}),
      ...(history === undefined ? {} : { timeline: history.timeline }),
      ...(operationId === undefined ? {} : { operationId }),
      ...(backup === undefined ? {} : { lone: { backup } }),
    };
    this.#job.save(record);
    const lone = backup === undefined ? null : new StandaloneRestore(this.#dependencies, request);
    this.#standalone = lone;
    this.#startJob(record, async (signal) => {
      this.#dependencies.log.info("supervisor.restore.started", { target: `${target.kind} ${target.value}` });
      await this.#removeCopy();
      await copyBackup(this.#dependencies, request.source, signal);
      this.#progress?.recordCopied();
      if (request.skipsVerify !== true) await verifyCopy(this.#dependencies, request.source, signal);
      if (lone === null || backup === undefined) return this.#recover(record, request, signal);
      // The job now waits for the member's plan, which may never come. So a new supervisor must not wait for
      // this job.
      this.#job.isWaiting = true;
      const { reached, missing, ...found } = await lone.recover(signal, () => {
        this.#job.isWaiting = false;
        this.#enterRecoveryPhase(record);
      });
      const missingField = missing === null ? {} : { missing };
      return this.#finishRecovery({ ...record, reached, ...missingField, lone: { backup, found } }, signal);
    });
  }

  /**
   * Recovers data that somebody restored by hand, with the recovery settings that a backup tool or a person
   * has written into it.
   */
  #startRecoveryOfFoundData(record: RestoreRecord): void {
    const { restoreDirectory } = this.#paths;
    const clusterCommand =
      this.#dependencies.configuration.effective?.parameters?.[RESTORE_COMMAND_PARAMETER] ?? null;
    this.#startJob(record, async (signal) => {
      if (!hasRecoverySignal(restoreDirectory)) return this.#finishRecovery(record, signal);
      const backupCommand = valueInAutoConf(restoreDirectory, "restore_command");
      // The adapted command is written to the backup's `postgresql.auto.conf`, so that a second attempt finds
      // it there.
      if (backupCommand?.includes("archive-get"))
        setInAutoConf(restoreDirectory, "restore_command", withWorkingPg1Path(backupCommand));
      const restoreCommand =
        backupCommand === null && clusterCommand ? withWorkingPg1Path(clusterCommand) : null;
      return this.#recover(record, { target: null, restoreCommand }, signal);
    });
  }

  #startJob(record: RestoreRecord, work: (signal: AbortSignal) => Promise<void>): void {
    const { clock, log } = this.#dependencies;
    this.#progress = new RestoreProgress(this.#paths, clock, record.backup ?? null);
    this.#job.start(record.operationId, ({ signal }) =>
      work(signal)
        .catch(async (error: unknown) => {
          if (signal.reason !== CANCELLED) throw error;
          await this.#removeCopy();
          throw CANCELLED;
        })
        .catch((error: unknown) => {
          const problem = messageOf(error);
          log.warn("supervisor.restore.failed", { problem });
          const output = error instanceof CommandFailed ? { output: error.output } : {};
          this.#job.saveResult({ ...record, phase: "failed", problem, ...output });
        }),
    );
  }

  async #removeCopy(): Promise<void> {
    const { dataDirectory, restoreDirectory } = this.#paths;
    const linkedWal = unfinishedWalOf(restoreDirectory, extname(restoreDirectory));
    await removeCopy(this.#dependencies);
    const wal = linkedWal ?? siblingWalDirectoryOf(dataDirectory, restoreDirectory);
    if (wal !== null) await rm(wal, { recursive: true, force: true });
  }

  /**
   * Pledges for the epoch and swaps the member's data with the recovered data, because the cluster is about
   * to adopt that data. Found data that is already in the data directory needs no swap.
   */
  async #replaceData(request: AdoptRestoredRequest): Promise<void> {
    const { epoch, isGivenUp, takenTimeline = 0 as TimelineId } = request;
    const { data, fencing } = this.#dependencies;
    this.recoverFoundData();
    // The request may have waited for a clone, which has replaced the data that the request's `doubt` is
    // about.
    const isSameData = request.dataId === fencing.current.dataId;
    const other =
      data.other ?? (await this.#unrecognizedDataByEvidence(isSameData ? request.doubt : undefined));
    const hasCopy = ["copying", "recovering", "ready"].includes(this.#record?.phase ?? "");
    if (other !== null && hasCopy && isGivenUp !== true)
      throw unavailable(
        `this member has both unrecognized data in its data directory, and a restored backup in ${this.#paths.restoreDirectory}. To adopt the data directory, remove the backup: 'guacamole restore forget NAME'. To adopt the backup, discard the data directory: 'guacamole member reinit NAME'`,
      );
    if (other !== null && !hasCopy && isGivenUp === true)
      throw unavailable(
        `this member's data was discarded with 'guacamole member reinit NAME', and it has no recovered backup. To use that data anyway, stop guacamole and PostgreSQL there, and create the file recovery.signal in it`,
      );
    if (other !== null && !hasCopy) this.#acceptFoundData(other);
    const record = this.#record;
    if (!hasCopy && this.isUnadopted) return this.#dependencies.pledge(epoch);
    if (record?.phase === "failed" && record.foundBy !== undefined) {
      const { output, ...recordWithoutOutput } = record;
      this.#startRecoveryOfFoundData({ ...recordWithoutOutput, problem: null });
      throw unavailable("recovery was restarted: run the command again when it has finished");
    }
    if (record?.phase === "recovering") throw unavailable(RECOVERY_RUNNING_MESSAGE);
    // The copy's `pg_wal` may be a link to another disk, so its existence is checked too.
    if (record?.phase !== "ready" || !existsSync(join(this.#paths.restoreDirectory, "pg_wal")))
      throw unavailable(
        `this host has no recovered data to switch to${this.report?.problem == null ? "" : `: ${this.report.problem}`}`,
      );
    const timeline = record.position?.timeline ?? 0;
    // Found data is exempt, because it cannot be recovered again. Its promotion takes a new timeline number
    // anyway.
    if (timeline <= takenTimeline && record.foundBy === undefined) {
      const problem = `the primary has changed since the recovery, and has used its timeline number ${timeline}. Begin the restore again`;
      this.#job.save({ ...record, phase: "failed", problem });
      throw unavailable(problem);
    }
    this.#dependencies.data.requireRenamable();
    const { walDirectory } = record;
    if (walDirectory !== undefined && !isWritable(dirname(walDirectory)))
      throw unavailable(`the WAL cannot be swapped, because ${dirname(walDirectory)} is not writable`);
    // `stopStandby` refuses to stop a primary, so only a standby's data is ever replaced.
    await this.#dependencies.stopStandby();
    await this.#dependencies.pledge(epoch);
    this.#dependencies.data.requireStopped();
    // The backup still has the marker file of the member from which it was taken.
    if (request.clusterId !== undefined) markDataDirectory(this.#paths.restoreDirectory, request.clusterId);
    this.#job.save({ ...record, phase: "moving" });
    const problem = this.#swapInRecoveredData(record);
    if (problem !== null) throw unavailable(problem);
  }

  /**
   * Describes the contents of the data directory as replaced by hand, for the case that the supervisor has
   * not noticed the replacement itself. The evidence is a reason that the cluster has sent (`doubt`), or a
   * missing fencing record. Returns null without such evidence.
   */
  async #unrecognizedDataByEvidence(doubt: string | undefined): Promise<UnrecognizedData | null> {
    const { fencing, data, installation } = this.#dependencies;
    const why =
      doubt ?? (fencing.current.newestEpoch === EPOCH_ZERO ? "its fencing record is missing" : null);
    const contents = data.contents();
    if (why === null || this.isUnadopted || contents.kind !== "ours") return null;
    const read = await readDataDirectoryState(installation.binDirectory, this.#paths.dataDirectory);
    return read === null ? null : { why, found: read.found, clusterId: contents.clusterId };
  }

  /** Removes what remains of a restore: the member's previous data, and recovered data that was not used. */
  async #removeLeftovers(): Promise<void> {
    const { restoreDirectory, beforeRestoreDirectory, dataDirectory } = this.#paths;
    const isUnadopted = this.isUnadopted || this.#record?.phase === "moving";
    if (isUnadopted && !existsSync(restoreDirectory) && !this.#isRequestedRestore)
      throw unavailable("the cluster has not switched to the restored data yet, so nothing is removed");
    this.#job.abort(new Error("it was cancelled with 'guacamole restore forget MEMBER'"));
    // A running job would write into the directory that is about to be removed.
    await this.#job.ended();
    // The record is removed first, so that a half-removed copy can never be adopted.
    if (this.#record?.phase !== "in-place") this.#job.save(null);
    await this.#removeCopy();
    // While an operator still has to decide about the data in the data directory, the previous data may be
    // the only good copy.
    if (isUnadopted) return;
    if (existsSync(beforeRestoreDirectory)) await removeData(beforeRestoreDirectory, dataDirectory);
    await rm(beforeRestoreDirectory, { recursive: true, force: true });
    this.#job.save(null);
  }

  /**
   * Call it when a clone has replaced the data. It fails a swap that was interrupted, because completing that
   * swap would make the clone look like restored data.
   */
  onReplacedByClone(): void {
    const record = this.#record;
    if (record?.phase === "moving")
      this.#job.save({ ...record, phase: "failed", problem: "a clone has replaced the restored data" });
  }

  /**
   * Call it before this server is promoted. It reserves timeline numbers, so that the promotion takes a
   * number above `taken`, and with restored data a number that the cluster has not used. It also records
   * restored data as adopted.
   */
  beforePromotion(taken?: TimelineId): void {
    const record = this.#record;
    if (taken !== undefined) reserveTimelines(this.#paths.dataDirectory, this.#newestTimeline(), taken);
    if (record?.takenTimeline !== undefined && record.position?.timeline === this.#newestTimeline())
      reserveTimelines(this.#paths.dataDirectory, record.position.timeline, record.takenTimeline);
    if (record?.phase === "in-place") this.#job.save({ ...record, phase: "adopted" });
  }

  #newestTimeline(): TimelineId {
    return newestTimelineWithHistory(this.#paths.dataDirectory) ?? (1 as TimelineId);
  }

  async #recover(record: RestoreRecord, how: RecoveryOptions, signal: AbortSignal): Promise<void> {
    this.#enterRecoveryPhase(record);
    const { reached, missing } = await recoverCopy(this.#dependencies, how, signal);
    return this.#finishRecovery({ ...record, reached, ...(missing === null ? {} : { missing }) }, signal);
  }

  #enterRecoveryPhase(record: RestoreRecord): void {
    const { data, installation, configuration } = this.#dependencies;
    this.#job.save({ ...record, phase: "recovering" });
    if (data.contents().kind !== "absent") return;
    // Recovery reads the member's configuration. On a host without data, that was written for a guessed major
    // version, so it is written again for the backup's.
    installation.follow(this.#paths.restoreDirectory);
    configuration.apply();
  }

  async #finishRecovery(record: RestoreRecord, signal: AbortSignal): Promise<void> {
    const { installation, log } = this.#dependencies;
    const { restoreDirectory } = this.#paths;
    removeDroppedTablespaces(this.#dependencies);
    const control = await requireControlData(installation.ofBackup(restoreDirectory), restoreDirectory);
    const { timeline, checkpointLsn: lsn } = control;
    // Found data cannot be copied again, so the only copy of its WAL is not moved.
    const moved =
      record.foundBy === undefined
        ? await moveWalToWalDisk(this.#dependencies, this.#walDisk, signal)
        : ok(null);
    const walFields = moved.ok
      ? { ...(moved.value === null ? {} : { walDirectory: moved.value }) }
      : { reached: `${record.reached}; its WAL stays in the data directory (${moved.error})` };
    this.#job.save({ ...record, ...walFields, phase: "ready", position: { timeline, lsn } });
    log.info("supervisor.restore.ready", { reached: record.reached });
  }

  /**
   * Swaps the recovered data into the data directory. After a crash, another call continues where the swap
   * stopped.
   * @returns why the previous data is still in the data directory, or null if the swap succeeded.
   */
  #swapInRecoveredData(record: RestoreRecord): string | null {
    const { position } = record;
    assert(position !== null, "only data whose end is known takes the place of other data");
    const { dataDirectory, restoreDirectory: incoming, beforeRestoreDirectory: keepOldAt } = this.#paths;
    const beforeOldLeaves = () =>
      markDataDirectory(incoming, this.#dependencies.data.requireManagedData("replace"));
    try {
      if (existsSync(incoming)) ensureStandbySignal(incoming);
      swapData({
        dataDirectory,
        incoming,
        keepOldAt,
        walDirectory: record.walDirectory ?? null,
        beforeOldDataMoves: beforeOldLeaves,
      });
    } catch (error) {
      // The restored data is already in the data directory, and must not be mistaken for the member's
      // previous data. The record stays in the phase `moving` for the next attempt.
      if (!existsSync(incoming)) {
        this.#recordAsRestored(position);
        throw error;
      }
      const problem = `the restored data could not be put in place: ${messageOf(error)}`;
      this.#job.save({ ...record, phase: "failed", problem });
      return problem;
    }
    this.#recordAsRestored(position);
    this.#job.save({ ...record, phase: "in-place" });
    this.#dependencies.log.warn("supervisor.restore.in-place", { before: keepOldAt });
    return null;
  }

  /**
   * Records that the data belongs to no epoch. So no standby follows it, and no failover takes it for the
   * newest data, until an operator adopts it.
   */
  #recordAsRestored({ timeline }: Position): void {
    const { data, fencing, installation } = this.#dependencies;
    installation.follow(this.#paths.dataDirectory);
    fencing.save({ ...fencing.current, timelines: [{ timeline, epoch: EPOCH_ZERO }] });
    data.invalidateControl();
    data.acceptAsOwnData();
  }
}
