import { assert } from "../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Random } from "../base/random.ts";
import type { ConfigAnswer, ConfigTarget } from "./engine/config-change.ts";
import { Engine, type EngineStatus, type ProposeAnswer, type Ready } from "./engine/engine.ts";
import { DEFAULT_LIMITS, type EngineLimits } from "./engine/limits.ts";
import { encodeConfig } from "./engine/membership.ts";
import type { Entry, Message } from "./engine/message.ts";
import type { ReadId, ReadState } from "./engine/read-state.ts";
import type { ReadAnswer } from "./engine/reads.ts";
import type { Timing } from "./engine/state.ts";
import type { TransferAnswer } from "./engine/transfer.ts";
import type { Applied, LogStore, Transport } from "./ports.ts";

export type NodeStatus = EngineStatus;

export interface NodeOptions {
  readonly id: MemberId;
  readonly store: LogStore;
  readonly transport: Transport;
  /** The source of the random election timeouts. Each member needs a different seed. */
  readonly random: Random;
  readonly timing: Timing;
  readonly limits?: Partial<EngineLimits>;
  /**
   * Receives the state machine's replies, in log order, after their transaction is written. The callback may
   * call `receive`, `propose` and similar methods.
   */
  readonly onApplied: (applied: readonly Applied[]) => void;
  /**
   * Receives the reads that were confirmed or have failed. The caller must delay a confirmed read until the
   * read's `index` is applied.
   */
  readonly onReads: (reads: readonly ReadState[]) => void;
  /**
   * Is called on the leader when the follower `to` needs a snapshot. Call `reportSnapshotEnded` when the transfer
   * has finished or failed.
   */
  readonly onSnapshotNeeded: (to: MemberId) => void;
  /**
   * Is called at the end of `process()` if the role, term, leader, commit index, applied index,
   * configuration, readiness or `isTransferring` has changed.
   */
  readonly onStatus: (status: NodeStatus) => void;
}

/**
 * The driver of a Raft engine. It writes the engine's decisions to disk, then sends messages, and then calls
 * its callbacks. Only a leader's appends and heartbeats are sent before the leader's own write is complete.
 *
 * `tick`, `receive`, `propose` and the other methods only inform the engine. The owner calls `process()` once
 * per iteration of its event loop, so that all events of that iteration share one transaction.
 *
 * An accepted proposal can still be lost if the leader changes. To learn its outcome, keep its `EntryId` and
 * compare it with what is applied:
 *
 * - The proposal took effect if there is an `Applied` with the same index *and* term. That `Applied` has the
 *   reply.
 * - The proposal is lost for good if there is an `Applied` with the same index and another term. It is also
 *   lost if `status().appliedIndex` has reached the index without any `Applied` of that index and term, since
 *   Raft's own entries have no `Applied`. `onApplied` is called before `onStatus`, so in `onStatus` every
 *   reply has been reported.
 * - The outcome is unknown if neither has happened yet, or if a snapshot has covered the index
 *   (`status().floorIndex` has reached the index without a reply).
 */
export class RaftNode {
  readonly #options: NodeOptions;
  readonly #engine: Engine;
  readonly #limits: EngineLimits;
  #reportedStatus: NodeStatus;
  #phase: "idle" | "processing" | "broken" = "idle";

  /**
   * Loads Raft's state from the store. Nothing is sent, and no callback is called, before the first
   * `process()`.
   */
  constructor(options: NodeOptions) {
    this.#options = options;
    const { id, store, timing, random } = options;
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.#engine = new Engine({
      id,
      stored: store.load(),
      reader: store,
      timing,
      random,
      limits: this.#limits,
    });
    this.#reportedStatus = this.#engine.status();
  }

  /**
   * Advances Raft's time by `ticks`. After a long pause of the process, first deliver the messages that are
   * waiting in the sockets, and then tick once.
   *
   * @param trueTicks the ticks that really passed. A leader's quorum check counts all of them, so a leader
   * steps down after a long pause.
   */
  tick(trueTicks = 1, ticks = 1): void {
    this.#engine.tick(trueTicks, ticks);
  }

  /** The ticks until the leader's next heartbeat is due. Null if this member is not the leader. */
  get ticksUntilHeartbeat(): number | null {
    return this.#engine.ticksUntilHeartbeat;
  }

  receive(message: Message): void {
    this.#engine.step(message);
  }

  /**
   * Handles a snapshot that has arrived completely and is verified. After the next `process()` the snapshot's
   * contents are on disk, or were not needed. In both cases the caller may delete its copy.
   */
  receiveSnapshot(message: Extract<Message, { type: "snapshot" }>, content: unknown): void {
    this.#engine.stepSnapshot(message, content);
  }

  /** Proposes one command for each item of `data`. Either all commands are accepted, or none. */
  propose(data: readonly Uint8Array[]): ProposeAnswer {
    return this.#engine.propose(data);
  }

  /**
   * Sets the voters and the learners. Only the leader can do so. If more than one voter changes, the group
   * passes through a joint configuration.
   */
  changeConfig(target: ConfigTarget): ConfigAnswer {
    return this.#engine.changeConfig(target);
  }

  /**
   * Asks which index must be applied before a linearizable read that starts now may be answered. Only the
   * leader can do so. `onReads` delivers the result when a quorum has confirmed the leadership or the leader
   * has stepped down, normally within an election timeout.
   *
   * @param id the id of this attempt, which must never be used again.
   */
  readIndex(id: ReadId): ReadAnswer {
    return this.#engine.readIndex(id);
  }

  /**
   * Starts to transfer the leadership.
   * @param to the target, or null for the responsive voter with the most complete log.
   */
  transferLeadership(to: MemberId | null): TransferAnswer {
    return this.#engine.transferLeadership(to);
  }

  /** Reports that the transfer of a snapshot to the follower `id` has finished or failed. */
  reportSnapshotEnded(id: MemberId): void {
    this.#engine.reportSnapshotEnded(id);
  }

  /** Reports that the connection to the member `id` broke. */
  reportUnreachable(id: MemberId): void {
    this.#engine.reportUnreachable(id);
  }

  /**
   * Reports proof that the process of the member `id` has exited. If that member was the leader, an election
   * starts without waiting for the election timeout.
   */
  reportProcessExited(id: MemberId): void {
    this.#engine.reportProcessExited(id);
  }

  /**
   * Removes the applied entries from the log, except the last `trailingEntries`. `process()` also compacts
   * automatically when the log has grown. Do not call this method while `process()` is running.
   */
  compact(trailingEntries: number): void {
    assert(this.#phase === "idle", "the log is compacted between two turns");
    this.#compact(trailingEntries);
  }

  /**
   * Lets the only voter of a group elect itself without waiting for an election timeout. Call it when the
   * member starts. It has no effect in a group with other voters.
   */
  campaign(): void {
    this.#engine.campaign();
  }

  status(): NodeStatus {
    return this.#engine.status();
  }

  /**
   * Writes to disk, sends messages and calls the callbacks until the engine has no more work.
   *
   * @throws any error of the store. After an error each later call fails too, and the process must exit,
   * because nobody knows what is on disk.
   */
  process(): void {
    assert(this.#phase !== "broken", "a member whose disk failed does not go on");
    // A callback has called this method again. The outer call is still running, and does the work.
    if (this.#phase === "processing") return;
    this.#phase = "processing";
    try {
      for (let ready = this.#engine.ready(); ready !== null; ready = this.#engine.ready())
        this.#processReady(ready);
      this.#compactIfLong();
      this.#reportStatus(this.#engine.status());
    } catch (error) {
      this.#phase = "broken";
      throw error;
    }
    this.#phase = "idle";
  }

  #processReady({ urgent, snapshot, entries, hard, committed, mustSync, ...rest }: Ready): void {
    const { store, transport, onApplied, onReads, onSnapshotNeeded } = this.#options;
    // While this batch applies entries, an empty append only announces the new commit index. Such an append
    // need not wait for the disk, but it is sent after the messages and replies that other members are
    // waiting for.
    const isCommitAnnouncement = (message: Message): boolean =>
      committed.length > 0 && message.type === "append" && message.entries.length === 0;
    for (const message of urgent) if (!isCommitAnnouncement(message)) transport.send(message);
    // A batch with only heartbeats changes nothing on disk, so it must not wait for a transaction.
    const needsDisk = snapshot !== null || entries.length > 0 || hard !== null || committed.length > 0;
    const applied = needsDisk ? store.commit({ snapshot, entries, hard, committed, mustSync }) : [];
    this.#engine.persisted();
    for (const message of rest.messages) transport.send(message);
    if (applied.length > 0) onApplied(applied);
    for (const message of urgent) if (isCommitAnnouncement(message)) transport.send(message);
    if (rest.reads.length > 0) onReads(rest.reads);
    for (const id of rest.snapshotsWanted) onSnapshotNeeded(id);
  }

  #compactIfLong(): void {
    const { trailingEntries, compactEveryEntries } = this.#limits;
    const { appliedIndex, floorIndex } = this.#engine;
    if (appliedIndex - floorIndex >= trailingEntries + compactEveryEntries) this.#compact(trailingEntries);
  }

  #compact(trailingEntries: number): void {
    const { appliedIndex, floorIndex } = this.#engine;
    const upTo = appliedIndex - trailingEntries;
    if (upTo <= floorIndex) return;
    this.#engine.compactedTo(this.#options.store.compact(upTo as LogIndex));
  }

  #reportStatus(status: NodeStatus): void {
    if (isSameStatus(status, this.#reportedStatus)) return;
    this.#reportedStatus = status;
    this.#options.onStatus(status);
  }
}

/**
 * Returns the first two log entries of a new group with one member: the configuration and the first command.
 * Store them in one transaction with the hard state `{term: 1, vote: null, commit: 0}` before you create the
 * `RaftNode`, and then call `campaign()`.
 */
export function bootstrapEntries(id: MemberId, command: Uint8Array): readonly Entry[] {
  const term = 1 as Term;
  return [
    {
      index: 1 as LogIndex,
      term,
      kind: "config",
      data: encodeConfig({ voters: [id], outgoing: [], learners: [], learnersNext: [] }),
    },
    { index: 2 as LogIndex, term, kind: "command", data: command },
  ];
}

function isSameStatus(a: NodeStatus, b: NodeStatus): boolean {
  return (
    a.role === b.role &&
    a.term === b.term &&
    a.leaderId === b.leaderId &&
    a.commitIndex === b.commitIndex &&
    a.appliedIndex === b.appliedIndex &&
    // Comparing by identity is enough, because the engine creates a new configuration object only when it
    // reads one from an entry.
    a.config === b.config &&
    a.isConfigPending === b.isConfigPending &&
    a.isReady === b.isReady &&
    a.isTransferring === b.isTransferring
  );
}
