/**
 * Watches the member's store: how long commits take, and what happens on a full disk. A full disk undoes a transaction cleanly, so the
 * same one is tried once more in the store's reserve. Any other error is thrown, and the process must end.
 */
import type { LogIndex, Term } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Entry, EntryId } from "../raft/engine/message.ts";
import type { Applied, LogStore, StoreBatch, StoredRaft } from "../raft/ports.ts";
import { DiskFullError } from "../store/store-error.ts";
import { COMMIT_SLOW_MS } from "./leadership/hand-over.ts";
import { SlidingMax } from "./status/sliding-max.ts";

/** Somebody may fill the disk, or free space on it, at any time. */
const LOOK_EVERY_MS = 10_000;

/** The log grows into the reserve, so after this much the next look does not wait. */
const LOOK_EVERY_BYTES = 256 * 1024;

/** About what an entry takes besides its data, with its reply and its event. */
const ENTRY_BYTES = 512;

/** Each entry may change a page, and all pages of a transaction must fit into the reserve of the WAL. */
const COMPACTED_AT_ONCE_ON_FULL_DISK = 256;

export interface GuardOptions {
  readonly store: LogStore;
  /** Fills the store's reserve up. @returns whether it is there, and the disk has room besides. */
  readonly keepReserve: () => boolean;
  /** Lets the next write use the space that the store has already. */
  readonly reuseSpace: () => void;
  readonly nowMs: () => number;
  readonly log: Log;
}

export class GuardedStore implements LogStore {
  readonly commits = new SlidingMax(COMMIT_SLOW_MS);
  readonly #options: GuardOptions;
  #isFull = false;
  #mustCompact = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  #bytesSinceLook = 0;

  constructor(options: GuardOptions) {
    this.#options = options;
  }

  /** The disk is full, and the member lives on its store's reserve. */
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

  /** @throws {DiskFullError} if the second attempt meets a full disk, too; any other error of the disk. */
  commit(batch: StoreBatch): readonly Applied[] {
    const { nowMs, store } = this.#options;
    const beganMs = nowMs();
    const applied = this.#withRoom(() => store.commit(batch));
    const endedMs = nowMs();
    this.commits.add(endedMs - beganMs, endedMs);
    for (const { data } of batch.entries) this.#bytesSinceLook += ENTRY_BYTES + data.byteLength;
    if (batch.snapshot !== null) this.#bytesSinceLook += LOOK_EVERY_BYTES;
    return applied;
  }

  /** @throws like `commit`. */
  compact(upTo: LogIndex): EntryId {
    const { store } = this.#options;
    return this.#withRoom(() => {
      const step = COMPACTED_AT_ONCE_ON_FULL_DISK;
      if (this.#isFull)
        for (let at = store.load().floor.index + step; at < upTo; at += step)
          this.#withRoom(() => store.compact(at as LogIndex));
      return store.compact(upTo);
    });
  }

  /**
   * Call it after each turn. It keeps the reserve filled, and calls `compact` once when the disk has become full. Writes within the reserve
   * do not fail, so it does not wait for one that does.
   *
   * @returns whether `isFull` has changed.
   * @throws like `commit`.
   */
  keepRoom(compact: () => void): boolean {
    const { keepReserve, log, nowMs } = this.#options;
    const wasFull = this.#isFull;
    if (nowMs() - this.#lookedAtMs >= LOOK_EVERY_MS || this.#bytesSinceLook >= LOOK_EVERY_BYTES) {
      this.#lookedAtMs = nowMs();
      this.#bytesSinceLook = 0;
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
    this.#lookedAtMs = this.#options.nowMs();
    this.#options.log.error("disk.full", { message });
  }

  #withRoom<Result>(write: () => Result): Result {
    try {
      return write();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      this.#becomeFull(error.message);
      this.#options.reuseSpace();
      return write();
    }
  }
}
