/**
 * Linearizable reads: asks the leader for the index that was committed when the read began, and waits until that is applied here. Each
 * attempt has its own number, so a late answer to an earlier one confirms nothing. Reads that arrive during a question share the next
 * one.
 */

import type { LogIndex, MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import type { BarrierResult } from "../cluster/consensus.ts";
import type { ReadId, ReadState } from "../raft/engine/read-state.ts";

export interface ReadPorts {
  /** Null: this member leads. `undefined`: no leader is known. */
  leader(): MemberId | null | undefined;
  /** Asks this member's own Raft, which answers by `confirmed`. @returns the reason if it refuses, or null. */
  readHere(id: ReadId): string | null;
  /** Asks the leader for the index. Rejects if there is no answer. */
  readThere(leader: MemberId, deadlineMs: number): Promise<LogIndex>;
  appliedIndex(): LogIndex;
}

/** More waiting reads are refused. */
export const READS_MAX = 4096;
const RETRY_MS = 50;
/** If a leader does not answer in this time, it is asked again. */
const ASK_MS = 1000;

interface Read {
  readonly done: (result: BarrierResult) => void;
  readonly deadline: ReturnType<typeof setTimeout>;
  /** Null until the leader has answered. */
  index: LogIndex | null;
  reason: string;
}

export class Reads {
  readonly #ports: ReadPorts;
  readonly #countMax: number;
  readonly #open = new Set<Read>();
  /** Reads without a question yet. */
  #waiting = new Set<Read>();
  #asking: { readonly reads: ReadonlySet<Read>; readonly leader: MemberId | null } | null = null;
  /** Questions to this member's own Raft. */
  readonly #here = new Map<ReadId, (index: LogIndex | null) => void>();
  #nextId = 1;
  #retry: ReturnType<typeof setTimeout> | null = null;

  constructor(ports: ReadPorts, countMax = READS_MAX) {
    this.#ports = ports;
    this.#countMax = countMax;
  }

  /** Calls `done` once, within `deadlineMs`. */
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

  /** For another member, if this one leads. Rejects if it cannot tell. */
  async indexForOther(): Promise<LogIndex> {
    const index = await this.#readHere();
    if (index === null) throw new Error("the Raft leader changed: try again");
    return index;
  }

  /** This member's own Raft has answered. */
  confirmed(reads: readonly ReadState[]): void {
    for (const { id, index } of reads) {
      const resolve = this.#here.get(id);
      this.#here.delete(id);
      resolve?.(index);
    }
  }

  /** This member's Raft was replaced, and the new one does not know the questions. */
  forgetQuestions(): void {
    this.confirmed([...this.#here.keys()].map((id) => ({ id, index: null })));
  }

  /** Entries were applied, or the leader has changed. */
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
