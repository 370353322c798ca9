import { assert, unreachable } from "../../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import type { StagedSnapshot, StoredRaft } from "../ports.ts";
import { type ConfigAnswer, type ConfigTarget, changeConfig, leaveJoint } from "./config-change.ts";
import {
  endSlack,
  giveUpLeader,
  handleVoteRequest,
  handleVoteResponse,
  isLoyal,
  recordVote,
  startPreVote,
  startVote,
  tickElection,
} from "./election.ts";
import { beatTicks, isActive, isCaughtUp } from "./followers.ts";
import { DEFAULT_LIMITS, type EngineLimits } from "./limits.ts";
import { type LogReader, RaftLog } from "./log.ts";
import { EMPTY_CONFIG, Membership } from "./membership.ts";
import type { ClusterConfig, Entry, EntryId, HardState, Message } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { ReadId, ReadState } from "./read-state.ts";
import { type ReadAnswer, startRead } from "./reads.ts";
import {
  advanceCommit,
  beatForReads,
  endSnapshot,
  handleAppend,
  handleAppendResponse,
  handleHeartbeat,
  handleHeartbeatResponse,
  replicate,
  tickLeader,
} from "./replication.ts";
import { handleSnapshot } from "./restore.ts";
import { becomeFollower } from "./roles.ts";
import { EngineState, type Timing } from "./state.ts";
import { retire, startTransfer, type TransferAnswer } from "./transfer.ts";

export interface EngineOptions {
  readonly id: MemberId;
  readonly stored: StoredRaft;
  readonly reader: LogReader;
  readonly timing: Timing;
  /** Each member needs its own. With equal numbers all members would campaign at the same time, for ever. */
  readonly random: Random;
  readonly limits?: Partial<EngineLimits>;
}

/**
 * Work for the engine's driver, in this order: send `urgent`; write `snapshot`, `entries` and `hard` to disk; apply
 * `committed`, in the same transaction or later; call `persisted()`; send `messages`, which may depend on the write.
 * `reads` and `snapshotsWanted` are notices for the driver.
 */
export interface Ready {
  /** A leader's appends and heartbeats. They travel while its own disk writes (thesis §10.2.1). */
  readonly urgent: readonly Message[];
  /** Replaces the state machine and the log, before `entries`. */
  readonly snapshot: StagedSnapshot | null;
  readonly entries: readonly Entry[];
  /** Null: unchanged. */
  readonly hard: HardState | null;
  readonly committed: readonly Entry[];
  /** False: a power failure may undo this write, because nothing that is sent depends on it. */
  readonly mustSync: boolean;
  readonly messages: readonly Message[];
  readonly reads: readonly ReadState[];
  /** Followers that need a snapshot. `reportSnapshot` reports how each transfer ended. */
  readonly snapshotsWanted: readonly MemberId[];
}

export type ProposeAnswer =
  | { readonly ok: true; readonly ids: readonly EntryId[] }
  | {
      readonly ok: false;
      /** `overloaded`: too many entries wait for their commit. Nothing of this proposal was accepted. */
      readonly reason: "not-leader" | "transferring" | "overloaded";
      readonly leaderId: MemberId | null;
    };

export interface FollowerStatus {
  readonly id: MemberId;
  /** The follower has everything up to here on disk. */
  readonly matchIndex: LogIndex;
  /** The follower was heard within the minimum election timeout. */
  readonly isActive: boolean;
  readonly state: Progress["state"];
  /** As a voter, this follower would not slow the group down. */
  readonly isCaughtUp: boolean;
}

export interface EngineStatus {
  readonly role: "follower" | "pre-candidate" | "candidate" | "leader";
  readonly term: Term;
  readonly leaderId: MemberId | null;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** Everything up to here was compacted away. */
  readonly floorIndex: LogIndex;
  /** The latest configuration, committed or not. This one is in effect. */
  readonly config: ClusterConfig;
  readonly isConfigPending: boolean;
  /** This member leads, and an entry of its own term is committed and applied: its state has every earlier commit. */
  readonly isReady: boolean;
  readonly isTransferring: boolean;
  /** Empty unless leading. */
  readonly followers: readonly FollowerStatus[];
}

/**
 * Raft as a state machine: events go in (`tick`, `step`, `propose`, …), work comes out (`ready`). It has no clock,
 * disk, network or randomness of its own, so a simulator can run it for a thousand years.
 */
export class Engine {
  readonly #state: EngineState;
  #savedHard: HardState;
  /** Work that was returned by `ready` and not confirmed by `persisted` yet. */
  #handedOut: { readonly applied: LogIndex } | null = null;

  constructor({ id, stored, reader, timing, random, limits }: EngineOptions) {
    const allLimits = { ...DEFAULT_LIMITS, ...limits };
    assert(stored.last.term <= stored.hard.term, "no entry is newer than the stored term");
    // The stored commit index may lag behind the applied one, so the applied one counts.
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
    this.#savedHard = stored.hard;
  }

  // --- Events in --------------------------------------------------------------------------------------------------

  /**
   * One tick, or several.
   *
   * @param trueTicks the ticks that really passed since the last call. The election timeout counts `ticks`: after a
   *   pause, messages that wait in the sockets must be read first. A leader's authority counts all of them.
   */
  tick(trueTicks = 1, ticks = 1): void {
    this.#assertIdle();
    assert(trueTicks >= 1, "time passes between two ticks");
    const { role } = this.#state;
    if (role.kind === "leader") tickLeader(this.#state, role, trueTicks, ticks);
    else tickElection(this.#state, ticks);
  }

  /** The single entry point for messages. Only here does a member take over a newer term (Raft §5.1). */
  step(message: Message): void {
    assert(message.type !== "snapshot", "a snapshot comes with its contents");
    this.#step(message, null);
  }

  /**
   * A complete snapshot has arrived. `content` is written to disk unchanged, or dropped if the snapshot is outdated.
   */
  stepSnapshot(message: Extract<Message, { type: "snapshot" }>, content: unknown): void {
    this.#step(message, content);
  }

  #step(message: Message, content: unknown): void {
    this.#assertIdle();
    const state = this.#state;
    if (message.to !== state.id || message.from === state.id) return;
    if (message.type === "pre-vote" || message.type === "vote") {
      // Ignored, and its term too: thesis §4.2.3.
      if (message.term >= state.term && !message.isTransfer && isLoyal(state)) return;
    }
    if (message.term > state.term) this.#learnTerm(message);
    if (message.term < state.term) this.#answerOld(message);
    else this.#dispatch(message, content);
  }

  /**
   * Leader only: Raft does not forward proposals, because whoever forwards must know how to retry. Accepts all of
   * `data` or nothing.
   */
  propose(data: readonly Uint8Array[]): ProposeAnswer {
    this.#assertIdle();
    const { role, leaderId, limits } = this.#state;
    if (role.kind !== "leader") return { ok: false, reason: "not-leader", leaderId };
    if (role.transfer !== null) return { ok: false, reason: "transferring", leaderId };
    const bytes = data.reduce((sum, { byteLength }) => sum + byteLength, 0);
    // An entry that is larger than the limit is accepted if it is alone. Otherwise it could never be written.
    const isFull = role.uncommittedBytes > 0 && role.uncommittedBytes + bytes > limits.uncommittedBytesMax;
    if (isFull) return { ok: false, reason: "overloaded", leaderId };
    const ids = this.#state.appendOwn(data.map((item) => ({ kind: "command", data: item })));
    role.uncommitted.push({ last: this.#state.log.last.index, bytes });
    role.uncommittedBytes += bytes;
    return { ok: true, ids };
  }

  /** Leader only: see `config-change.ts`. */
  changeConfig(target: ConfigTarget): ConfigAnswer {
    this.#assertIdle();
    return changeConfig(this.#state, target);
  }

  /** Leader only: see `reads.ts`. */
  readIndex(id: ReadId): ReadAnswer {
    this.#assertIdle();
    return startRead(this.#state, id);
  }

  /** Reports how the transfer of a snapshot ended. The follower's next answer says whether it was installed. */
  reportSnapshot(id: MemberId): void {
    this.#assertIdle();
    const { role } = this.#state;
    if (role.kind === "leader") endSnapshot(this.#state, role, id);
  }

  /** The connection to this member broke: messages in flight are lost. */
  reportUnreachable(id: MemberId): void {
    this.#assertIdle();
    const { role } = this.#state;
    if (role.kind === "leader") role.progress.get(id)?.unreachable();
    else if (id === this.#state.leaderId) endSlack(this.#state);
  }

  /** This member's process has ended, by proof. A wrong report costs an election at most, and only if a quorum has one. */
  reportGone(id: MemberId): void {
    this.#assertIdle();
    if (this.#state.role.kind === "follower" && id === this.#state.leaderId) giveUpLeader(this.#state);
  }

  /** Entries up to `floor` were removed from disk. */
  compactedTo(floor: EntryId): void {
    this.#assertIdle();
    this.#state.log.compactedTo(floor);
  }

  transferLeadership(to: MemberId | null): TransferAnswer {
    this.#assertIdle();
    return startTransfer(this.#state, to);
  }

  /**
   * An only voter elects itself at once. With other voters this does nothing: after a start, a member does not know
   * whether it has just heard a leader.
   */
  campaign(): void {
    this.#assertIdle();
    const state = this.#state;
    if (state.role.kind !== "leader" && state.isOnlyVoter && state.isPromotable) startPreVote(state);
  }

  // --- Work out ---------------------------------------------------------------------------------------------------

  /** Null: there is nothing to do. After any other answer, call nothing else before `persisted()`. */
  ready(): Ready | null {
    this.#assertIdle();
    const state = this.#state;
    this.#lead();
    const ready = this.#collect();
    if (isEmpty(ready)) return null;
    state.urgentOutbox = [];
    state.outbox = [];
    state.readStates = [];
    state.snapshotsWanted = [];
    state.staged = null;
    this.#handedOut = { applied: ready.committed.at(-1)?.index ?? state.log.appliedIndex };
    if (ready.hard !== null) this.#savedHard = ready.hard;
    return ready;
  }

  /** Everything that `ready` returned last is on disk, and its committed entries are applied. */
  persisted(): void {
    assert(this.#handedOut !== null, "only what was handed out comes back");
    const { applied } = this.#handedOut;
    this.#handedOut = null;
    const state = this.#state;
    state.log.markStable();
    state.log.markApplied(applied);
    // Only now may this member count its own vote and its own copy of an entry. Earlier, a crash could undo what it
    // had acknowledged (etcd #14370).
    if (state.role.kind === "candidate") recordVote(state, state.id, true);
    else if (state.role.kind === "leader") advanceCommit(state, state.role);
  }

  /** Until a leader's next heartbeat is due. Null: this member does not lead. */
  get ticksUntilBeat(): number | null {
    const { role } = this.#state;
    return role.kind === "leader" ? Math.max(1, beatTicks(this.#state, role) - role.heartbeatElapsed) : null;
  }

  get appliedIndex(): LogIndex {
    return this.#state.log.appliedIndex;
  }

  /** Everything up to here was compacted away. */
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

  /** A leader's work, once per turn. */
  #lead(): void {
    const state = this.#state;
    const { role } = state;
    if (role.kind !== "leader") return;
    leaveJoint(state, role);
    retire(state, role);
    if (state.role !== role) return;
    replicate(state, role);
    beatForReads(state, role);
  }

  #collect(): Ready {
    const state = this.#state;
    const saved = this.#savedHard;
    const entries = state.log.unstable();
    const isNewPromise = saved.term !== state.term || saved.vote !== state.vote;
    return {
      urgent: state.urgentOutbox,
      snapshot: state.staged,
      entries,
      hard: this.#changedHard(),
      committed: state.log.unapplied(state.limits.applyBytesMax),
      mustSync: entries.length > 0 || state.staged !== null || isNewPromise,
      messages: state.outbox,
      reads: state.readStates,
      snapshotsWanted: state.snapshotsWanted,
    };
  }

  #learnTerm(message: Message): void {
    // A pre-vote names a term that nobody is in yet, and a granted one repeats it.
    if (message.type === "pre-vote") return;
    if (message.type === "pre-vote-response" && message.isGranted) return;
    // The message itself says who leads this term, if it knows.
    becomeFollower(this.#state, message.term, null);
  }

  /**
   * A sender with an old term learns the new one. Without an answer, a former leader or a stuck member would stay as
   * it is.
   */
  #answerOld(message: Message): void {
    const state = this.#state;
    switch (message.type) {
      case "append":
      case "heartbeat":
        // Without the message's round, which belongs to another term.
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
      // The sender leads another term. If it leads this one too, its next heartbeat says so.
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
        // Also with an old log: the voters will decide. Not if this member is no voter (any more).
        if (message.from === state.leaderId && state.isPromotable) startVote(state, true);
        return;
      default:
        unreachable(message);
    }
  }

  /** `from` leads this term. */
  #followLeader(from: MemberId): void {
    const state = this.#state;
    assert(state.role.kind !== "leader", "a term has one leader");
    if (state.role.kind !== "follower" || state.leaderId !== from) becomeFollower(state, state.term, from);
    state.quietTicks = -state.slackTicks;
    state.electionElapsed = -state.slackTicks;
  }

  #changedHard(): HardState | null {
    const { term, vote, log } = this.#state;
    const saved = this.#savedHard;
    const isSame = saved.term === term && saved.vote === vote && saved.commit === log.commitIndex;
    return isSame ? null : { term, vote, commit: log.commitIndex };
  }

  #assertIdle(): void {
    assert(this.#handedOut === null, "what was handed out is durable before anything else happens");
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
