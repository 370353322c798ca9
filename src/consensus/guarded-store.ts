/**
 * Wraps the Raft log's store to measure how long its commits take, and to handle a full disk. A full disk
 * rolls a transaction back cleanly, so the transaction is tried once more in the disk space that the store
 * has reserved. Any other error is thrown, and the process must then exit.
 */
import type { LogIndex, Term } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Entry, EntryId } from "../raft/engine/message.ts";
import type { Applied, LogStore, StoreBatch, StoredRaft } from "../raft/ports.ts";
import { DiskFullError } from "../store/store-error.ts";
import { COMMIT_SLOW_MS } from "./leadership/decide-transfer.ts";
import { SlidingMax } from "./status/sliding-max.ts";

/**
 * The interval between checks of the free space, because another program may fill the disk or free space at
 * any time.
 */
const SPACE_CHECK_INTERVAL_MS = 10_000;

/**
 * The free space is checked early after this many bytes were written, because the Raft log grows into the
 * reserved space.
 */
const SPACE_CHECK_INTERVAL_BYTES = 256 * 1024;

/**
 * The approximate space that a log entry needs in addition to its data, including its reply and its event.
 */
const ENTRY_OVERHEAD_BYTES = 512;

/**
 * The number of entries that one transaction deletes on a full disk. Each entry may change a page, and all
 * changed pages must fit into the reserved space of SQLite's WAL.
 */
const FULL_DISK_COMPACTION_BATCH = 256;

export interface FullDiskTolerantStoreOptions {
  readonly store: LogStore;
  /**
   * Refills the disk space that the store reserves.
   * @returns whether the reserve is complete and the disk has further free space.
   */
  readonly refillDiskReserve: () => boolean;
  /** Makes the next write reuse the space that SQLite's WAL file already occupies. */
  readonly checkpointToReuseWal: () => void;
  readonly nowMs: () => number;
  readonly log: Log;
}

export class FullDiskTolerantStore implements LogStore {
  readonly commitDurations = new SlidingMax(COMMIT_SLOW_MS);
  readonly #options: FullDiskTolerantStoreOptions;
  #isFull = false;
  #mustCompact = false;
  #spaceCheckedAtMs = Number.NEGATIVE_INFINITY;
  #bytesSinceSpaceCheck = 0;

  constructor(options: FullDiskTolerantStoreOptions) {
    this.#options = options;
  }

  /** True if the disk is full, so that the store writes into its reserved space. */
  get isFull(): boolean {
    return this.#isFull;
  }

  load(): StoredRaft {
    return this.#options.store.load();
  }

  read(first: LogIndex, countMax: number, bytesMax: number): readonly Entry[] {
    return this.#options.store.read(first, countMax, bytesMax);
  }

  termAt(index: LogIndex): Term | null {
    return this.#options.store.termAt(index);
  }

  /**
   * @throws {DiskFullError} if the second attempt also finds the disk full. Any other disk error is thrown
   * unchanged.
   */
  commit(batch: StoreBatch): readonly Applied[] {
    const { nowMs, store } = this.#options;
    const startedAtMs = nowMs();
    const applied = this.#retryOnFullDisk(() => store.commit(batch));
    const finishedAtMs = nowMs();
    this.commitDurations.add(finishedAtMs - startedAtMs, finishedAtMs);
    for (const { data } of batch.entries)
      this.#bytesSinceSpaceCheck += ENTRY_OVERHEAD_BYTES + data.byteLength;
    if (batch.snapshot !== null) this.#bytesSinceSpaceCheck += SPACE_CHECK_INTERVAL_BYTES;
    return applied;
  }

  /** @throws the same errors as `commit`. */
  compact(upTo: LogIndex): EntryId {
    const { store } = this.#options;
    return this.#retryOnFullDisk(() => {
      const batchSize = FULL_DISK_COMPACTION_BATCH;
      if (this.#isFull)
        for (let batchEnd = store.load().floor.index + batchSize; batchEnd < upTo; batchEnd += batchSize)
          this.#retryOnFullDisk(() => store.compact(batchEnd as LogIndex));
      return store.compact(upTo);
    });
  }

  /**
   * Refills the reserved space, and calls `compact` once when the disk has become full. Must be called in
   * each iteration of the worker. Writes into the reserved space succeed, so a full disk must be detected
   * without waiting for a failed write.
   *
   * @returns whether `isFull` has changed.
   * @throws the same errors as `commit`.
   */
  checkFreeSpace(compact: () => void): boolean {
    const { refillDiskReserve: keepReserve, log, nowMs } = this.#options;
    const wasFull = this.#isFull;
    if (
      nowMs() - this.#spaceCheckedAtMs >= SPACE_CHECK_INTERVAL_MS ||
      this.#bytesSinceSpaceCheck >= SPACE_CHECK_INTERVAL_BYTES
    ) {
      this.#spaceCheckedAtMs = nowMs();
      this.#bytesSinceSpaceCheck = 0;
      if (!keepReserve()) {
        this.#becomeFull("the disk with guacamole's own files is full: free space on it");
      } else if (wasFull) {
        this.#isFull = false;
        log.info("disk.room", { message: "there is room on the disk again" });
      }
    }
    if (!this.#mustCompact) return this.#isFull !== wasFull;
    this.#mustCompact = false;
    compact();
    return true;
  }

  #becomeFull(message: string): void {
    if (this.#isFull) return;
    this.#isFull = true;
    this.#mustCompact = true;
    this.#spaceCheckedAtMs = this.#options.nowMs();
    this.#options.log.error("disk.full", { message });
  }

  #retryOnFullDisk<Result>(write: () => Result): Result {
    try {
      return write();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#becomeFull(error.message);
      this.#options.checkpointToReuseWal();
      return write();
    }
  }
}
