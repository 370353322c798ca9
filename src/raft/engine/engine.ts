import { assert, unreachable } from "../../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import type { StagedSnapshot, StoredRaft } from "../ports.ts";
import { type ConfigAnswer, type ConfigTarget, changeConfig, leaveJointConfig } from "./config-change.ts";
import {
  cancelIdleTimeoutExtension,
  handleLeaderExit,
  handleVoteRequest,
  handleVoteResponse,
  isLeaderSticky,
  recordVote,
  startPreVote,
  startVote,
  tickElection,
} from "./election.ts";
import { heartbeatIntervalTicks, isActive, isCaughtUp } from "./followers.ts";
import { DEFAULT_LIMITS, type EngineLimits } from "./limits.ts";
import { type LogReader, RaftLog } from "./log.ts";
import { EMPTY_CONFIG, Membership } from "./membership.ts";
import type { ClusterConfig, Entry, EntryId, HardState, Message } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { ReadId, ReadState } from "./read-state.ts";
import { type ReadAnswer, startRead } from "./reads.ts";
import {
  advanceCommit,
  endSnapshot,
  handleAppend,
  handleAppendResponse,
  handleHeartbeat,
  handleHeartbeatResponse,
  replicate,
  sendHeartbeatsForReads,
  tickLeader,
} from "./replication.ts";
import { handleSnapshot } from "./restore.ts";
import { becomeFollower } from "./roles.ts";
import { EngineState, type Timing } from "./state.ts";
import { startTransfer, stepDownIfRemoved, type TransferAnswer } from "./transfer.ts";

export interface EngineOptions {
  readonly id: MemberId;
  readonly stored: StoredRaft;
  readonly reader: LogReader;
  readonly timing: Timing;
  /**
   * The source of the random election timeouts. Each member needs a different seed, because members with
   * equal timeouts would campaign at the same time for ever.
   */
  readonly random: Random;
  readonly limits?: Partial<EngineLimits>;
}

/**
 * One batch of work for the engine's driver. The driver must do the work in this order:
 * 1. Send `urgent`.
 * 2. Write `snapshot`, `entries` and `hard` to disk.
 * 3. Apply `committed`, in the same transaction or later.
 * 4. Call `Engine.persisted()`.
 * 5. Send `messages`, which may depend on the write.
 *
 * `reads` and `snapshotsWanted` only inform the driver.
 */
export interface Ready {
  /**
   * A leader's appends and heartbeats. They may be sent while the leader's own disk is still writing (thesis
   * §10.2.1).
   */
  readonly urgent: readonly Message[];
  /**
   * A received snapshot, which replaces the state machine and the log before `entries` are written. Null if
   * there is none.
   */
  readonly snapshot: StagedSnapshot | null;
  readonly entries: readonly Entry[];
  /** The term, vote and commit index to store. Null if they have not changed. */
  readonly hard: HardState | null;
  readonly committed: readonly Entry[];
  /**
   * Whether the write must be synced. If false, a power failure may undo the write, because no message
   * depends on it.
   */
  readonly mustSync: boolean;
  readonly messages: readonly Message[];
  readonly reads: readonly ReadState[];
  /**
   * The followers that need a snapshot. The driver must call `reportSnapshotEnded` when each transfer has finished
   * or failed.
   */
  readonly snapshotsWanted: readonly MemberId[];
}

export type ProposeAnswer =
  | { readonly ok: true; readonly ids: readonly EntryId[] }
  | {
      readonly ok: false;
      /**
       * `overloaded` means that too many bytes of entries are waiting to be committed. No part of a refused
       * proposal was accepted.
       */
      readonly reason: "not-leader" | "transferring" | "overloaded";
      readonly leaderId: MemberId | null;
    };

export interface FollowerStatus {
  readonly id: MemberId;
  /** The highest index up to which the follower is known to have the leader's log on disk. */
  readonly matchIndex: LogIndex;
  /**
   * True if the follower has responded within the minimum election timeout plus `Timing.slackTicks`. A new
   * follower is active at first.
   */
  readonly isActive: boolean;
  readonly state: Progress["state"];
  /**
   * True if the follower is so close to the end of the leader's log that it would not slow the group down as
   * a voter.
   */
  readonly isCaughtUp: boolean;
}

export interface EngineStatus {
  readonly role: "follower" | "pre-candidate" | "candidate" | "leader";
  readonly term: Term;
  readonly leaderId: MemberId | null;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** The index up to which the log has been compacted away. */
  readonly floorIndex: LogIndex;
  /**
   * The configuration that is in effect, which is the latest one in the log, whether or not it is committed.
   */
  readonly config: ClusterConfig;
  readonly isConfigPending: boolean;
  /**
   * True if this member is the leader, and an entry of its own term is committed and applied. Its state
   * machine then includes everything that earlier leaders committed.
   */
  readonly isReady: boolean;
  readonly isTransferring: boolean;
  /** The leader's view of each follower. Empty if this member is not the leader. */
  readonly followers: readonly FollowerStatus[];
}

/**
 * The Raft algorithm as a pure state machine. Events go in (`tick`, `step`, `propose`, …), and work comes out
 * (`ready`). The engine has no clock, disk, network or randomness of its own, so the simulator runs the same
 * code as a real member, in virtual time.
 *
 * The driver takes a batch of work from `ready`, writes it to disk, and calls `persisted`. No event may go in
 * between these two calls. A message that depends on a write is sent only after the write, and a member
 * counts its own vote and its own copy of an entry only after `persisted`. So a crash never undoes anything
 * that the member has acknowledged.
 */
export class Engine {
  readonly #state: EngineState;
  #savedHardState: HardState;
  /**
   * The batch that `ready` has returned and `persisted` has not confirmed yet, represented by the applied
   * index after that batch. Null if no batch is outstanding.
   */
  #outstandingBatch: { readonly applied: LogIndex } | null = null;

  constructor({ id, stored, reader, timing, random, limits }: EngineOptions) {
    const allLimits = { ...DEFAULT_LIMITS, ...limits };
    assert(stored.last.term <= stored.hard.term, "no entry is newer than the stored term");
    // The stored commit index may lag behind the applied index. Applied and compacted entries are committed,
    // so the highest of these indexes is used.
    const commit = Math.max(stored.hard.commit, stored.applied, stored.floor.index) as LogIndex;
    const log = new RaftLog(
      reader,
      { floor: stored.floor, last: stored.last, commit, applied: stored.applied },
      allLimits.cachedEntriesMax,
    );
    const membership = new Membership(
      stored.floorConfig ?? { index: stored.floor.index, config: EMPTY_CONFIG },
      stored.configs,
    );
    membership.commitTo(commit);
    this.#state = new EngineState({
      id,
      log,
      membership,
      promotableFrom: stored.promotableFrom,
      timing,
      limits: allLimits,
      random,
      hard: stored.hard,
    });
    this.#savedHardState = stored.hard;
  }

  // --- Events in --------------------------------------------------------------------------------------------------

  /**
   * Advances the engine's time by one or more ticks.
   *
   * @param trueTicks the ticks that really passed since the last call. A leader's quorum check counts all of
   * them, because the leader may have been replaced during a pause of its process.
   * @param ticks the ticks that the election timeout and the heartbeat interval count. They can be fewer
   * after a pause, because messages that are waiting in the sockets must be read before a timeout expires.
   */
  tick(trueTicks = 1, ticks = 1): void {
    this.#assertNoOutstandingBatch();
    assert(trueTicks >= 1, "time passes between two ticks");
    const { role } = this.#state;
    if (role.kind === "leader") tickLeader(this.#state, role, trueTicks, ticks);
    else tickElection(this.#state, ticks);
  }

  /**
   * Handles a message from another member. A member adopts another member's newer term only here and in
   * `stepSnapshot` (Raft §5.1).
   */
  step(message: Message): void {
    assert(message.type !== "snapshot", "a snapshot comes with its contents");
    this.#step(message, null);
  }

  /**
   * Handles a snapshot that has arrived completely. `content` is passed on unchanged to be written to disk,
   * or is dropped if this member does not need the snapshot.
   */
  stepSnapshot(message: Extract<Message, { type: "snapshot" }>, content: unknown): void {
    this.#step(message, content);
  }

  #step(message: Message, content: unknown): void {
    this.#assertNoOutstandingBatch();
    const state = this.#state;
    if (message.to !== state.id || message.from === state.id) return;
    if (message.type === "pre-vote" || message.type === "vote") {
      // Under leader stickiness the request is ignored, and its term is not adopted either (thesis §4.2.3).
      if (message.term >= state.term && !message.isTransfer && isLeaderSticky(state)) return;
    }
    if (message.term > state.term) this.#adoptNewerTerm(message);
    if (message.term < state.term) this.#answerStaleTerm(message);
    else this.#dispatch(message, content);
  }

  /**
   * Appends one command entry for each item of `data`, either all of them or none. Only the leader accepts
   * proposals. The engine does not forward them, because whoever forwards a proposal must know how to retry
   * it.
   */
  propose(data: readonly Uint8Array[]): ProposeAnswer {
    this.#assertNoOutstandingBatch();
    const { role, leaderId, limits } = this.#state;
    if (role.kind !== "leader") return { ok: false, reason: "not-leader", leaderId };
    if (role.transfer !== null) return { ok: false, reason: "transferring", leaderId };
    const bytes = data.reduce((sum, { byteLength }) => sum + byteLength, 0);
    // A proposal that is larger than the limit is accepted if no other proposal is uncommitted. Otherwise it
    // could never be written.
    const isFull = role.uncommittedBytes > 0 && role.uncommittedBytes + bytes > limits.uncommittedBytesMax;
    if (isFull) return { ok: false, reason: "overloaded", leaderId };
    const ids = this.#state.appendAsLeader(data.map((item) => ({ kind: "command", data: item })));
    role.uncommitted.push({ last: this.#state.log.last.index, bytes });
    role.uncommittedBytes += bytes;
    return { ok: true, ids };
  }

  /** Changes the voters and learners of the group. Only the leader can do so (see `config-change.ts`). */
  changeConfig(target: ConfigTarget): ConfigAnswer {
    this.#assertNoOutstandingBatch();
    return changeConfig(this.#state, target);
  }

  /** Starts a linearizable read. Only the leader can do so (see `reads.ts`). */
  readIndex(id: ReadId): ReadAnswer {
    this.#assertNoOutstandingBatch();
    return startRead(this.#state, id);
  }

  /**
   * Reports that the transfer of a snapshot to a follower has finished or failed. The follower's next
   * response shows whether the snapshot was installed.
   */
  reportSnapshotEnded(id: MemberId): void {
    this.#assertNoOutstandingBatch();
    const { role } = this.#state;
    if (role.kind === "leader") endSnapshot(this.#state, role, id);
  }

  /** Reports that the connection to the member `id` broke, so that messages in flight may be lost. */
  reportUnreachable(id: MemberId): void {
    this.#assertNoOutstandingBatch();
    const { role } = this.#state;
    if (role.kind === "leader") role.progress.get(id)?.recordUnreachable();
    else if (id === this.#state.leaderId) cancelIdleTimeoutExtension(this.#state);
  }

  /**
   * Reports proof that the process of the member `id` has exited. A wrong report costs at most an election,
   * and only if a quorum of the voters gets a wrong report.
   */
  reportProcessExited(id: MemberId): void {
    this.#assertNoOutstandingBatch();
    if (this.#state.role.kind === "follower" && id === this.#state.leaderId) handleLeaderExit(this.#state);
  }

  /** Reports that the entries up to `floor` were removed from disk. */
  compactedTo(floor: EntryId): void {
    this.#assertNoOutstandingBatch();
    this.#state.log.compactedTo(floor);
  }

  transferLeadership(to: MemberId | null): TransferAnswer {
    this.#assertNoOutstandingBatch();
    return startTransfer(this.#state, to);
  }

  /**
   * Lets the only voter of a group elect itself at once. In a group with other voters this does nothing,
   * because a member that has just started does not know whether it had contact with a leader a moment ago.
   */
  campaign(): void {
    this.#assertNoOutstandingBatch();
    const state = this.#state;
    if (state.role.kind !== "leader" && state.isOnlyVoter && state.mayCampaign) startPreVote(state);
  }

  // --- Work out ---------------------------------------------------------------------------------------------------

  /**
   * Returns the next batch of work, or null if there is nothing to do. After getting a batch, the driver must
   * call nothing else before `persisted()`.
   */
  ready(): Ready | null {
    this.#assertNoOutstandingBatch();
    const state = this.#state;
    this.#doLeaderWork();
    const ready = this.#collectReady();
    if (isEmpty(ready)) return null;
    state.urgentOutbox = [];
    state.outbox = [];
    state.readStates = [];
    state.snapshotsWanted = [];
    state.stagedSnapshot = null;
    this.#outstandingBatch = { applied: ready.committed.at(-1)?.index ?? state.log.appliedIndex };
    if (ready.hard !== null) this.#savedHardState = ready.hard;
    return ready;
  }

  /** Reports that the last batch from `ready` is on disk, and that its committed entries are applied. */
  persisted(): void {
    assert(this.#outstandingBatch !== null, "only what was handed out comes back");
    const { applied } = this.#outstandingBatch;
    this.#outstandingBatch = null;
    const state = this.#state;
    state.log.markStable();
    state.log.markApplied(applied);
    // A member may count its own vote and its own copy of an entry only once they are on disk. If it counted
    // them earlier, a crash could undo what it had acknowledged (etcd #14370).
    if (state.role.kind === "candidate") recordVote(state, state.id, true);
    else if (state.role.kind === "leader") advanceCommit(state, state.role);
  }

  /** The ticks until the leader's next heartbeat is due. Null if this member is not the leader. */
  get ticksUntilHeartbeat(): number | null {
    const { role } = this.#state;
    return role.kind === "leader"
      ? Math.max(1, heartbeatIntervalTicks(this.#state, role) - role.heartbeatElapsed)
      : null;
  }

  get appliedIndex(): LogIndex {
    return this.#state.log.appliedIndex;
  }

  /** The index up to which the log has been compacted away. */
  get floorIndex(): LogIndex {
    return this.#state.log.floor.index;
  }

  status(): EngineStatus {
    const state = this.#state;
    const { role, log, membership } = state;
    const leader = role.kind === "leader" ? role : null;
    return {
      role: role.kind,
      term: state.term,
      leaderId: state.leaderId,
      commitIndex: log.commitIndex,
      lastIndex: log.last.index,
      appliedIndex: log.appliedIndex,
      floorIndex: log.floor.index,
      config: membership.latest.config,
      isConfigPending: state.isConfigPending,
      isReady: leader !== null && log.appliedIndex >= leader.termStart,
      isTransferring: leader !== null && leader.transfer !== null,
      followers: [...(leader?.progress ?? [])].map(([id, progress]) => ({
        id,
        matchIndex: progress.matchIndex,
        isActive: leader !== null && isActive(state, leader, id),
        state: progress.state,
        isCaughtUp: leader !== null && isCaughtUp(state, leader, id),
      })),
    };
  }

  // --- Inside -----------------------------------------------------------------------------------------------------

  /** Does the leader's pending work, once per call of `ready`. */
  #doLeaderWork(): void {
    const state = this.#state;
    const { role } = state;
    if (role.kind !== "leader") return;
    leaveJointConfig(state, role);
    stepDownIfRemoved(state, role);
    if (state.role !== role) return;
    replicate(state, role);
    sendHeartbeatsForReads(state, role);
  }

  #collectReady(): Ready {
    const state = this.#state;
    const saved = this.#savedHardState;
    const entries = state.log.unstable();
    const hasNewTermOrVote = saved.term !== state.term || saved.vote !== state.vote;
    return {
      urgent: state.urgentOutbox,
      snapshot: state.stagedSnapshot,
      entries,
      hard: this.#changedHardState(),
      committed: state.log.unapplied(state.limits.applyBytesMax),
      mustSync: entries.length > 0 || state.stagedSnapshot !== null || hasNewTermOrVote,
      messages: state.outbox,
      reads: state.readStates,
      snapshotsWanted: state.snapshotsWanted,
    };
  }

  #adoptNewerTerm(message: Message): void {
    // A pre-vote request carries a term that no member is in yet, and a granted pre-vote repeats that term.
    // So neither changes this member's term.
    if (message.type === "pre-vote") return;
    if (message.type === "pre-vote-response" && message.isGranted) return;
    // The leader is left unknown for now. If the message comes from the new term's leader, `#dispatch`
    // records the leader.
    becomeFollower(this.#state, message.term, null);
  }

  /**
   * Answers a message from an older term, so that its sender learns the current term. Without an answer, a
   * former leader or a stuck candidate would remain in its old term.
   */
  #answerStaleTerm(message: Message): void {
    const state = this.#state;
    switch (message.type) {
      case "append":
      case "heartbeat":
        // The response does not repeat the message's heartbeat round, because that round belongs to another
        // term.
        state.send(message.from, { type: "heartbeat-response", round: 0 });
        return;
      case "pre-vote":
        state.send(message.from, { type: "pre-vote-response", isGranted: false });
        return;
      case "vote":
        state.send(message.from, { type: "vote-response", isGranted: false });
        return;
      case "append-response":
      case "heartbeat-response":
      case "pre-vote-response":
      case "vote-response":
      case "timeout-now":
      // A snapshot from an older term is dropped. If its sender also leads the current term, the sender's
      // next heartbeat will show that.
      case "snapshot":
        return;
      default:
        unreachable(message);
    }
  }

  #dispatch(message: Message, content: unknown): void {
    const state = this.#state;
    switch (message.type) {
      case "pre-vote":
      case "vote":
        handleVoteRequest(state, message);
        return;
      case "pre-vote-response":
      case "vote-response":
        handleVoteResponse(state, message);
        return;
      case "append":
        this.#followLeader(message.from);
        handleAppend(state, message);
        return;
      case "heartbeat":
        this.#followLeader(message.from);
        handleHeartbeat(state, message);
        return;
      case "append-response":
        if (state.role.kind === "leader") handleAppendResponse(state, state.role, message);
        return;
      case "heartbeat-response":
        if (state.role.kind === "leader") handleHeartbeatResponse(state, state.role, message);
        return;
      case "snapshot":
        this.#followLeader(message.from);
        handleSnapshot(state, message, content);
        return;
      case "timeout-now":
        // The member campaigns even with an outdated log, because the voters check the log. A member that is
        // not a voter, or has been removed, does not campaign.
        if (message.from === state.leaderId && state.mayCampaign) startVote(state, true);
        return;
      default:
        unreachable(message);
    }
  }

  /** Accepts `from` as the leader of the current term, and restarts the election timer. */
  #followLeader(from: MemberId): void {
    const state = this.#state;
    assert(state.role.kind !== "leader", "a term has one leader");
    if (state.role.kind !== "follower" || state.leaderId !== from) becomeFollower(state, state.term, from);
    state.ticksSinceLeaderContact = -state.slackTicks;
    state.electionElapsed = -state.slackTicks;
  }

  #changedHardState(): HardState | null {
    const { term, vote, log } = this.#state;
    const saved = this.#savedHardState;
    const isSame = saved.term === term && saved.vote === vote && saved.commit === log.commitIndex;
    return isSame ? null : { term, vote, commit: log.commitIndex };
  }

  #assertNoOutstandingBatch(): void {
    assert(this.#outstandingBatch === null, "what was handed out is durable before anything else happens");
  }
}

function isEmpty({
  urgent,
  snapshot,
  entries,
  hard,
  committed,
  messages,
  reads,
  snapshotsWanted,
}: Ready): boolean {
  const count =
    urgent.length +
    entries.length +
    committed.length +
    messages.length +
    reads.length +
    snapshotsWanted.length;
  return count === 0 && hard === null && snapshot === null;
}
