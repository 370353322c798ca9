/**
 * Records what the member's data directory looks like, and notices when other data has replaced it, such as a
 * restored backup.
 *
 * While a server runs, the supervisor regularly records the data's checkpoint, timeline and newest WAL. When
 * the control file is replaced, or changes while no server runs, the data is compared with that record
 * (`cluster/failover/recorded-data.ts`).
 *
 * The verdict is computed anew before each start, and is not stored. So a copy that is still in progress, or
 * a volume that is mounted late, has no lasting effect.
 */
import { randomUUID } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { EPOCH_ZERO } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import {
  findDataMismatch,
  type RecordedData,
  stoppedServerOf,
  type WalTail,
} from "../../cluster/failover/recorded-data.ts";
import { statFingerprintOf } from "../../disk/file-stamp.ts";
import { DATA_MARKER_FILE } from "../../postgres/data-conventions.ts";
import { majorOfData, markDataDirectory } from "../../postgres/data-directory.ts";
import {
  checkpointFingerprint,
  type DataDirectoryReading,
  readDataDirectoryState,
} from "../../postgres/failover/data-trace.ts";
import { createResetSentinel, hasResetSentinel } from "../../postgres/failover/reset-sentinel.ts";
import type { Installation } from "../../postgres/versions.ts";
import { hashWalTailAfter } from "../../postgres/wal/wal-tail.ts";
import type { LocalData } from "../local-data.ts";
import { PeriodicTask } from "../process/periodic-task.ts";
import type { FencingStore } from "../safety/fencing-store.ts";
import type { StatePaths } from "../state-directory.ts";
import { PresenceStore } from "./presence.ts";
import { RunningCopyWatch } from "./running-copy.ts";
import { syncLiveFile } from "./sync-or-stop.ts";

export interface DataWatchOptions {
  readonly paths: StatePaths;
  readonly installation: Installation;
  readonly fencing: FencingStore;
  readonly data: Pick<
    LocalData,
    "isDistrusted" | "needsClone" | "saveDataFacts" | "forgetCleanStop" | "noted" | "other"
  >;
  /** Returns true while the data is being replaced or repaired. */
  readonly isChanging: () => boolean;
  /** Returns true if a PostgreSQL that guacamole does not manage runs in the data directory. */
  readonly hasUnmanagedServer: () => boolean;
  readonly isRunning: () => boolean;
  /** Returns the process id of this supervisor's postmaster, or null if it runs none. */
  readonly runningPid: () => number | null;
  /**
   * Returns true if a server runs and was not asked to promote. A server that was asked can still become a
   * primary, even after its postmaster was killed.
   */
  readonly remainsStandby: () => boolean;
  /** Returns true if the server's settings let it receive WAL. */
  readonly isFollowing: () => boolean;
  /**
   * Returns true if no other member has data. A reset of the WAL then overwrites no other member's commits,
   * and is the operator's own decision.
   */
  readonly isOnlyDataMember: () => boolean;
  /** Stops the server at once, without a checkpoint. */
  readonly stopImmediately: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * The interval at which a running server's volume is recorded as present and its data is recorded if it has
 * changed. Data that was found to be other data is tested again at the same interval.
 */
const RECORD_INTERVAL_MS = 5_000;
/** The shorter interval for data that has no id yet, because the Raft log records nothing about such data. */
const UNIDENTIFIED_DATA_INTERVAL_MS = 500;
/** With this interval, a supervisor whose member is stopped looks for a copy every 5 s. */
const COPY_CHECK_INTERVAL_MS = 4_000;

/** Identifies a version of the control file by its inode and its modification time. */
interface ControlFileVersion {
  readonly inode: number;
  readonly writtenAtMs: number;
}

const NOT_CHECKED: ControlFileVersion = { inode: 0, writtenAtMs: 0 };

export class DataWatch {
  readonly #options: DataWatchOptions;
  readonly presence: PresenceStore;
  readonly #copies: RunningCopyWatch;
  #comparison: Promise<void> | null = null;
  #checkedControlFile = NOT_CHECKED;
  #isRecording = false;
  readonly #copyCheck: PeriodicTask;
  /**
   * True once the running server was seen with the reset sentinel. `pg_resetwal` cannot run before that
   * server exits, so a sentinel that is deleted meanwhile is no evidence of a reset.
   */
  #wasSeenWithSentinel = false;
  #readAtMs = Number.NEGATIVE_INFINITY;
  /**
   * What was last recorded for the running server, all of which is synced to disk. `signs` is the result of
   * `#changeFingerprint` from before the data was read.
   */
  #lastRecord: {
    readonly read: DataDirectoryReading;
    readonly tail: WalTail | undefined;
    readonly signs: string;
  } | null = null;

  constructor(options: DataWatchOptions) {
    this.#options = options;
    this.#copies = new RunningCopyWatch(options.paths);
    this.#copyCheck = new PeriodicTask(COPY_CHECK_INTERVAL_MS, options.clock, () =>
      this.#logFailureOf(() => this.#checkForCopy()),
    );
    this.presence = new PresenceStore(options.paths.presenceFile, Math.floor(options.clock.wallMs()));
  }

  /**
   * Checks the data, and must be called at each check of the supervisor. It never rejects, so that the
   * supervisor can still report what is known.
   */
  async look(): Promise<void> {
    try {
      await this.#checkIfNeeded();
    } catch (error) {
      this.#options.log.warn("supervisor.data.not-watched", { why: messageOf(error) });
    }
  }

  /** Checks the data after a server has exited. Call it instead of the regular check. */
  checkAfterExit(): Promise<void> {
    if (this.#wasSeenWithSentinel && this.#options.data.other === null) this.#createSentinel();
    this.#wasSeenWithSentinel = false;
    this.#logFailureOf(() => this.#copies.checkAfterExit());
    // A server that was started by hand may have crashed before it was recorded.
    this.#logFailureOf(() => this.#options.data.forgetCleanStop());
    // A start that has failed early leaves the control file unchanged, and its clean stop is recorded again.
    this.#checkedControlFile = { ...this.#checkedControlFile, writtenAtMs: 0 };
    return this.look();
  }

  /** Forgets the last clean shutdown, because the server that is about to start may crash unseen. */
  beforeSpawn(): void {
    this.#logFailureOf(() => this.#options.data.forgetCleanStop());
  }

  /** Looks for a copy in the data's place on a timer, because people stop the member before they move data. */
  startTicking(): void {
    this.#copyCheck.start();
  }

  /** Looks for a copy if that is due. Call it when the thread is awake anyway (see `PeriodicTask`). */
  checkForCopyIfDue(): void {
    this.#copyCheck.runIfDue();
  }

  close(): void {
    this.#copyCheck.stop();
    this.#logFailureOf(() => this.#checkForCopy());
  }

  #checkForCopy(): "displaced" | "in-place" {
    const { data, isChanging, runningPid } = this.#options;
    if (data.other === null) return this.#copies.check(isChanging() ? null : runningPid());
    // A server on unknown data is no standard for the directory that replaces it, which may be the right one.
    this.#copies.forgetServer();
    // The verdict is about the data on which that server runs, so it stays until the server exits.
    return this.#copies.worksElsewhere(runningPid()) ? "displaced" : "in-place";
  }

  #logFailureOf(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#options.log.warn("supervisor.data.not-watched", { why: messageOf(error) });
    }
  }

  /**
   * Records the data if that is due, without checking whether it was replaced. Call it instead of the regular
   * check while the same server runs on a directory that is known to be unchanged.
   */
  recordIfDue(): void {
    if (this.#options.clock.nowMs() - this.#readAtMs >= RECORD_INTERVAL_MS) this.#recordInBackground();
  }

  /**
   * Checks the data even if its control file is unchanged, because other files may have changed. Call it
   * before the data is started or adopted.
   */
  async checkFully(): Promise<void> {
    await this.look();
    this.#checkedControlFile = { ...this.#checkedControlFile, writtenAtMs: 0 };
    await this.#checkIfNeeded();
  }

  /**
   * Compares the data with its record if it may have been replaced, and waits for that comparison. Otherwise
   * it at most starts a new record in the background.
   */
  async #checkIfNeeded(): Promise<void> {
    const { data, fencing, clock, isChanging, hasUnmanagedServer, isRunning } = this.#options;
    const file = this.#controlFile();
    if (isChanging()) return;
    // The files at the data directory's path are then a copy, and say nothing about the server that runs.
    if (this.#checkForCopy() === "displaced") return;
    if (file === null || data.isDistrusted || hasUnmanagedServer()) {
      data.other = null;
      this.#checkedControlFile = NOT_CHECKED;
      return;
    }
    const isSameFile = file.inode === this.#checkedControlFile.inode;
    const intervalMs =
      fencing.current.dataId === undefined ? UNIDENTIFIED_DATA_INTERVAL_MS : RECORD_INTERVAL_MS;
    const isDue = clock.nowMs() - this.#readAtMs >= intervalMs;
    const isUnchanged =
      isSameFile &&
      (isRunning() ? !this.#hasLostSentinel() : file.writtenAtMs === this.#checkedControlFile.writtenAtMs);
    if (isUnchanged && !isDue) return;
    if (isUnchanged && data.other === null) return isRunning() ? this.#recordInBackground() : undefined;
    this.#comparison ??= this.#compareWithRecord(file).finally(() => {
      this.#comparison = null;
    });
    return this.#comparison;
  }

  /**
   * Checks whether the recorded sentinel is missing, and the running server was never seen with it. Somebody
   * may have reset the WAL and started a server by hand since the last check.
   */
  #hasLostSentinel(): boolean {
    const { data, paths } = this.#options;
    if (data.other !== null || data.noted?.hasSentinel !== true) return false;
    this.#wasSeenWithSentinel ||= hasResetSentinel(paths.dataDirectory);
    return !this.#wasSeenWithSentinel;
  }

  /**
   * Creates the sentinel whose absence reveals a run of `pg_resetwal`, unless no other member has data. A
   * failure is only logged, because the other facts about the data must be saved on a full disk too.
   * @returns whether the data has the sentinel.
   */
  #createSentinel(): boolean {
    const { paths, isOnlyDataMember, isRunning, log } = this.#options;
    if (isOnlyDataMember()) return false;
    try {
      createResetSentinel(paths.dataDirectory);
      this.#wasSeenWithSentinel = isRunning();
      return true;
    } catch (error) {
      log.info("supervisor.data.no-sentinel", { why: messageOf(error) });
      return false;
    }
  }

  async #compareWithRecord(file: ControlFileVersion): Promise<void> {
    const { data, fencing, clock, log } = this.#options;
    this.#lastRecord = null;
    // The saved facts are fetched before the directory is read. Newer facts about the running server may be
    // saved meanwhile, with a WAL page that this read has not searched for.
    const lastRecord = data.noted;
    const read = await this.#readDirectoryState(file, lastRecord);
    if (read === null) return;
    const { found } = read;
    const { walEpoch, dataId } = fencing.current;
    // The record applies only if it is of the same system, and of the epoch whose WAL the member has.
    // Otherwise it says nothing about this data.
    const isRecordOfThisData =
      lastRecord?.systemIdentifier === found.systemIdentifier && lastRecord.walEpoch === walEpoch;
    const record = isRecordOfThisData ? lastRecord : null;
    const clusterId = found.marker?.clusterId ?? record?.clusterId;
    const other = findDataMismatch(record, found, dataId);
    const previousReason = data.other?.why;
    data.other = other === null || clusterId === undefined ? null : { ...other, found, clusterId };
    if (clusterId === undefined) return;
    this.#checkedControlFile = file;
    if (other !== null) this.#readAtMs = clock.nowMs();
    if (other !== null && other.why !== previousReason)
      log.warn("supervisor.restore.found", { why: other.why });
    // Data that needs a clone is not recorded, because a copy of a damaged directory passes the comparison
    // too. The recorded tail is retained, because a newer one may not be on disk yet.
    if (other !== null || data.needsClone !== null) return;
    this.#record(read, record?.tail);
    // With this fact, a copy that was made before the shutdown is recognized when it takes this data's place.
    const stoppedServer = stoppedServerOf(record, found);
    if (stoppedServer !== undefined && data.noted !== null)
      data.saveDataFacts({ ...data.noted, stoppedServer });
  }

  /**
   * Reads the data directory's checkpoint, timelines, marker file and newest WAL. Returns null if they cannot
   * be read, or if the data was replaced, is being changed, or was found to need a clone meanwhile.
   */
  async #readDirectoryState(
    { inode }: ControlFileVersion,
    record: RecordedData | null,
  ): Promise<DataDirectoryReading | null> {
    const { paths, installation, isChanging, data } = this.#options;
    const read = await readDataDirectoryState(installation.binDirectory, paths.dataDirectory, record);
    return isChanging() || data.isDistrusted || this.#controlFile()?.inode !== inode ? null : read;
  }

  /** Records the running server's data in the background, so that a disk that hangs delays no request. */
  #recordInBackground(): void {
    const { clock, log } = this.#options;
    if (this.#isRecording) return;
    this.#isRecording = true;
    this.#readAtMs = clock.nowMs();
    this.#recordRunningServer()
      .catch((error: unknown) => log.info("supervisor.data.not-noted", { why: messageOf(error) }))
      .finally(() => {
        this.#isRecording = false;
      });
  }

  async #recordRunningServer(): Promise<void> {
    const { fencing, paths, isChanging, isFollowing, clock } = this.#options;
    if (this.#checkForCopy() === "displaced") return;
    const { walEpoch } = fencing.current;
    const last = this.#lastRecord;
    const signs = this.#changeFingerprint(last?.read.walPathsToWatch ?? []);
    const read =
      signs === last?.signs ? last.read : await this.#readDirectoryState(this.#checkedControlFile, null);
    if (read === null) return;
    // Everything that is recorded must survive a power failure. Otherwise the data would afterwards seem to
    // be other data.
    if (!Bun.deepEquals(read.found, last?.read.found))
      await syncLiveFile(this.#options, join(paths.dataDirectory, "global", "pg_control"));
    const tail = read === last?.read ? last.tail : await this.#syncWal(read);
    const isSameFile = this.#controlFile()?.inode === this.#checkedControlFile.inode && !isChanging();
    if (!isSameFile || walEpoch !== fencing.current.walEpoch) return;
    this.#record(read, tail);
    // The volume is recorded as present even while it is idle: the next commit may be the host's last, and
    // the Raft log would record nothing after it.
    //
    // A standby with unknown data follows no primary, so it is not recorded as present. Its gap in the
    // presence therefore stays the newest one, however often the host restarts.
    if (read.found.isPrimary || isFollowing()) await this.presence.recordSeen(Math.floor(clock.wallMs()));
    this.#lastRecord = { read, tail, signs };
  }

  /**
   * Syncs the newest complete WAL page and the records after it.
   * @returns the tail, which describes those records.
   */
  async #syncWal({
    newestWalPage: newest,
    walSizes: form,
  }: DataDirectoryReading): Promise<WalTail | undefined> {
    if (newest === null) return undefined;
    const after = await hashWalTailAfter(newest, form);
    for (const file of new Set([newest.file, after?.file ?? newest.file]))
      await syncLiveFile(this.#options, file);
    return after?.tail;
  }

  /**
   * Returns a string that changes with everything on which two records depend: that of the data, and that of
   * when a server last ran on the volume. It reads no WAL.
   */
  #changeFingerprint(walFiles: readonly string[]): string {
    const { paths, fencing, data, isFollowing, remainsStandby } = this.#options;
    const { dataDirectory } = paths;
    const files = statFingerprintOf([dataDirectory, join(dataDirectory, DATA_MARKER_FILE), ...walFiles]);
    const memoryState = [fencing.current, data.noted === null, isFollowing(), remainsStandby()];
    return `${checkpointFingerprint(dataDirectory)} ${files} ${JSON.stringify(memoryState)}`;
  }

  #record(
    { found, newestWalPage: newest, isMinimal }: DataDirectoryReading,
    tail: WalTail | undefined,
  ): void {
    const { data, fencing, paths, remainsStandby } = this.#options;
    const { systemIdentifier, checkpoint, beganAt, newestTimeline, isPrimary, server, marker } = found;
    const { walEpoch } = fencing.current;
    if (marker === null) return;
    const { clusterId } = marker;
    // A fencing state that has no WAL epoch yet is not about any data, so it gets no data id.
    if (walEpoch !== EPOCH_ZERO) {
      const dataId = fencing.current.dataId ?? marker.dataId ?? randomUUID();
      fencing.save({ ...fencing.current, dataId });
      if (marker.dataId !== dataId) markDataDirectory(paths.dataDirectory, clusterId, { dataId });
    }
    // A base backup has no sentinel, so it gets one at once. The record of the previous data, which expects a
    // sentinel, stays until a server has started on the backup.
    if (found.isBackup) this.#createSentinel();
    // Two states are not recorded, because they are about to change. A base backup's first start goes back to
    // where the backup began, and a standby that may have been asked to promote turns into a primary.
    if (found.isBackup || !(isPrimary || remainsStandby())) return;
    // With `wal_level = minimal`, `pg_resetwal` may still be running: it writes the control file first, and
    // removes the sentinel later.
    if (isMinimal) return;
    const trace = { systemIdentifier, checkpoint, beganAt, newestTimeline, isPrimary };
    data.saveDataFacts({
      ...trace,
      clusterId,
      walEpoch,
      page: newest?.page ?? null,
      ...(tail && { tail }),
      ...(server !== undefined && { server }),
      ...(this.#createSentinel() && { hasSentinel: true }),
    });
  }

  /** Returns null if there is no data, or if the data is not of the installed major version of PostgreSQL. */
  #controlFile(): ControlFileVersion | null {
    const { paths, installation } = this.#options;
    if (majorOfData(paths.dataDirectory) !== installation.major) return null;
    const stat = statSync(join(paths.dataDirectory, "global", "pg_control"), { throwIfNoEntry: false });
    return stat === undefined ? null : { inode: stat.ino, writtenAtMs: stat.mtimeMs };
  }
}
