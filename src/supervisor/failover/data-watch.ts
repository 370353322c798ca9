/**
 * Notes what the member's data is, and notices when other data is in its place, such as a restored backup. The verdict is computed anew
 * before each start and writes nothing, so a copy that is under way, or a volume that comes late, leaves no trace.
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
  /** The data is being replaced or repaired. */
  readonly isChanging: () => boolean;
  /** Somebody else's server works on it. */
  readonly hasStranger: () => boolean;
  readonly isRunning: () => boolean;
  /** A server runs that nobody told to promote. One that was told can end as a primary, even after its postmaster was killed. */
  readonly remainsStandby: () => boolean;
  /** Its settings let it receive WAL. */
  readonly isFollowing: () => boolean;
  /** No other member has data. Then a reset of the WAL overwrites nobody's commits, and is the operator's own decision. */
  readonly isAlone: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** How often the volume of a running server is seen, its data is noted if it has changed, and other data is tested again. */
const EVERY_MS = 5_000;
/** The Raft log notes nothing of data without an id. */
const WITHOUT_ID_EVERY_MS = 500;

/** A control file, as it was when its data was looked at. */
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
  /** The running server was seen with the sentinel. `pg_resetwal` cannot run before that server ends, whatever files are deleted. */
  #isServerCleared = false;
  #readAtMs = Number.NEGATIVE_INFINITY;
  /** The last note of the running server, all of which is on disk, and the signs from before it was read. */
  #last: { readonly read: ReadTrace; readonly tail: WalTail | undefined; readonly signs: string } | null =
    null;

  constructor(options: DataWatchOptions) {
    this.#options = options;
    this.presence = new PresenceBook(options.paths.presenceFile, Math.floor(options.clock.wallMs()));
  }

  /** Call it at each look. It never rejects: a look tells what is known. */
  async look(): Promise<void> {
    try {
      await this.#look();
    } catch (error) {
      this.#options.log.warn("supervisor.data.not-watched", { why: messageOf(error) });
    }
  }

  /** In place of `look`, when a server has ended. */
  lookAfterEnd(): Promise<void> {
    if (this.#isServerCleared && this.#options.data.other === null) this.#placeSentinel();
    this.#isServerCleared = false;
    return this.look();
  }

  /** In place of `look`, while the same server runs on a directory that is known to be unchanged. */
  glance(): void {
    if (this.#options.clock.nowMs() - this.#readAtMs >= EVERY_MS) this.#noteInTurn();
  }

  /** Call it before the data is started or adopted: files may have changed beside an unchanged control file. */
  async lookAnew(): Promise<void> {
    await this.look();
    this.#checked = { ...this.#checked, writtenAtMs: 0 };
    await this.#look();
  }

  /** It waits for the disk only if the data may be another. */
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

  /** Somebody may have reset the WAL and started a server by hand since the last look. */
  #hasLostSentinel(): boolean {
    const { data, paths } = this.#options;
    if (data.other !== null || data.noted?.hasSentinel !== true) return false;
    this.#isServerCleared ||= hasResetSentinel(paths.dataDirectory);
    return !this.#isServerCleared;
  }

  /** @returns whether the data has the sentinel. A full disk must not keep the rest from being noted. */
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
    // A note of the running server may still be written meanwhile, with a page that was not looked for.
    const before = data.noted;
    const read = await this.#read(file, before);
    if (read === null) return;
    const { found } = read;
    const { walEpoch, dataId } = fencing.current;
    // Of this very system, in the epoch whose WAL the member has. Otherwise the note says nothing of the data.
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
    // A damaged directory that was copied looks like this.
    // The tail stays: a newer one may not be on the disk yet.
    if (other === null && data.needsClone === null) this.#note(read, noted?.tail);
  }

  /** Null: it cannot be read, or other data has been put there for a reason meanwhile. */
  async #read({ inode }: ControlFile, noted: NotedData | null): Promise<ReadTrace | null> {
    const { paths, installation, isChanging, data } = this.#options;
    const read = await readDataTrace(installation.binDirectory, paths.dataDirectory, noted);
    return isChanging() || data.isDistrusted || this.#controlFile()?.inode !== inode ? null : read;
  }

  /** Beside everything else: a disk that hangs holds up nobody. */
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
    // What is noted must survive a power failure, or the data would seem to be another.
    if (!Bun.deepEquals(read.found, last?.read.found))
      await syncPath(join(paths.dataDirectory, "global", "pg_control"));
    const tail = read === last?.read ? last.tail : await this.#syncWal(read);
    const isSame = this.#controlFile()?.inode === this.#checked.inode && !isChanging();
    if (!isSame || walEpoch !== fencing.current.walEpoch) return;
    this.#note(read, tail);
    // Also on an idle volume: the next commit may be the host's last, and no note of the Raft log comes after it.
    // Unknown data follows nobody. So its gap stays the newest one, however often the host restarts.
    if (read.found.isPrimary || isFollowing()) await this.presence.see(Math.floor(clock.wallMs()));
    this.#last = { read, tail, signs };
  }

  /** @returns what comes after the newest page. Both are on the disk then. */
  async #syncWal({ newest, form }: ReadTrace): Promise<WalTail | undefined> {
    if (newest === null) return undefined;
    const after = await walTailAfter(newest, form);
    for (const file of new Set([newest.file, after?.file ?? newest.file])) await syncPath(file);
    return after?.tail;
  }

  /** All that a note and the presence depend on. It reads no WAL. */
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
    // A fencing state without a record of WAL is about no data yet.
    if (walEpoch !== EPOCH_ZERO) {
      const dataId = fencing.current.dataId ?? marker.dataId ?? randomUUID();
      fencing.keep({ ...fencing.current, dataId });
      if (marker.dataId !== dataId) markDataDirectory(paths.dataDirectory, clusterId, { dataId });
    }
    // A base backup has no sentinel, and the note of the data before it stays until the backup has started.
    if (found.isBackup) this.#placeSentinel();
    // With its first start a server goes back to where the backup began, and with its promotion it becomes another.
    if (found.isBackup || !(isPrimary || remainsStandby())) return;
    // `pg_resetwal` may still be at work: it writes the control file first, and removes the sentinel later.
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

  /** Null: there is no data, or none that these programs can read. */
  #controlFile(): ControlFile | null {
    const { paths, installation } = this.#options;
    if (majorOfData(paths.dataDirectory) !== installation.major) return null;
    const stat = statSync(join(paths.dataDirectory, "global", "pg_control"), { throwIfNoEntry: false });
    return stat === undefined ? null : { inode: stat.ino, writtenAtMs: stat.mtimeMs };
  }
}
