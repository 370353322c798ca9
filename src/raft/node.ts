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
  /** Each member needs its own seed. */
  readonly random: Random;
  readonly timing: Timing;
  readonly limits?: Partial<EngineLimits>;
  /**
   * The answers of the state machine, in order and on disk. The callback may call `propose` and similar methods, and
   * `receive`.
   */
  readonly onApplied: (applied: readonly Applied[]) => void;
  /** Reads that were confirmed, or have failed. A confirmed read waits until `index` is applied. */
  readonly onReads: (reads: readonly ReadState[]) => void;
  /**
   * Leader: this follower needs a snapshot. Call `reportSnapshot` when the transfer has ended, successfully or not.
   */
  readonly onSnapshotNeeded: (to: MemberId) => void;
  /** At the end of `process()`, if role, term, leader, an index, the configuration or readiness changed. */
  readonly onStatus: (status: NodeStatus) => void;
}

/**
 * Drives an engine: it writes the engine's decisions to disk, then sends messages, then reports. Only a leader's
 * appends and heartbeats are sent before its own disk has written.
 *
 * `tick`, `receive`, `propose` and the other methods only inform the engine. The owner calls `process()` once per
 * turn of its event loop, so that everything of that turn shares one transaction.
 *
 * An accepted proposal can still be lost with the leadership. Keep its `EntryId`, and compare it with what is
 * applied:
 *
 * - an `Applied` with the same index *and* term: it took effect, and this is the answer;
 * - an `Applied` with the same index and another term, or `status().appliedIndex` at or beyond the index without any
 *   `Applied` of that index and term (Raft's own entries have none): it is lost for good. `onApplied` comes before
 *   `onStatus`, so in `onStatus` every answer has been reported;
 * - neither yet, or a snapshot has covered the index (`status().floorIndex` is at or beyond it, without an answer):
 *   unknown.
 */
export class RaftNode {
  readonly #options: NodeOptions;
  readonly #engine: Engine;
  readonly #limits: EngineLimits;
  #reported: NodeStatus;
  #phase: "idle" | "processing" | "broken" = "idle";

  /** Reads the store. It sends and reports nothing before the first `process()`. */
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
    this.#reported = this.#engine.status();
  }

  /**
   * One tick, or as many as `ticks`. After a long pause, deliver messages that wait in the sockets first, then tick once.
   *
   * @param trueTicks the ticks that really passed: a leader's authority ends with them.
   */
  tick(trueTicks = 1, ticks = 1): void {
    this.#engine.tick(trueTicks, ticks);
  }

  /** Until a leader's next heartbeat is due. Null: this member does not lead. */
  get ticksUntilBeat(): number | null {
    return this.#engine.ticksUntilBeat;
  }

  receive(message: Message): void {
    this.#engine.step(message);
  }

  /**
   * A complete, verified snapshot has arrived. After the next `process()` its contents are on disk, or were not
   * needed. In both cases the caller may delete its copy.
   */
  receiveSnapshot(message: Extract<Message, { type: "snapshot" }>, content: unknown): void {
    this.#engine.stepSnapshot(message, content);
  }

  /** One command per item. All of them are accepted, or none. */
  propose(data: readonly Uint8Array[]): ProposeAnswer {
    return this.#engine.propose(data);
  }

  /**
   * Leader only: sets the voters and the learners. If more than one voter changes, the configuration is joint
   * meanwhile.
   */
  changeConfig(target: ConfigTarget): ConfigAnswer {
    return this.#engine.changeConfig(target);
  }

  /**
   * Leader only: which index must be applied for a read that begins now? `onReads` answers within an election
   * timeout.
   *
   * @param id of this attempt; never use it again.
   */
  readIndex(id: ReadId): ReadAnswer {
    return this.#engine.readIndex(id);
  }

  /** @param to null: the voter with the most complete log. */
  transferLeadership(to: MemberId | null): TransferAnswer {
    return this.#engine.transferLeadership(to);
  }

  /** The transfer of this follower's snapshot has ended, successfully or not. */
  reportSnapshot(id: MemberId): void {
    this.#engine.reportSnapshot(id);
  }

  /** The connection to this member broke. */
  reportUnreachable(id: MemberId): void {
    this.#engine.reportUnreachable(id);
  }

  /** This member's process has ended, by proof. If it led, an election begins without a timeout. */
  reportGone(id: MemberId): void {
    this.#engine.reportGone(id);
  }

  /**
   * Removes applied entries except the last `trailingEntries`. `process()` does this automatically now and then. Call
   * it only between two calls of `process()`.
   */
  compact(trailingEntries: number): void {
    assert(this.#phase === "idle", "the log is compacted between two turns");
    this.#compact(trailingEntries);
  }

  /**
   * Call it at the start of a member: an only voter need not wait for an election timeout. Otherwise it has no
   * effect.
   */
  campaign(): void {
    this.#engine.campaign();
  }

  status(): NodeStatus {
    return this.#engine.status();
  }

  /**
   * Writes, sends and reports until there is nothing left to do.
   *
   * @throws errors of the store. The node is broken then, and each later call fails: the process must end, because
   *   nobody knows what is on disk.
   */
  process(): void {
    assert(this.#phase !== "broken", "a member whose disk failed does not go on");
    // Called by a callback of this method: the outer call continues.
    if (this.#phase === "processing") return;
    this.#phase = "processing";
    try {
      for (let ready = this.#engine.ready(); ready !== null; ready = this.#engine.ready())
        this.#carryOut(ready);
      this.#compactIfLong();
      this.#reportStatus(this.#engine.status());
    } catch (error) {
      this.#phase = "broken";
      throw error;
    }
    this.#phase = "idle";
  }

  #carryOut({ urgent, snapshot, entries, hard, committed, mustSync, ...rest }: Ready): void {
    const { store, transport, onApplied, onReads, onSnapshotNeeded } = this.#options;
    // A commit index need not wait for the disk, but messages that other members wait for go first.
    const isNews = (message: Message): boolean =>
      committed.length > 0 && message.type === "append" && message.entries.length === 0;
    for (const message of urgent) if (!isNews(message)) transport.send(message);
    // Heartbeats change nothing on disk, so they must not wait for it.
    const needsDisk = snapshot !== null || entries.length > 0 || hard !== null || committed.length > 0;
    const applied = needsDisk ? store.commit({ snapshot, entries, hard, committed, mustSync }) : [];
    this.#engine.persisted();
    for (const message of rest.messages) transport.send(message);
    if (applied.length > 0) onApplied(applied);
    for (const message of urgent) if (isNews(message)) transport.send(message);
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
    if (isSameStatus(status, this.#reported)) return;
    this.#reported = status;
    this.#options.onStatus(status);
  }
}

/**
 * The log of a new group with one member: the configuration and the first command. Store it in one transaction with
 * the hard state `{term: 1, vote: null, commit: 0}` before you create the node, and then call `campaign()`.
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
    // The engine creates a new configuration object only when it reads one from an entry.
    a.config === b.config &&
    a.isConfigPending === b.isConfigPending &&
    a.isReady === b.isReady &&
    a.isTransferring === b.isTransferring
  );
}
