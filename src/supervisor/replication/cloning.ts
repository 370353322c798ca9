/**
 * Creates a member's data directory, with `initdb` or as a clone.
 *
 * A clone is built in a work directory, and the old data is set aside only when the copy is complete. Before
 * that swap, the supervisor writes a record from which the next supervisor can finish the swap after a crash.
 * The old data is removed before the copy only if there is no space for both, and the request allows it.
 */
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { extname } from "node:path";
import type { Epoch } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { BACKUP_PHASE_PREFIX, type BackupToClone } from "../../cluster/replication/backup-clone.ts";
import { PHASE_AWAITING_CHECKPOINT } from "../../cluster/replication/copy-status.ts";
import type { TimelineEpoch } from "../../cluster/safety/timelines.ts";
import { removeDurably, writeDurably } from "../../disk/durable-file.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import { managedDirectoryId } from "../../postgres/data-directory.ts";
import { initdbWorkDirectory, runInitdb } from "../../postgres/initdb.ts";
import { askPrimary, type PrimaryFacts } from "../../postgres/replication/ask-primary.ts";
import { readCloneSourceFacts } from "../../postgres/replication/ask-source.ts";
import { type CloneRun, runBaseBackup, testBaseBackup } from "../../postgres/replication/clone.ts";
import { inMemberDatabase } from "../../postgres/site/remote-psql.ts";
import { replaceSourceConfigFiles } from "../../postgres/site/source-files.ts";
import {
  chooseTablespaceCopyPaths,
  originalLocationOf,
  removeTablespaceCopies,
  tablespacesOf,
} from "../../postgres/tablespaces.ts";
import type { JobProgramOptions } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";
import { requireSuccess } from "../current-task.ts";
import type { HostJob } from "../host-jobs.ts";
import { readJson } from "../json-file.ts";
import { refusePledged, withNewData, withNewestEpoch, withWalEpoch } from "../safety/fencing-state.ts";
import { prepareCloneOfNewMajor } from "../site/check-major.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";
import { linkChangeOf, type StatePaths } from "../state-directory.ts";
import { swapData } from "../swap-data.ts";
import {
  BackupCopies,
  type BackupCopyRun,
  createEmptyReplacedData,
  PrimaryUnreachable,
} from "./backup-copy.ts";
import { isReachable, removeData, whyNoSpaceForCopy } from "./clone-space.ts";
import { dropCopiedLogs, logDirectoryOf, putLogsBack } from "./preserve-logs.ts";
import { separateWalOf, walWorkDirectory } from "./separate-wal.ts";
import { chooseWalDirectory, recordWalDisk, unfinishedWalOf } from "./wal-disk.ts";

/**
 * How often the primary is queried before a clone from a backup fails. A primary that is unreachable for a
 * moment must not waste hours of replay.
 */
const PRIMARY_QUERY_ATTEMPTS_MAX = 10;
const PRIMARY_QUERY_RETRY_MS = 1_000;

/** Creates the member's data, with `initdb`, or as a clone of a running server or of a backup. */
export class Cloning {
  readonly #parts: SupervisorComponents;
  readonly #paths: StatePaths;
  readonly #backupCopies: BackupCopies;
  readonly #job: HostJob<CloneRecord>;
  readonly #onReplaced: () => void;

  /**
   * @param onReplaced is called when a copy has become the data directory, and again if that step is repeated
   * after a crash.
   */
  constructor(parts: SupervisorComponents, onReplaced: () => void) {
    this.#onReplaced = onReplaced;
    this.#parts = parts;
    this.#paths = parts.paths;
    this.#backupCopies = new BackupCopies(parts);
    this.#job = parts.jobs.add("clone", () => this.#recover());
  }

  /** Completes or undoes interrupted work of an earlier supervisor. */
  #recover(): void {
    const { stored, damage } = this.#job;
    if (stored !== null) this.#installClone(stored);
    if (damage !== null) this.#handleDamagedRecord(damage);
    this.#removeUnfinishedWal();
    rmSync(initdbWorkDirectory(this.#paths.dataDirectory), { recursive: true, force: true });
    rmSync(this.#paths.cloneWorkDirectory, { recursive: true, force: true });
    const wal = separateWalOf(this.#paths.dataDirectory);
    if (wal.ok && wal.value !== null) rmSync(walWorkDirectory(wal.value), { recursive: true, force: true });
    this.#removeUnfinishedCopies();
    const { task, log } = this.#parts;
    if (managedDirectoryId(this.#paths.dataDirectory) !== null) recordWalDisk(this.#paths, log);
    task
      .enqueue(() => this.#backupCopies.recover())
      .catch((error: unknown) => log.warn("supervisor.clone.not-removed", { problem: messageOf(error) }));
  }

  #removeUnfinishedWal(): void {
    const { dataDirectory, cloneWorkDirectory } = this.#paths;
    const ofInitdb = unfinishedWalOf(initdbWorkDirectory(dataDirectory), "");
    for (const wal of [ofInitdb, unfinishedWalOf(cloneWorkDirectory, extname(cloneWorkDirectory))])
      if (wal !== null) rmSync(wal, { recursive: true, force: true });
  }

  /**
   * Returns the separate WAL directory of the new data. If a disk that only a link has named is missing or
   * full, the WAL goes into the data directory.
   * @throws {RequestRefused} if the configured WAL disk cannot be used.
   */
  #prepareWalDirectory(walDisk: string | undefined): string | null {
    this.#removeUnfinishedWal();
    const wal = chooseWalDirectory(this.#paths, walDisk);
    if (wal.ok) return wal.value;
    if (walDisk !== undefined)
      throw unavailable(
        `${wal.error}. Mount it, make room ('guacamole doctor' lists unused WAL), or correct [postgres] wal-disk`,
      );
    this.#parts.log.warn("supervisor.wal-directory.not-kept", { message: wal.error });
    return null;
  }

  get #dataDirectoriesInUse(): readonly string[] {
    return [this.#paths.dataDirectory, this.#paths.asideDirectory];
  }

  /**
   * Removes the tablespace copies of an unfinished clone. Only paths that a clone has recorded are removed,
   * because a directory's name does not prove that it is such a copy.
   */
  #removeUnfinishedCopies(): void {
    const recordedPaths = readJson(this.#paths.clonePlacesFile);
    if (!recordedPaths.ok)
      this.#parts.log.warn("supervisor.file.damaged", {
        message: recordedPaths.error,
        taken: "copies of tablespaces stay",
      });
    else if (recordedPaths.value === null) return;
    else removeTablespaceCopies(recordedPaths.value as readonly string[], this.#dataDirectoriesInUse);
    removeDurably(this.#paths.clonePlacesFile);
  }

  /** Removes the replaced data that an earlier clone has set aside. The present data must be complete. */
  async discardReplacedData(): Promise<void> {
    this.#requireReplacedDataIsOurs();
    const { asideDirectory, dataDirectory } = this.#paths;
    if (!existsSync(asideDirectory)) return;
    await removeData(asideDirectory, dataDirectory);
    await rm(asideDirectory, { recursive: true, force: true });
  }

  /**
   * Throws if the directory for replaced data is not guacamole's. Somebody may have put other data under that
   * name.
   */
  #requireReplacedDataIsOurs(): void {
    const { asideDirectory } = this.#paths;
    if (!existsSync(asideDirectory) || managedDirectoryId(asideDirectory) !== null) return;
    throw new RequestRefused(
      "not-empty",
      `${asideDirectory} is reserved for replaced data, but has other contents; nothing was touched. Rename it`,
    );
  }

  async initdb(request: SupervisorRequest<"initdb">): Promise<void> {
    const { task, data, installation } = this.#parts;
    const contents = data.contents();
    if (contents.kind !== "absent")
      throw data.refuseNotEmpty(contents.kind === "foreign" ? contents.detail : null);
    const walDirectory = this.#prepareWalDirectory(request.walDisk);
    task.begin("initdb", "running initdb");
    await task.run(null, async (program) => {
      const result = await runInitdb({
        binDirectory: installation.binDirectory,
        dataDirectory: this.#paths.dataDirectory,
        walDirectory,
        clusterId: request.clusterId,
        options: request.options,
        program,
      });
      requireSuccess(result);
    });
  }

  /**
   * Clones a running server or a backup. If a standby runs on this host, it is stopped only after the checks
   * that the copy can start. The copy is made after that stop, so it has every commit that the standby has
   * acknowledged (invariant F1 in `roadmap/0002-failover.md`).
   */
  async clone(request: CloneRequest): Promise<void> {
    const { fencing, task, log } = this.#parts;
    // Only a new supervisor follows a changed link, and this one exits for that once no server runs. The
    // request is refused below, and the member repeats it.
    if (linkChangeOf(this.#paths)?.isUsable === true) await this.#parts.stopStandby();
    this.#requireReplaceable(request);
    fencing.save(withNewestEpoch(fencing.current, request.epoch));
    log.info("supervisor.clone.started", { epoch: request.epoch, replace: request.replace });
    await task.run(request.epoch, (program) => this.#clone(request, program), this.#job);
  }

  async #clone(request: CloneRequest, program: JobProgramOptions): Promise<void> {
    const { signal } = program;
    const { data, task, log, stopStandby: endStandby } = this.#parts;
    const walDirectory = this.#prepareWalDirectory(request.walDisk);
    const walWorkPath = walDirectory === null ? null : walWorkDirectory(walDirectory);
    // While the standby still runs, the clone is not reported as work in progress, so that the server is
    // reported as a standby.
    if (!data.isRunning) task.begin("clone", "connecting to the source server");
    const requireNotCancelled = (): void => {
      if (signal.aborted) throw unavailable("the clone was cancelled");
    };
    let tablespacePaths: readonly string[] = [];
    try {
      this.#removeUnfinishedCopies();
      const { backup } = request;
      await prepareCloneOfNewMajor(this.#parts, request, signal);
      const run =
        backup === undefined
          ? await this.#prepareServerCopy(request, walWorkPath, program)
          : await this.#prepareBackupCopy(request, backup, walWorkPath, signal);
      tablespacePaths = "backup" in run ? [] : run.tablespaces.map(([, localPath]) => localPath);
      if (tablespacePaths.length > 0)
        writeDurably(this.#paths.clonePlacesFile, `${JSON.stringify(tablespacePaths)}\n`);
      const mustRemoveFirst = await this.#mustRemoveOldDataFirst(request);
      if (data.isRunning) {
        // The test is skipped if the present data must be removed first, because there may be no space even
        // for the first bytes.
        if (!mustRemoveFirst && !("backup" in run)) requireSuccess(await testBaseBackup(run));
        requireNotCancelled();
        await endStandby();
      }
      data.requireStopped();
      task.begin(
        "clone",
        backup === undefined ? PHASE_AWAITING_CHECKPOINT : `${BACKUP_PHASE_PREFIX}${backup.name}`,
      );
      data.recordUnexpectedInMarker();
      if (request.fork !== undefined) await data.saveDivergedWal(request.fork, request.forkCare);
      if (mustRemoveFirst) await this.#removeOldDataFirst(request, requireNotCancelled);
      if ("backup" in run) await this.#backupCopies.copy(run);
      else requireSuccess(await runBaseBackup(run));
      if (!("backup" in run) && request.source.outside !== undefined)
        await replaceSourceConfigFiles(run, log);
      dropCopiedLogs(this.#paths.cloneWorkDirectory, log);
      await this.discardReplacedData();
      // A pledge or a stop may have cancelled the clone while the earlier replaced data was being removed.
      requireNotCancelled();
      if (backup !== undefined && data.contents().kind === "absent")
        createEmptyReplacedData(this.#paths, request.clusterId);
      const { epoch, timelines, formerDataId } = request;
      const cloneRecord = {
        epoch,
        timelines,
        dataId: randomUUID(),
        formerDataId,
        ...(walDirectory === null ? {} : { walDirectory }),
      };
      this.#job.save(cloneRecord);
      this.#installClone(cloneRecord);
    } finally {
      // Once none of the recorded tablespace paths exists, the record is removed. Whatever appears at those
      // paths later does not belong to this copy.
      if (tablespacePaths.length > 0 && !tablespacePaths.some(existsSync))
        removeDurably(this.#paths.clonePlacesFile);
    }
  }

  /** @throws {RequestRefused} if a clone must not, or cannot, replace the present data. */
  #requireReplaceable({ epoch, replace }: CloneRequest): void {
    const { fencing, configuration, data } = this.#parts;
    refuseIf(refusePledged(fencing.current, epoch));
    this.#requireReplacedDataIsOurs();
    configuration.requireCertificates();
    const contents = data.contents();
    if (contents.kind !== "absent" && replace === null)
      throw data.refuseNotEmpty(contents.kind === "foreign" ? contents.detail : null);
    if (contents.kind === "foreign" && data.needsClone === null)
      throw new RequestRefused("foreign", `not replaced: ${contents.detail}`);
    data.requireRenamable();
  }

  async #prepareServerCopy(
    { clusterId, source, epoch, rateMax }: CloneRequest,
    walDirectory: string | null,
    program: JobProgramOptions,
  ): Promise<CloneRun> {
    const { installation, task, log } = this.#parts;
    const { dataDirectory, cloneWorkDirectory } = this.#paths;
    const answer = await inMemberDatabase((database) =>
      readCloneSourceFacts(installation.binDirectory, this.#connection(source, database), program.signal),
    );
    if (!answer.ok) log.warn("supervisor.clone.source-not-asked", { epoch, why: answer.error });
    const { major, tablespaces } = answer.ok
      ? answer.value
      : { major: installation.major, tablespaces: tablespacesOf(dataDirectory).map(originalLocationOf) };
    const programs = installation.ofMajor(major);
    if (!programs.ok) throw unavailable(programs.error);
    return {
      binDirectory: programs.value.binDirectory,
      workDirectory: cloneWorkDirectory,
      walDirectory,
      tablespaces: chooseTablespaceCopyPaths(tablespaces, this.#dataDirectoriesInUse),
      clusterId,
      source: this.#connection(source, null),
      rateMax: rateMax ?? null,
      program,
      onProgress: (progress, phase) => task.reportProgress("clone", phase, progress),
    };
  }

  async #prepareBackupCopy(
    { clusterId, source }: CloneRequest,
    backup: BackupToClone,
    walDirectory: string | null,
    signal: AbortSignal,
  ): Promise<BackupCopyRun> {
    const { installation, task, clock } = this.#parts;
    const ask = (database: string) =>
      askPrimary(installation.binDirectory, this.#connection(source, database), signal);
    const askWithRetries = async (remainingAttempts = PRIMARY_QUERY_ATTEMPTS_MAX): Promise<PrimaryFacts> => {
      const answer = await inMemberDatabase(ask);
      if (answer.ok) return answer.value;
      if (signal.aborted || (remainingAttempts === 1 && !(await isReachable(source, clock))))
        throw new PrimaryUnreachable("unavailable", answer.error);
      // The primary is reachable but cannot be queried, so this attempt fails. `pg_basebackup` needs no
      // database, and may still be able to connect.
      if (remainingAttempts === 1)
        throw new RequestRefused("program-failed", `the primary cannot be queried: ${answer.error}`);
      await clock.sleep(PRIMARY_QUERY_RETRY_MS);
      return askWithRetries(remainingAttempts - 1);
    };
    const programs = installation.ofMajor((await askWithRetries()).major);
    if (!programs.ok) throw unavailable(programs.error);
    return {
      backup,
      clusterId,
      programs: programs.value,
      walDirectory,
      primary: this.#connection(source, null),
      askPrimary: () => askWithRetries(),
      clock,
      signal,
      onSyncing: (pid) => task.follow(pid),
      onProgress: (phase, progress) => task.reportProgress("clone", phase, progress),
    };
  }

  #connection(source: CloneRequest["source"], database: string | null): ReplicationConnection {
    return this.#parts.configuration.connection(source, "guacamole_clone", database);
  }

  /**
   * Decides whether the old data must be removed before the copy. If there is space for both, the old data
   * stays until the new data streams.
   * @throws {RequestRefused} if the space is lacking, and the old data must stay.
   */
  async #mustRemoveOldDataFirst({ replace, mayRemoveFirst, source }: CloneRequest): Promise<boolean> {
    const { clock, data } = this.#parts;
    if (replace === null || data.contents().kind !== "ours") return false;
    const whyNoSpace = await whyNoSpaceForCopy(this.#paths.dataDirectory);
    if (whyNoSpace === null) return false;
    const refusalPrefix = `${whyNoSpace}; the old data is not deleted to make room, because`;
    if (mayRemoveFirst !== true)
      throw unavailable(`${refusalPrefix} it may be needed for acknowledged commits`);
    if (this.#backupCopies.isRemoving)
      throw unavailable(`${refusalPrefix} the copy of a backup is still being removed`);
    if (!(await isReachable(source, clock)))
      throw unavailable(`${refusalPrefix} ${source.host}:${source.port} cannot be reached`);
    return true;
  }

  async #removeOldDataFirst({ replace }: CloneRequest, requireNotCancelled: () => void): Promise<void> {
    const { data, log } = this.#parts;
    const { dataDirectory, asideDirectory } = this.#paths;
    const directory = await data.inspect();
    requireNotCancelled();
    log.warn("supervisor.clone.removes-first", { replace });
    data.distrustNow(replace ?? "", directory);
    await removeData(dataDirectory, asideDirectory);
    data.invalidateControl();
  }

  /**
   * Handles a damaged clone record. The data directory may already contain the copy, from an unknown epoch,
   * so it is flagged as needing a new clone.
   */
  #handleDamagedRecord(damage: string): void {
    removeDurably(this.#paths.clonePlacesFile);
    const incompleteClone = { kind: "foreign", detail: "an incomplete clone" } as const;
    if (existsSync(this.#paths.dataDirectory))
      this.#parts.data.distrustNow(
        `${damage}: a clone was about to replace the data directory`,
        incompleteClone,
      );
    this.#job.save(null);
  }

  /**
   * Makes a complete clone the data directory, and sets the old data aside. After a crash, another call
   * continues where the first one stopped.
   */
  #installClone(cloneRecord: CloneRecord): void {
    const { fencing, data, installation, log } = this.#parts;
    const { dataDirectory, asideDirectory: keepOldAt, cloneWorkDirectory: incoming } = this.#paths;
    // The copy is complete, so its tablespaces must not be removed as those of an unfinished clone.
    removeDurably(this.#paths.clonePlacesFile);
    const beforeOldLeaves = () => rmSync(keepOldAt, { recursive: true, force: true });
    try {
      swapData({
        dataDirectory,
        incoming,
        keepOldAt,
        walDirectory: cloneRecord.walDirectory ?? null,
        beforeOldDataMoves: beforeOldLeaves,
      });
    } catch (error) {
      // If the copy was not moved, the clone record is deleted. The old data may be started again, and the
      // next supervisor must not replace it with a copy that is outdated by then.
      if (existsSync(incoming)) this.#job.save(null);
      throw error;
    }
    for (const logs of [logDirectoryOf(keepOldAt), this.#paths.keptLogsDirectory])
      putLogsBack(logs, dataDirectory, log);
    installation.follow(dataDirectory);
    this.#onReplaced();
    const fencingState = withWalEpoch(fencing.current, cloneRecord);
    const isNewData = cloneRecord.dataId !== undefined && cloneRecord.dataId !== fencingState.dataId;
    fencing.save(
      isNewData ? withNewData(fencingState, cloneRecord.dataId, cloneRecord.formerDataId) : fencingState,
    );
    data.invalidateControl();
    data.acceptAsOwnData();
    this.#job.save(null);
  }
}

type CloneRequest = SupervisorRequest<"clone">;

/** The record on disk of a complete copy that is about to become the data directory. */
interface CloneRecord {
  readonly epoch: Epoch;
  readonly timelines: readonly TimelineEpoch[];
  /** The random ID of the new data. Absent in a record that was stored without it. */
  readonly dataId?: string;
  readonly formerDataId?: string | undefined;
  /** The separate WAL directory. If absent, the WAL is in the data directory. */
  readonly walDirectory?: string;
}
