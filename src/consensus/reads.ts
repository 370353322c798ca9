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
   * Requests a read index from this member's own Raft engine, which answers through `confirmed`.
   * @returns why Raft refuses the request, or null if it accepts it.
   */
  readHere(id: ReadId): string | null;
  /** Requests a read index from the leader over the network. Rejects if the leader does not answer. */
  readThere(leader: MemberId, deadlineMs: number): Promise<LogIndex>;
  appliedIndex(): LogIndex;
}

/** The largest number of pending reads. Further reads are refused. */
export const READS_MAX = 4096;
const RETRY_MS = 50;
/** If the leader does not answer within this time, the request is sent again. */
const ASK_MS = 1000;

interface Read {
  readonly done: (result: BarrierResult) => void;
  readonly deadline: ReturnType<typeof setTimeout>;
  /** The log index that must be applied before the read completes. Null until the leader has answered. */
  index: LogIndex | null;
  /** Why the read has not completed yet. */
  reason: string;
}

export class Reads {
  readonly #ports: ReadPorts;
  readonly #countMax: number;
  readonly #open = new Set<Read>();
  /** The reads for which no read index has been requested yet. */
  #waiting = new Set<Read>();
  #asking: { readonly reads: ReadonlySet<Read>; readonly leader: MemberId | null } | null = null;
  /** The callbacks of the pending requests to this member's own Raft engine. */
  readonly #here = new Map<ReadId, (index: LogIndex | null) => void>();
  #nextId = 1;
  #retry: ReturnType<typeof setTimeout> | null = null;

  constructor(ports: ReadPorts, countMax = READS_MAX) {
    this.#ports = ports;
    this.#countMax = countMax;
  }

  /** Starts a read, and calls `done` exactly once, within `deadlineMs`. */
  add(deadlineMs: number, done: (result: BarrierResult) => void): void {
    if (this.#open.size >= this.#countMax) {
      done({ kind: "unknown", reason: `overloaded: ${this.#open.size} reads are waiting on this member` });
      return;
    }
    const read: Read = {
      done,
      deadline: setTimeout(() => this.#finish(read, { kind: "unknown", reason: read.reason }), deadlineMs),
      index: null,
      reason: "no Raft leader is known",
    };
    this.#open.add(read);
    this.#waiting.add(read);
    this.#ask();
  }

  /**
   * Returns a read index for another member's read. Rejects if this member cannot confirm that it is the
   * leader.
   */
  async indexForOther(): Promise<LogIndex> {
    const index = await this.#readHere();
    if (index === null) throw new Error("the Raft leader changed: try again");
    return index;
  }

  /** Handles the read indexes with which this member's own Raft engine has answered. */
  confirmed(reads: readonly ReadState[]): void {
    for (const { id, index } of reads) {
      const resolve = this.#here.get(id);
      this.#here.delete(id);
      resolve?.(index);
    }
  }

  /**
   * Fails the pending requests to this member's own Raft engine, because the engine was replaced or is
   * stopping, and will never answer them.
   */
  forgetQuestions(): void {
    this.confirmed([...this.#here.keys()].map((id) => ({ id, index: null })));
  }

  /** Must be called when entries were applied or the leader has changed. */
  raftChanged(): void {
    const appliedIndex = this.#ports.appliedIndex();
    for (const read of this.#open) {
      if (read.index !== null && read.index <= appliedIndex)
        this.#finish(read, { kind: "reached", index: appliedIndex });
    }
    const leader = this.#ports.leader();
    if (this.#asking !== null && leader !== undefined && leader !== this.#asking.leader)
      this.#askAgain(this.#asking.reads, "the Raft leader changed");
    this.#ask();
  }

  close(): void {
    if (this.#retry !== null) clearTimeout(this.#retry);
    for (const read of this.#open)
      this.#finish(read, { kind: "unknown", reason: "this member is shutting down" });
    this.forgetQuestions();
  }

  #ask(): void {
    if (this.#asking !== null || this.#waiting.size === 0) return;
    if (this.#retry !== null) clearTimeout(this.#retry);
    this.#retry = null;
    const leader = this.#ports.leader();
    if (leader === undefined) {
      this.#later();
      return;
    }
    const reads = this.#waiting;
    this.#waiting = new Set();
    const asking = { reads, leader };
    this.#asking = asking;
    const question = leader === null ? this.#readHere() : this.#ports.readThere(leader, ASK_MS);
    question.then(
      (index) => {
        if (this.#asking !== asking) return;
        if (index === null) this.#askAgain(reads, "the Raft leadership was lost");
        else this.#known(reads, index);
      },
      (error: unknown) => {
        if (this.#asking !== asking) return;
        this.#askAgain(reads, messageOf(error));
      },
    );
  }

  #known(reads: ReadonlySet<Read>, index: LogIndex): void {
    this.#asking = null;
    for (const read of reads) {
      read.index = index;
      read.reason = "earlier changes are not applied here yet";
    }
    this.raftChanged();
  }

  #askAgain(reads: ReadonlySet<Read>, reason: string): void {
    this.#asking = null;
    for (const read of reads) {
      if (!this.#open.has(read)) continue;
      read.reason = reason;
      this.#waiting.add(read);
    }
    this.#later();
  }

  #later(): void {
    if (this.#waiting.size === 0) return;
    this.#retry ??= setTimeout(() => {
      this.#retry = null;
      this.#ask();
    }, RETRY_MS);
  }

  #readHere(): Promise<LogIndex | null> {
    const id = this.#nextId;
    this.#nextId += 1;
    return new Promise((resolve, reject) => {
      this.#here.set(id, resolve);
      const refusal = this.#ports.readHere(id);
      if (refusal === null) return;
      this.#here.delete(id);
      reject(new Error(refusal));
    });
  }

  #finish(read: Read, result: BarrierResult): void {
    if (!this.#open.delete(read)) return;
    this.#waiting.delete(read);
    clearTimeout(read.deadline);
    read.done(result);
  }
}
