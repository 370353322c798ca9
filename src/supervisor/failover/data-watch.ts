/**
 * Records what the member's data directory looks like, and notices when other data has replaced it, such as a
 * restored backup.
 *
 * While a server runs, the supervisor regularly records the data's checkpoint, timeline and newest WAL. When
 * the control file is replaced, or changes while no server runs, the data is compared with that record
 * (`cluster/failover/noted-data.ts`).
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
import { type NotedData, type WalTail, whyOther } from "../../cluster/failover/noted-data.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { stampOf } from "../../disk/file-stamp.ts";
import { MARKER } from "../../postgres/data-conventions.ts";
import { majorOfData, markDataDirectory } from "../../postgres/data-directory.ts";
import { checkpointKey, type ReadTrace, readDataTrace } from "../../postgres/failover/data-trace.ts";
import { hasResetSentinel, placeResetSentinel } from "../../postgres/failover/reset-sentinel.ts";
import type { Installation } from "../../postgres/versions.ts";
import { walTailAfter } from "../../postgres/wal/wal-tail.ts";
import type { LocalData } from "../local-data.ts";
import type { StatePaths } from "../state-directory.ts";
import type { FencingStore } from "./fencing-state.ts";
import { PresenceBook } from "./presence.ts";

export interface DataWatchOptions {
  readonly paths: StatePaths;
  readonly installation: Installation;
  readonly fencing: FencingStore;
  readonly data: Pick<LocalData, "isDistrusted" | "needsClone" | "note" | "noted" | "other">;
  /** Returns true while the data is being replaced or repaired. */
  readonly isChanging: () => boolean;
  /** Returns true if a PostgreSQL that guacamole does not manage runs in the data directory. */
  readonly hasStranger: () => boolean;
  readonly isRunning: () => boolean;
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
  readonly isAlone: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * The interval at which a running server's volume is recorded as present and its data is recorded if it has
 * changed. Data that was found to be other data is tested again at the same interval.
 */
const EVERY_MS = 5_000;
/** The shorter interval for data that has no id yet, because the Raft log records nothing about such data. */
const WITHOUT_ID_EVERY_MS = 500;

/** Identifies a version of the control file by its inode and its modification time. */
interface ControlFile {
  readonly inode: number;
  readonly writtenAtMs: number;
}

const NEVER: ControlFile = { inode: 0, writtenAtMs: 0 };

export class DataWatch {
  readonly #options: DataWatchOptions;
  readonly presence: PresenceBook;
  #checking: Promise<void> | null = null;
  #checked = NEVER;
  #isNoting = false;
  /**
   * True once the running server was seen with the reset sentinel. `pg_resetwal` cannot run before that
   * server exits, so a sentinel that is deleted meanwhile is no evidence of a reset.
   */
  #isServerCleared = false;
  #readAtMs = Number.NEGATIVE_INFINITY;
  /**
   * What was last recorded for the running server, all of which is synced to disk. `signs` is the change key
   * from before the data was read.
   */
  #last: { readonly read: ReadTrace; readonly tail: WalTail | undefined; readonly signs: string } | null =
    null;

  constructor(options: DataWatchOptions) {
    this.#options = options;
    this.presence = new PresenceBook(options.paths.presenceFile, Math.floor(options.clock.wallMs()));
  }

  /**
   * Checks the data, and must be called at each check of the supervisor. It never rejects, so that the
   * supervisor can still report what is known.
   */
  async look(): Promise<void> {
    try {
      await this.#look();
    } catch (error) {
      this.#options.log.warn("supervisor.data.not-watched", { why: messageOf(error) });
    }
  }

  /** Checks the data after a server has exited. Call it instead of the regular check. */
  lookAfterEnd(): Promise<void> {
    if (this.#isServerCleared && this.#options.data.other === null) this.#placeSentinel();
    this.#isServerCleared = false;
    return this.look();
  }

  /**
   * Records the data if that is due, without checking whether it was replaced. Call it instead of the regular
   * check while the same server runs on a directory that is known to be unchanged.
   */
  glance(): void {
    if (this.#options.clock.nowMs() - this.#readAtMs >= EVERY_MS) this.#noteInTurn();
  }

  /**
   * Checks the data even if its control file is unchanged, because other files may have changed. Call it
   * before the data is started or adopted.
   */
  async lookAnew(): Promise<void> {
    await this.look();
    this.#checked = { ...this.#checked, writtenAtMs: 0 };
    await this.#look();
  }

  /**
   * Compares the data with its record if it may have been replaced, and waits for that comparison. Otherwise
   * it at most starts a new record in the background.
   */
  async #look(): Promise<void> {
    const { data, fencing, clock, isChanging, hasStranger, isRunning } = this.#options;
    const file = this.#controlFile();
    if (isChanging()) return;
    if (file === null || data.isDistrusted || hasStranger()) {
      data.other = null;
      this.#checked = NEVER;
      return;
    }
    const isSame = file.inode === this.#checked.inode;
    const everyMs = fencing.current.dataId === undefined ? WITHOUT_ID_EVERY_MS : EVERY_MS;
    const isDue = clock.nowMs() - this.#readAtMs >= everyMs;
    const isUnchanged =
      isSame && (isRunning() ? !this.#hasLostSentinel() : file.writtenAtMs === this.#checked.writtenAtMs);
    if (isUnchanged && !isDue) return;
    if (isUnchanged && data.other === null) return isRunning() ? this.#noteInTurn() : undefined;
    this.#checking ??= this.#check(file).finally(() => {
      this.#checking = null;
    });
    return this.#checking;
  }

  /**
   * Checks whether the recorded sentinel is missing, and the running server was never seen with it. Somebody
   * may have reset the WAL and started a server by hand since the last check.
   */
  #hasLostSentinel(): boolean {
    const { data, paths } = this.#options;
    if (data.other !== null || data.noted?.hasSentinel !== true) return false;
    this.#isServerCleared ||= hasResetSentinel(paths.dataDirectory);
    return !this.#isServerCleared;
  }

  /**
   * Creates the reset sentinel, unless no other member has data. A failure is only logged, because a full
   * disk must not prevent the rest of the record.
   * @returns whether the data has the sentinel.
   */
  #placeSentinel(): boolean {
    const { paths, isAlone, isRunning, log } = this.#options;
    if (isAlone()) return false;
    try {
      placeResetSentinel(paths.dataDirectory);
      this.#isServerCleared = isRunning();
      return true;
    } catch (error) {
      log.info("supervisor.data.no-sentinel", { why: messageOf(error) });
      return false;
    }
  }

  async #check(file: ControlFile): Promise<void> {
    const { data, fencing, clock, log } = this.#options;
    this.#last = null;
    // The record is taken before the read. A new record of the running server may be written meanwhile, with
    // a WAL page that the read has not searched for.
    const before = data.noted;
    const read = await this.#read(file, before);
    if (read === null) return;
    const { found } = read;
    const { walEpoch, dataId } = fencing.current;
    // The record applies only if it is of the same system, and of the epoch whose WAL the member has.
    // Otherwise it says nothing about this data.
    const isOfData = before?.systemIdentifier === found.systemIdentifier && before.walEpoch === walEpoch;
    const noted = isOfData ? before : null;
    const clusterId = found.marker?.clusterId ?? noted?.clusterId;
    const other = whyOther(noted, found, dataId);
    const wasOther = data.other?.why;
    data.other = other === null || clusterId === undefined ? null : { ...other, found, clusterId };
    if (clusterId === undefined) return;
    this.#checked = file;
    if (other !== null) this.#readAtMs = clock.nowMs();
    if (other !== null && other.why !== wasOther) log.warn("supervisor.restore.found", { why: other.why });
    // Data that needs a clone is not recorded, because a copy of a damaged directory passes the comparison
    // too. The recorded tail is retained, because a newer one may not be on disk yet.
    if (other === null && data.needsClone === null) this.#note(read, noted?.tail);
  }

  /**
   * Reads the data's trace. Returns null if it cannot be read, or if the data was replaced, is being changed,
   * or was found to need a clone meanwhile.
   */
  async #read({ inode }: ControlFile, noted: NotedData | null): Promise<ReadTrace | null> {
    const { paths, installation, isChanging, data } = this.#options;
    const read = await readDataTrace(installation.binDirectory, paths.dataDirectory, noted);
    return isChanging() || data.isDistrusted || this.#controlFile()?.inode !== inode ? null : read;
  }

  /** Records the running server's data in the background, so that a disk that hangs delays no request. */
  #noteInTurn(): void {
    const { clock, log } = this.#options;
    if (this.#isNoting) return;
    this.#isNoting = true;
    this.#readAtMs = clock.nowMs();
    this.#noteRunning()
      .catch((error: unknown) => log.info("supervisor.data.not-noted", { why: messageOf(error) }))
      .finally(() => {
        this.#isNoting = false;
      });
  }

  async #noteRunning(): Promise<void> {
    const { fencing, paths, isChanging, isFollowing, clock } = this.#options;
    const { walEpoch } = fencing.current;
    const last = this.#last;
    const signs = this.#signs(last?.read.growing ?? []);
    const read = signs === last?.signs ? last.read : await this.#read(this.#checked, null);
    if (read === null) return;
    // Everything that is recorded must survive a power failure. Otherwise the data would afterwards seem to
    // be other data.
    if (!Bun.deepEquals(read.found, last?.read.found))
      await syncPath(join(paths.dataDirectory, "global", "pg_control"));
    const tail = read === last?.read ? last.tail : await this.#syncWal(read);
    const isSame = this.#controlFile()?.inode === this.#checked.inode && !isChanging();
    if (!isSame || walEpoch !== fencing.current.walEpoch) return;
    this.#note(read, tail);
    // The volume is recorded as present even while it is idle: the next commit may be the host's last, and
    // the Raft log would record nothing after it.
    //
    // A standby with unknown data follows no primary, so it is not recorded as present. Its gap in the
    // presence therefore stays the newest one, however often the host restarts.
    if (read.found.isPrimary || isFollowing()) await this.presence.see(Math.floor(clock.wallMs()));
    this.#last = { read, tail, signs };
  }

  /**
   * Syncs the newest complete WAL page and the records after it.
   * @returns the tail, which describes those records.
   */
  async #syncWal({ newest, form }: ReadTrace): Promise<WalTail | undefined> {
    if (newest === null) return undefined;
    const after = await walTailAfter(newest, form);
    for (const file of new Set([newest.file, after?.file ?? newest.file])) await syncPath(file);
    return after?.tail;
  }

  /**
   * Returns a key that changes with everything on which the record and the presence depend. It reads no WAL.
   */
  #signs(walFiles: readonly string[]): string {
    const { paths, fencing, data, isFollowing, remainsStandby } = this.#options;
    const { dataDirectory } = paths;
    const files = stampOf([dataDirectory, join(dataDirectory, MARKER), ...walFiles]);
    const known = [fencing.current, data.noted === null, isFollowing(), remainsStandby()];
    return `${checkpointKey(dataDirectory)} ${files} ${JSON.stringify(known)}`;
  }

  #note({ found, newest, isMinimal }: ReadTrace, tail: WalTail | undefined): void {
    const { data, fencing, paths, remainsStandby } = this.#options;
    const { systemIdentifier, checkpoint, beganAt, newestTimeline, isPrimary, server, marker } = found;
    const { walEpoch } = fencing.current;
    if (marker === null) return;
    const { clusterId } = marker;
    // A fencing state that has no WAL epoch yet is not about any data, so it gets no data id.
    if (walEpoch !== EPOCH_ZERO) {
      const dataId = fencing.current.dataId ?? marker.dataId ?? randomUUID();
      fencing.keep({ ...fencing.current, dataId });
      if (marker.dataId !== dataId) markDataDirectory(paths.dataDirectory, clusterId, { dataId });
    }
    // A base backup has no sentinel, so it gets one at once. The record of the previous data, which expects a
    // sentinel, stays until a server has started on the backup.
    if (found.isBackup) this.#placeSentinel();
    // Two states are not recorded, because they are about to change. A base backup's first start goes back to
    // where the backup began, and a standby that may have been asked to promote turns into a primary.
    if (found.isBackup || !(isPrimary || remainsStandby())) return;
    // With `wal_level = minimal`, `pg_resetwal` may still be running: it writes the control file first, and
    // removes the sentinel later.
    if (isMinimal) return;
    const trace = { systemIdentifier, checkpoint, beganAt, newestTimeline, isPrimary };
    data.note({
      ...trace,
      clusterId,
      walEpoch,
      page: newest?.page ?? null,
      ...(tail && { tail }),
      ...(server !== undefined && { server }),
      ...(this.#placeSentinel() && { hasSentinel: true }),
    });
  }

  /** Returns null if there is no data, or if the data is not of the installed major version of PostgreSQL. */
  #controlFile(): ControlFile | null {
    const { paths, installation } = this.#options;
    if (majorOfData(paths.dataDirectory) !== installation.major) return null;
    const stat = statSync(join(paths.dataDirectory, "global", "pg_control"), { throwIfNoEntry: false });
    return stat === undefined ? null : { inode: stat.ino, writtenAtMs: stat.mtimeMs };
  }
}
