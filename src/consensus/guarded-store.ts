/**
 * Watches the member's store: how long commits take, and what happens on a full disk. A full disk undoes a transaction cleanly, so the
 * same one is tried once more after the ballast file was deleted, and later in the space that the store holds. Any other error is
 * thrown, and the process must end.
 */
import type { LogIndex, Term } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Entry, EntryId } from "../raft/engine/message.ts";
import type { Applied, LogStore, StoreBatch, StoredRaft } from "../raft/ports.ts";
import { DiskFullError } from "../store/store-error.ts";
import { COMMIT_SLOW_MS } from "./leadership/hand-over.ts";
import { SlidingMax } from "./status/sliding-max.ts";

/** Somebody may free space on a full disk at any time. */
const LOOK_EVERY_MS = 10_000;

export interface GuardOptions {
  readonly store: LogStore;
  /** Deletes the ballast file. @returns whether there was one. */
  readonly freeBallast: () => boolean;
  /** Lets the next write use the space that the store has already. */
  readonly reuseSpace: () => void;
  /** Creates the ballast file again. @returns whether there was space for it. */
  readonly makeBallast: () => boolean;
  readonly nowMs: () => number;
  readonly log: Log;
}

export class GuardedStore implements LogStore {
  readonly commits = new SlidingMax(COMMIT_SLOW_MS);
  readonly #options: GuardOptions;
  #isFull = false;
  #mustCompact = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: GuardOptions) {
    this.#options = options;
  }

  /** The disk was full, and the ballast file is gone. The member lives on the space that its store holds. */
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
    return applied;
  }

  /** @throws like `commit`. */
  compact(upTo: LogIndex): EntryId {
    return this.#withRoom(() => this.#options.store.compact(upTo));
  }

  /** Call it after each turn. On a full disk it calls `compact` once, with the space of the ballast file. */
  makeRoom(compact: () => void): void {
    if (!this.#mustCompact) return;
    this.#mustCompact = false;
    compact();
  }

  /** Call it often: when there is space again, it creates the ballast file. @returns whether that has happened. */
  lookForRoom(): boolean {
    const nowMs = this.#options.nowMs();
    if (!this.#isFull || nowMs - this.#lookedAtMs < LOOK_EVERY_MS) return false;
    this.#lookedAtMs = nowMs;
    if (!this.#options.makeBallast()) return false;
    this.#isFull = false;
    this.#options.log.info("disk.room", { message: "there is room on the disk again" });
    return true;
  }

  #withRoom<Result>(write: () => Result): Result {
    try {
      return write();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      if (!this.#isFull) {
        this.#isFull = true;
        this.#mustCompact = true;
        const isFreed = this.#options.freeBallast();
        this.#options.log.error("disk.full", { message: error.message, isBallastFreed: isFreed });
      }
      this.#options.reuseSpace();
      return write();
    }
  }
}
