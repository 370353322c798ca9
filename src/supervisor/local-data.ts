/**
 * What the supervisor knows about the member's data directory: its contents, its control file, its timelines,
 * and whether it can be trusted.
 *
 * There are two reasons not to trust the data. *Distrusted* data is inconsistent, as after an interrupted
 * rewind, and only a clone can repair it. *Other* data belongs to this cluster, but is not the data that the
 * member had, as when somebody has restored a backup by hand.
 */
import { existsSync, linkSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { ClusterId, TimelineId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import { comparePositions, formatLsn, type Lsn, type Position } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import type { Result } from "../base/result.ts";
import { OCCUPIED_DIRECTORY_REMEDY } from "../cluster/adopt/occupied-directory.ts";
import { historyFileName } from "../cluster/backup/archive.ts";
import type { DataMismatch, FoundData, RecordedData } from "../cluster/failover/recorded-data.ts";
import type { DivergedWalProtection } from "../cluster/machine-request.ts";
import { removeDurably, writeAtomically, writeDurably } from "../disk/durable-file.ts";
import { mountPointsUnder } from "../disk/mount-point.ts";
import { completeTimelineStartSegments } from "../postgres/backup/timeline-start-segments.ts";
import { type ControlData, readRedoPosition, walSizesOf } from "../postgres/control-data.ts";
import { readControlDataCached } from "../postgres/control-file.ts";
import {
  type DirectoryContents,
  inspectDataDirectory,
  markDataDirectory,
} from "../postgres/data-directory.ts";
import { archiveDivergedWal } from "../postgres/replication/rewind.ts";
import { repairShortSegments } from "../postgres/wal/short-segments.ts";
import { readTimelineFingerprint } from "../postgres/wal/timeline-fingerprint.ts";
import { newestTimelineWithHistory, readAncestors } from "../postgres/wal/timeline-history.ts";
import { oldestSegmentStartLsn, readBackupStartLsn } from "../postgres/wal/wal-range.ts";
import { directoryId } from "../system/own-processes.ts";
import { inspectExistingData } from "./adopt/other-manager.ts";
import { withPatroniFacts } from "./adopt/patroni-files.ts";
import { readJson, readJsonOrWarn } from "./json-file.ts";
import type { Postmaster } from "./postmaster.ts";
import type { SelectedInstallation } from "./programs.ts";
import type { DataDirectory, SupervisorReport } from "./socket/protocol.ts";
import { RequestRefused, unavailable } from "./socket/refused.ts";
import { linkChangeOf, type StatePaths } from "./state-directory.ts";

/** The contents of the marker file of a data directory that only a clone can repair. */
interface DistrustMarker {
  readonly reason: string;
  readonly directory: DataDirectory;
}

/** Data of this cluster that is not the data that the member had, as after a restore by hand. */
export interface UnexpectedData extends DataMismatch {
  readonly found: FoundData;
  readonly clusterId: ClusterId;
}

/** How many saved copies of diverged WAL are retained. */
const DIVERGED_WAL_COPIES_MAX = 3;
/**
 * How often `pg_wal` is listed again. Only a listing finds a history file whose timeline is not the next
 * number, as after a recovery that skipped the numbers that are taken in the archive.
 */
const WAL_LISTING_INTERVAL_MS = 1_000;

export interface LocalDataOptions {
  readonly paths: StatePaths;
  readonly installation: SelectedInstallation;
  readonly postmaster: Postmaster;
  readonly clock: Clock;
  readonly log: Log;
}

/** The state of the data directory, and whether it can be trusted. */
export class LocalData {
  readonly #options: LocalDataOptions;
  readonly #paths: StatePaths;
  #needsClone: string | null;
  /**
   * The cached read of the control file. It is cached as a promise, so that concurrent callers share one run
   * of `pg_controldata`.
   */
  #cachedControl: { readonly key: string; readonly read: Promise<Result<ControlData, string>> } | null = null;
  #mayControlHaveChanged = false;
  #cachedTimelineFingerprint: { readonly key: string; readonly mark: string } | null = null;
  /**
   * The newest timeline with a history file when `pg_wal` was last listed, and the postmaster that was
   * running then.
   */
  #lastListing: {
    readonly pid: number;
    readonly atMs: number;
    readonly newest: TimelineId | null;
  } | null = null;
  #dataRecord: RecordedData | null;
  #confirmedWal: Position | null;
  /**
   * The latest verdict of `data-watch.ts` that the data is not what the member had. It is not stored on disk.
   * Null if the data is the member's, or there is no data.
   */
  other: UnexpectedData | null = null;

  constructor(options: LocalDataOptions) {
    this.#options = options;
    this.#paths = options.paths;
    const dataRecord = readJson(options.paths.notedDataFile);
    // This file is not synced, so it may be damaged. Without it, other data that somebody has put into the
    // directory is taken for this member's.
    this.#dataRecord = dataRecord.ok ? (dataRecord.value as RecordedData | null) : null;
    this.#confirmedWal = readJsonOrWarn<Position>(
      options.paths.confirmedWalFile,
      options.log,
      "no WAL is known to be damaged",
    );
    const marker = this.#readDistrustMarker();
    this.#needsClone = marker.ok ? (marker.value?.reason ?? null) : describeDamagedMarker(marker.error);
    if (!marker.ok)
      options.log.warn("supervisor.file.damaged", { message: marker.error, taken: this.#needsClone });
  }

  /** Why only a clone can repair the data directory. Null if no clone is needed. */
  get needsClone(): string | null {
    return this.other === null ? this.#needsClone : null;
  }

  /**
   * Whether the data that is in the directory now is the data that only a clone can repair. It is false if
   * somebody has since replaced that data.
   */
  get isDistrusted(): boolean {
    const { distrustedFile } = this.#paths;
    if (this.#needsClone === null) return false;
    if (!existsSync(distrustedFile) || !existsSync(this.#controlFile)) return true;
    return readFileSync(distrustedFile).equals(readFileSync(this.#controlFile));
  }

  /**
   * Durably writes the marker file that says that only a clone can repair the directory, so that this is
   * known even if this process dies.
   */
  distrust(reason: string, directory: DataDirectory): void {
    const marker: DistrustMarker = { reason, directory };
    writeDurably(this.#paths.rewindMarkFile, `${JSON.stringify(marker)}\n`);
    this.#linkControlFile();
  }

  /**
   * Retains the control file of the distrusted data, so that `isDistrusted` can recognize that data. It is a
   * hard link and not a copy, because a rewind overwrites the control file in place.
   */
  #linkControlFile(): void {
    const { distrustedFile } = this.#paths;
    // Without a control file, the distrusted data is already being removed.
    if (!existsSync(this.#controlFile)) return;
    rmSync(distrustedFile, { force: true });
    try {
      linkSync(this.#controlFile, distrustedFile);
    } catch (error) {
      // Without the link all data in the directory is distrusted, so a clone would also replace a backup that
      // somebody restores there by hand.
      this.#options.log.info("supervisor.data.not-pinned", { why: messageOf(error) });
    }
  }

  /**
   * Like `distrust`, but this supervisor also reports the need for a clone at once. After `distrust`, only
   * the next supervisor would.
   */
  distrustNow(reason: string, directory: DataDirectory): void {
    this.#needsClone = reason;
    this.other = null;
    // The write comes last, because it fails on a disk that a rewind has filled. The marker file from before
    // that rewind then remains valid.
    this.distrust(reason, directory);
  }

  /**
   * Declares that the data is consistent again. The data differs from before, so everything that was recorded
   * about the earlier data is discarded.
   */
  acceptAsOwnData(): void {
    // The new data can have a different timeline with the same number and the same switch point.
    this.#cachedTimelineFingerprint = null;
    this.#needsClone = null;
    this.other = null;
    this.removeDataRecord();
    if (this.#confirmedWal !== null) removeDurably(this.#paths.confirmedWalFile);
    this.#confirmedWal = null;
    rmSync(this.#paths.tablespacesEmptiedFile, { force: true });
    removeDurably(this.#paths.rewindMarkFile);
    rmSync(this.#paths.distrustedFile, { force: true });
  }

  /**
   * What `data-watch.ts` recorded about the data at its last check. Null if there is no record that applies
   * to the current data.
   */
  get noted(): RecordedData | null {
    return this.#dataRecord;
  }

  saveDataFacts(dataRecord: RecordedData): void {
    const text = JSON.stringify(dataRecord);
    if (text === JSON.stringify(this.#dataRecord)) return;
    writeAtomically(this.#paths.notedDataFile, `${text}\n`, 0o600);
    this.#dataRecord = dataRecord;
  }

  /**
   * Removes the last clean shutdown from the data's record. It is forgotten in memory even if the disk is full,
   * because the data of a server that crashes would otherwise seem to be a copy.
   * @throws errors of the file system.
   */
  forgetCleanStop(): void {
    if (this.#dataRecord?.stoppedServer === undefined) return;
    const { stoppedServer: server, ...otherFacts } = this.#dataRecord;
    const record = { ...otherFacts, server };
    try {
      this.saveDataFacts(record);
    } finally {
      this.#dataRecord = record;
    }
  }

  /**
   * The position up to which this member had acknowledged WAL when some of that WAL was last found to be
   * damaged, or null. It is reported as `confirmedWal`.
   */
  get confirmedWal(): Position | null {
    return this.other === null ? this.#confirmedWal : null;
  }

  /**
   * Records how far a standby with damaged WAL has confirmed WAL to the primary. After a restart PostgreSQL
   * has forgotten that position, and takes the damage for the end of the WAL.
   */
  recordConfirmedWal(position: Position): void {
    if (this.#confirmedWal !== null && comparePositions(position, this.#confirmedWal) <= 0) return;
    this.#confirmedWal = position;
    try {
      writeDurably(this.#paths.confirmedWalFile, `${JSON.stringify(position)}\n`);
    } catch (error) {
      // The error is only logged, because the damage has to be reported even if the disk is full.
      this.#options.log.warn("supervisor.wal.damage-not-noted", { why: messageOf(error) });
    }
  }

  /**
   * Records that the member's earlier data is no longer intact. Call it before a recovery writes into the
   * tablespaces of data that was moved out of the data directory.
   */
  recordOverwritten(): void {
    if (this.#dataRecord === null) return;
    this.#dataRecord = { ...this.#dataRecord, isOverwritten: true };
    writeDurably(this.#paths.notedDataFile, `${JSON.stringify(this.#dataRecord)}\n`);
  }

  /**
   * Removes the record of the data. The removal is durable, because a record that reappeared after a crash
   * would not match the current data.
   */
  removeDataRecord(): void {
    this.#dataRecord = null;
    removeDurably(this.#paths.notedDataFile);
  }

  /** Makes the next `readControl` check the control file again. Call it when the file may have changed. */
  invalidateControl(): void {
    this.#mayControlHaveChanged = true;
  }

  contents(): DirectoryContents {
    const { installation } = this.#options;
    const { dataDirectory } = this.#paths;
    const inspect = () => inspectDataDirectory(dataDirectory, installation.major);
    const first = inspect();
    // Somebody who restores by hand may bring data of another major version than the one that this host had
    // guessed.
    const contents = first.kind === "foreign" && installation.follow(dataDirectory) ? inspect() : first;
    // A backup from before the cluster was adopted has no marker file, so it is recognized by its system
    // identifier.
    const lacksMarkerFile = contents.kind === "foreign" && contents.systemIdentifier !== undefined;
    return lacksMarkerFile && contents.systemIdentifier === this.other?.found.systemIdentifier
      ? { kind: "ours", clusterId: this.other.clusterId }
      : contents;
  }

  /**
   * Writes into the data directory's marker file why the data is not what the member had, if a start could
   * erase the evidence. The reason then moves and disappears together with the data. Call it before
   * unexpected data is started or moved aside.
   */
  recordUnexpectedInMarker(): void {
    const { other } = this;
    if (other?.isFading === true)
      markDataDirectory(this.#paths.dataDirectory, other.clusterId, { foundBy: other.why });
  }

  /**
   * Refuses a request if the data is not what the member had.
   * @param what the start of the refusal's message.
   * @throws {RequestRefused}
   */
  refuseUnexpectedData(what: string): void {
    if (this.other !== null) throw unavailable(`${what}: ${this.other.why}`);
  }

  requireManagedData(what: string): ClusterId {
    const contents = this.contents();
    if (contents.kind === "ours") return contents.clusterId;
    if (contents.kind === "foreign") throw new RequestRefused("foreign", contents.detail);
    throw unavailable(`there is no data in ${this.#paths.dataDirectory} to ${what}`);
  }

  /**
   * Requires that the data directory can be renamed, which is how a copy replaces it.
   * @throws {RequestRefused} if a file system is mounted on the directory or below it, or if the copy would
   * not go where the data directory's link leads now.
   */
  requireRenamable(): void {
    this.#requireUnchangedLink("not replaced");
    const { dataDirectory } = this.#paths;
    const [mountPoint] = existsSync(dataDirectory) ? mountPointsUnder(dataDirectory) : [];
    if (mountPoint === undefined) return;
    throw unavailable(
      `not replaced: ${mountPoint} is a mount point, which cannot be renamed; stop PostgreSQL with 'guacamole maintenance on NAME', mount that disk elsewhere, and replace the mount point with a symbolic link to a directory on it`,
    );
  }

  /**
   * Refuses to start a server on a directory to which the data directory's link no longer leads. An operator
   * would take that directory for unused, and delete it.
   * @throws {RequestRefused}
   */
  refuseFormerTarget(): void {
    const { configuredDirectory, dataDirectory } = this.#paths;
    if (!this.isRunning && directoryId(configuredDirectory) !== directoryId(dataDirectory))
      this.#requireUnchangedLink("PostgreSQL is not started");
  }

  #requireUnchangedLink(what: string): void {
    const change = linkChangeOf(this.#paths);
    if (change === null) return;
    const remedy = change.isUsable
      ? "guacamole follows the link once PostgreSQL is stopped ('guacamole maintenance on NAME') and no other work runs on this host"
      : `${dirname(change.target)} must exist and be writable by PostgreSQL's system user, because copies are made there`;
    throw unavailable(`${what}: ${this.#paths.configuredDirectory} now leads to ${change.target}; ${remedy}`);
  }

  requireTrusted(what: string): void {
    if (this.needsClone !== null) throw unavailable(`${what}: ${this.needsClone}`);
  }

  get isRunning(): boolean {
    const { postmaster } = this.#options;
    postmaster.adopt();
    return postmaster.running !== null;
  }

  requireStopped(): void {
    const { postmaster } = this.#options;
    postmaster.adopt();
    if (postmaster.running === null) return;
    throw new RequestRefused("running", `PostgreSQL runs (process ${postmaster.running.pid}): stop it first`);
  }

  /**
   * Refuses a request while a foreign PostgreSQL runs in the data directory. Such a server is never stopped,
   * and no pledge is given for it.
   * @throws {RequestRefused}
   */
  refuseForeignServer(): void {
    const pid = this.#options.postmaster.foreignServerPid;
    if (pid === null) return;
    throw new RequestRefused(
      "foreign",
      `a PostgreSQL server that does not belong to this cluster is running in ${this.#paths.dataDirectory} (process ${pid}); it is left alone`,
    );
  }

  refuseNotEmpty(detail: string | null): RequestRefused {
    const what = detail ?? `${this.#paths.dataDirectory} holds data of this cluster`;
    return new RequestRefused("not-empty", `${what}; nothing was touched. ${OCCUPIED_DIRECTORY_REMEDY}`);
  }

  async inspect(): Promise<DataDirectory> {
    const read = this.needsClone === null ? null : this.#readDistrustMarker();
    const marker = read?.ok === true ? read.value : null;
    const contents = this.contents();
    if (contents.kind === "absent") return contents;
    const control = contents.kind === "ours" ? await this.readControl() : null;
    // A half-rewound directory can look like anything, so the state from before the rewind is reported
    // together with `needsClone`.
    if (control === null && marker !== null) return marker.directory;
    if (contents.kind === "foreign") {
      const { detail, systemIdentifier } = contents;
      if (systemIdentifier === undefined) return { kind: "foreign", detail };
      const existing = inspectExistingData(this.#paths.dataDirectory, systemIdentifier);
      return { kind: "foreign", detail, existing: withPatroniFacts(existing, this.#paths) };
    }
    if (control === null) {
      return {
        kind: "foreign",
        detail: `pg_controldata cannot read ${this.#paths.dataDirectory}: is it damaged?`,
      };
    }
    const { systemIdentifier, timeline, checkpointLsn, state, consistentAt, limits } = control;
    return {
      kind: "present",
      clusterId: contents.clusterId,
      systemIdentifier,
      timeline,
      checkpointLsn,
      state,
      consistentAt,
      limits,
    };
  }

  /**
   * Saves the diverged WAL that follows the position, before a rewind or a clone removes it.
   * @returns the directory with the saved WAL.
   */
  async saveDivergedWal({ timeline, lsn }: Position, care?: DivergedWalProtection): Promise<string> {
    const { dataDirectory, forkedDirectory } = this.#paths;
    const form = walSizesOf(await this.requireControl());
    const fromLsn = Math.max(lsn, readAncestors(dataDirectory, timeline).at(-1)?.endLsn ?? 0);
    // This server may have left that timeline at an earlier LSN than the server from which it diverges.
    const localHistory = readAncestors(dataDirectory, newestTimelineWithHistory(dataDirectory) ?? timeline);
    const forkLsn = Math.min(
      fromLsn,
      localHistory.find((each) => each.timeline === timeline)?.endLsn ?? fromLsn,
    ) as Lsn;
    // The restartpoint of a shutdown may have removed the start of the diverged WAL since the member checked
    // for it.
    if (
      care === "whole" &&
      forkLsn < (oldestSegmentStartLsn(join(dataDirectory, "pg_wal"), form.segmentBytes) ?? 0)
    )
      throw unavailable(
        `its diverged WAL from ${formatLsn(forkLsn)} on was already removed, and cannot be saved. 'guacamole member reinit NAME' discards the data of this member, and 'guacamole site set --anew' that of all members`,
      );
    const retention = { keep: DIVERGED_WAL_COPIES_MAX, isLasting: care !== undefined };
    return archiveDivergedWal({ dataDirectory, forkedDirectory, timeline, forkLsn, ...form, ...retention });
  }

  /**
   * Returns the timeline history. While PostgreSQL runs, its control file lags behind a promotion, so the
   * newest history file is used instead of `timeline`.
   */
  history(timeline: TimelineId): Pick<SupervisorReport, "ancestors" | "ancestorsOf"> {
    const { dataDirectory } = this.#paths;
    const ancestorsOf = this.#newestTimelineWithHistory() ?? timeline;
    return { ancestors: readAncestors(dataDirectory, ancestorsOf), ancestorsOf };
  }

  /**
   * Returns the newest timeline that has a history file, or null if no server is running. A failover asks for
   * this often, so the thousands of files in `pg_wal` are not listed each time. In between only the next
   * number is checked, because PostgreSQL numbers timelines consecutively.
   */
  #newestTimelineWithHistory(): TimelineId | null {
    const { postmaster, clock } = this.#options;
    const { dataDirectory } = this.#paths;
    const { running } = postmaster;
    if (running === null) return null;
    const lastListing = this.#lastListing;
    const nextHistoryFile = join(
      dataDirectory,
      "pg_wal",
      historyFileName(((lastListing?.newest ?? 1) + 1) as TimelineId),
    );
    const isCurrent =
      lastListing?.pid === running.pid && clock.nowMs() - lastListing.atMs < WAL_LISTING_INTERVAL_MS;
    if (isCurrent && !existsSync(nextHistoryFile)) return lastListing.newest;
    this.#lastListing = {
      pid: running.pid,
      atMs: clock.nowMs(),
      newest: newestTimelineWithHistory(dataDirectory),
    };
    return this.#lastListing.newest;
  }

  /**
   * Returns the value that distinguishes the timeline `ancestorsOf` from others with the same number
   * (`postgres/wal/timeline-fingerprint.ts`), or null if it is not known. It is read from the WAL once, and
   * then cached.
   */
  async timelineMark({
    ancestors,
    ancestorsOf,
  }: Pick<SupervisorReport, "ancestors" | "ancestorsOf">): Promise<string | null> {
    const switchLsn = ancestors.at(-1)?.endLsn;
    if (ancestorsOf === null || switchLsn === undefined) return null;
    const key = `${ancestorsOf}:${switchLsn}`;
    if (this.#cachedTimelineFingerprint?.key === key) return this.#cachedTimelineFingerprint.mark;
    const control = await this.readControl();
    if (control === null) return null;
    const fingerprint = readTimelineFingerprint(
      join(this.#paths.dataDirectory, "pg_wal"),
      ancestorsOf,
      switchLsn,
      walSizesOf(control),
    );
    this.#cachedTimelineFingerprint = fingerprint === null ? null : { key, mark: fingerprint };
    return fingerprint;
  }

  /**
   * Completes the first WAL segment of a timeline from the file of its parent timeline, if it was only partly
   * received, so that PostgreSQL finds all WAL that it had (invariant F1). Call it before PostgreSQL reads
   * its WAL files: at a start, at the end of a recovery, and for a rewind.
   *
   * @throws errors of the file system.
   */
  async completeFirstWalSegment(): Promise<void> {
    const control = await this.readControl();
    if (control === null) return;
    const isStopped = this.#options.postmaster.running === null;
    const completedSegments = await completeTimelineStartSegments(
      join(this.#paths.dataDirectory, "pg_wal"),
      walSizesOf(control),
      isStopped,
    );
    if (completedSegments.length > 0)
      this.#options.log.warn("supervisor.wal.completed", { segments: completedSegments });
  }

  /**
   * Removes or extends the short files in `pg_wal` (`postgres/wal/short-segments.ts`). A failure is only
   * logged, because PostgreSQL may never need these files.
   *
   * @param isRewound true if `pg_rewind` has just written the files. A short one then has no WAL that only
   * this member has.
   */
  async repairShortSegments(isRewound = false): Promise<void> {
    const { dataDirectory } = this.#paths;
    try {
      const control = await this.readControl();
      if (control === null) return;
      const neededFromLsn = isRewound
        ? Infinity
        : (readBackupStartLsn(dataDirectory) ?? readRedoPosition(dataDirectory).lsn);
      const segments = repairShortSegments(join(dataDirectory, "pg_wal"), walSizesOf(control), neededFromLsn);
      if (segments.length > 0) this.#options.log.warn("supervisor.wal.short-repaired", { segments });
    } catch (error) {
      this.#options.log.warn("supervisor.wal.short-not-repaired", { why: messageOf(error) });
    }
  }

  /**
   * Returns the contents of the control file, or null if it cannot be read. While PostgreSQL runs the file is
   * read only once, because SQL has more recent values. Otherwise it is read again after each change.
   */
  async readControl(): Promise<ControlData | null> {
    const { postmaster, installation, log } = this.#options;
    const cached = this.#cachedControl;
    const isCacheTrusted = cached !== null && postmaster.running !== null && !this.#mayControlHaveChanged;
    const key = isCacheTrusted ? cached.key : this.#controlCacheKey();
    const isCurrent = cached?.key === key;
    this.#mayControlHaveChanged = false;
    const control = isCurrent
      ? cached
      : { key, read: readControlDataCached(installation.binDirectory, this.#paths.dataDirectory) };
    this.#cachedControl = control;
    const read = await control.read.catch((error: unknown) => {
      if (this.#cachedControl === control) this.#cachedControl = null;
      throw error;
    });
    // If the file has changed during the read, the result is not cached.
    const isOutdated = !read.ok || (!isCurrent && this.#controlCacheKey() !== key);
    if (isOutdated && this.#cachedControl === control) this.#cachedControl = null;
    if (!read.ok) log.warn("supervisor.control-data.unreadable", { message: read.error });
    return read.ok ? read.value : null;
  }

  /**
   * Like `readControl`, for a control file that must be readable.
   * @throws {RequestRefused} if it cannot be read.
   */
  async requireControl(): Promise<ControlData> {
    const control = await this.readControl();
    if (control === null) throw unavailable("pg_controldata cannot read the data directory");
    return control;
  }

  get #controlFile(): string {
    return join(this.#paths.dataDirectory, "global", "pg_control");
  }

  /**
   * Returns the cache key for the control file, which is its whole content. The modification time is too
   * coarse to distinguish two changes.
   */
  #controlCacheKey(): string {
    try {
      return readFileSync(this.#controlFile, "latin1");
    } catch (error) {
      return messageOf(error);
    }
  }

  #readDistrustMarker(): Result<DistrustMarker | null, string> {
    return readJson(this.#paths.rewindMarkFile) as Result<DistrustMarker | null, string>;
  }
}

/**
 * Returns the reason for a clone if the marker file is damaged. Even a damaged marker file means that the
 * directory is inconsistent.
 */
function describeDamagedMarker(error: string): string {
  return `${error}; that file marks the data directory as inconsistent`;
}
