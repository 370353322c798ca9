/**
 * Implements linearizable reads with Raft's ReadIndex: asks the leader for its commit index after the read
 * has started, and waits until this member has applied that index.
 *
 * Each request to the leader is tracked separately, so a late answer to an earlier request confirms nothing.
 * Reads that arrive while a request is in flight share the next request.
 */

import type { LogIndex, MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import type { BarrierResult } from "../cluster/consensus.ts";
import type { ReadId, ReadState } from "../raft/engine/read-state.ts";

export interface ReadPorts {
  /** Returns the leader's id, null if this member is the leader, or `undefined` if no leader is known. */
  leader(): MemberId | null | undefined;
  /**
   * Requests a read index from this member's own Raft engine, which answers through `onLocalReadIndexes`.
   * @returns why Raft refuses the request, or null if it accepts it.
   */
  requestLocalIndex(id: ReadId): string | null;
  /** Requests a read index from the leader over the network. Rejects if the leader does not answer. */
  requestLeaderIndex(leader: MemberId, deadlineMs: number): Promise<LogIndex>;
  appliedIndex(): LogIndex;
}

/** The largest number of pending reads. Further reads are refused. */
export const READS_MAX = 4096;
const RETRY_DELAY_MS = 50;
/** If the leader does not answer within this time, the request is sent again. */
const LEADER_ANSWER_TIMEOUT_MS = 1000;

interface PendingRead {
  readonly done: (result: BarrierResult) => void;
  readonly deadlineTimer: ReturnType<typeof setTimeout>;
  /** The log index that must be applied before the read completes. Null until the leader has answered. */
  index: LogIndex | null;
  /** Why the read has not completed yet. */
  reason: string;
}

export class Reads {
  readonly #ports: ReadPorts;
  readonly #countMax: number;
  readonly #pendingReads = new Set<PendingRead>();
  /** The reads for which no read index has been requested yet. */
  #unrequestedReads = new Set<PendingRead>();
  #requestInFlight: { readonly reads: ReadonlySet<PendingRead>; readonly leader: MemberId | null } | null =
    null;
  /** The callbacks of the pending requests to this member's own Raft engine. */
  readonly #localRequests = new Map<ReadId, (index: LogIndex | null) => void>();
  #nextId = 1;
  #retryTimer: ReturnType<typeof setTimeout> | null = null;

  constructor(ports: ReadPorts, countMax = READS_MAX) {
    this.#ports = ports;
    this.#countMax = countMax;
  }

  /** Starts a read, and calls `done` exactly once, within `deadlineMs`. */
  add(deadlineMs: number, done: (result: BarrierResult) => void): void {
    if (this.#pendingReads.size >= this.#countMax) {
      done({
        kind: "unknown",
        reason: `overloaded: ${this.#pendingReads.size} reads are waiting on this member`,
      });
      return;
    }
    const read: PendingRead = {
      done,
      deadlineTimer: setTimeout(
        () => this.#finish(read, { kind: "unknown", reason: read.reason }),
        deadlineMs,
      ),
      index: null,
      reason: "no Raft leader is known",
    };
    this.#pendingReads.add(read);
    this.#unrequestedReads.add(read);
    this.#requestReadIndex();
  }

  /**
   * Returns a read index for another member's read. Rejects if this member cannot confirm that it is the
   * leader.
   */
  async indexForOther(): Promise<LogIndex> {
    const index = await this.#requestLocalIndex();
    if (index === null) throw new Error("the Raft leader changed: try again");
    return index;
  }

  /** Handles the read indexes with which this member's own Raft engine has answered. */
  onLocalReadIndexes(reads: readonly ReadState[]): void {
    for (const { id, index } of reads) {
      const resolve = this.#localRequests.get(id);
      this.#localRequests.delete(id);
      resolve?.(index);
    }
  }

  /**
   * Fails the pending requests to this member's own Raft engine, because the engine was replaced or is
   * stopping, and will never answer them.
   */
  failLocalRequests(): void {
    this.onLocalReadIndexes([...this.#localRequests.keys()].map((id) => ({ id, index: null })));
  }

  /** Must be called when entries were applied or the leader has changed. */
  onRaftStatusChanged(): void {
    const appliedIndex = this.#ports.appliedIndex();
    for (const read of this.#pendingReads) {
      if (read.index !== null && read.index <= appliedIndex)
        this.#finish(read, { kind: "reached", index: appliedIndex });
    }
    const leader = this.#ports.leader();
    if (this.#requestInFlight !== null && leader !== undefined && leader !== this.#requestInFlight.leader)
      this.#requeue(this.#requestInFlight.reads, "the Raft leader changed");
    this.#requestReadIndex();
  }

  close(): void {
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    for (const read of this.#pendingReads)
      this.#finish(read, { kind: "unknown", reason: "this member is shutting down" });
    this.failLocalRequests();
  }

  #requestReadIndex(): void {
    if (this.#requestInFlight !== null || this.#unrequestedReads.size === 0) return;
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer);
    this.#retryTimer = null;
    const leader = this.#ports.leader();
    if (leader === undefined) {
      this.#scheduleRetry();
      return;
    }
    const reads = this.#unrequestedReads;
    this.#unrequestedReads = new Set();
    const request = { reads, leader };
    this.#requestInFlight = request;
    const indexPromise =
      leader === null
        ? this.#requestLocalIndex()
        : this.#ports.requestLeaderIndex(leader, LEADER_ANSWER_TIMEOUT_MS);
    indexPromise.then(
      (index) => {
        if (this.#requestInFlight !== request) return;
        if (index === null) this.#requeue(reads, "the Raft leadership was lost");
        else this.#onReadIndex(reads, index);
      },
      (error: unknown) => {
        if (this.#requestInFlight !== request) return;
        this.#requeue(reads, messageOf(error));
      },
    );
  }

  #onReadIndex(reads: ReadonlySet<PendingRead>, index: LogIndex): void {
    this.#requestInFlight = null;
    for (const read of reads) {
      read.index = index;
      read.reason = "earlier changes are not applied here yet";
    }
    this.onRaftStatusChanged();
  }

  #requeue(reads: ReadonlySet<PendingRead>, reason: string): void {
    this.#requestInFlight = null;
    for (const read of reads) {
      if (!this.#pendingReads.has(read)) continue;
      read.reason = reason;
      this.#unrequestedReads.add(read);
    }
    this.#scheduleRetry();
  }

  #scheduleRetry(): void {
    if (this.#unrequestedReads.size === 0) return;
    this.#retryTimer ??= setTimeout(() => {
      this.#retryTimer = null;
      this.#requestReadIndex();
    }, RETRY_DELAY_MS);
  }

  #requestLocalIndex(): Promise<LogIndex | null> {
    const id = this.#nextId;
    this.#nextId += 1;
    return new Promise((resolve, reject) => {
      this.#localRequests.set(id, resolve);
      const refusal = this.#ports.requestLocalIndex(id);
      if (refusal === null) return;
      this.#localRequests.delete(id);
      reject(new Error(refusal));
    });
  }

  #finish(read: PendingRead, result: BarrierResult): void {
    if (!this.#pendingReads.delete(read)) return;
    this.#unrequestedReads.delete(read);
    clearTimeout(read.deadlineTimer);
    read.done(result);
  }
}
