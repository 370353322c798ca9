import { assert } from "../../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import type { StagedSnapshot } from "../ports.ts";
import type { EngineLimits } from "./limits.ts";
import { indexAfter, type RaftLog } from "./log.ts";
import type { Membership } from "./membership.ts";
import type { Entry, EntryId, EntryKind, HardState, Message } from "./message.ts";
import type { Progress } from "./progress.ts";
import { votersOf } from "./quorum.ts";
import type { PendingRead, ReadState } from "./read-state.ts";

/**
 * Raft's intervals and timeouts, in ticks of the engine's driver. All members of a group use the same values.
 */
export interface Timing {
  readonly heartbeatTicks: number;
  /**
   * The minimum election timeout. No member times out earlier, and a member refuses to vote for this long
   * after its last contact with a leader.
   */
  readonly electionTicksMin: number;
  /**
   * The maximum election timeout. Each member chooses its timeout at random up to this value, so that the
   * members do not all campaign at once.
   */
  readonly electionTicksMax: number;
  /**
   * A leader steps down if no quorum has responded for this number of ticks. The correctness of reads does
   * not depend on this limit. If absent, the limit is `followerTimeoutTicks`.
   */
  readonly quorumTicks?: number;
  /**
   * The extra ticks between heartbeats while the group is idle, which means that every follower has the whole
   * log and responds. A follower waits the same extra ticks for a leader to which it is connected. If absent,
   * there is no slack.
   */
  readonly slackTicks?: number;
}

export interface LeaderRole {
  readonly kind: "leader";
  /** The replication progress of each member of the latest configuration, except the leader. */
  readonly progress: Map<MemberId, Progress>;
  /**
   * The index of this leader's first entry. Until that entry is committed and applied, the leader's state may
   * lack entries that earlier leaders committed.
   */
  readonly termStart: LogIndex;
  heartbeatElapsed: number;
  /** The number of the latest heartbeat round of this term. */
  round: number;
  /**
   * The leadership transfer in progress, or null. Its `isAsked` is true once `timeout-now` was sent to the
   * target.
   */
  transfer: { readonly to: MemberId; elapsedTicks: number; isAsked: boolean } | null;
  /** True if this leader was removed from the voters, and has already tried to transfer the leadership. */
  isRetiring: boolean;
  /** The reads that wait for a quorum to confirm the leadership, oldest first. */
  readonly reads: PendingRead[];
  /**
   * The last index and the payload size of each proposal that this leader has accepted and that is not
   * committed yet, oldest first.
   */
  readonly uncommitted: { readonly last: LogIndex; readonly bytes: number }[];
  uncommittedBytes: number;
}

export type Role =
  | { readonly kind: "follower" }
  | { readonly kind: "pre-candidate"; readonly votes: Map<MemberId, boolean> }
  | { readonly kind: "candidate"; readonly votes: Map<MemberId, boolean> }
  | LeaderRole;

type DistributiveOmit<T, K extends PropertyKey> = T extends unknown ? Omit<T, K> : never;
/** A message without its sender, recipient and term. */
export type MessageBody = DistributiveOmit<Message, "from" | "to" | "term">;

export interface EngineStart {
  readonly id: MemberId;
  readonly log: RaftLog;
  readonly membership: Membership;
  /**
   * This member does not campaign before this index is committed, because until then it replays entries from
   * before it joined.
   */
  readonly promotableFrom: LogIndex;
  readonly timing: Timing;
  readonly limits: EngineLimits;
  readonly random: Random;
  readonly hard: HardState;
}

/**
 * The data of a Raft engine. The rules that change the data are in `roles.ts`, `election.ts`,
 * `replication.ts` and `transfer.ts`.
 */
export class EngineState {
  readonly id: MemberId;
  readonly log: RaftLog;
  readonly membership: Membership;
  readonly timing: Timing;
  readonly limits: EngineLimits;
  readonly #campaignFromIndex: LogIndex;
  readonly #random: Random;
  term: Term;
  vote: MemberId | null;
  role: Role = { kind: "follower" };
  leaderId: MemberId | null = null;
  /**
   * The ticks since the last contact with a leader. The count starts at 0 although there was no contact yet,
   * because a member that has just started may have had contact right before it stopped. A leader's message
   * sets this count and `electionElapsed` to minus `slackTicks`, so both are negative while the slack lasts.
   */
  ticksSinceLeaderContact = 0;
  /**
   * The ticks since the election timer was last reset. A leader's message, a vote that this member grants,
   * and becoming a follower or a candidate each reset the timer.
   */
  electionElapsed = 0;
  /** The current election timeout, which is chosen at random at each reset. */
  electionTimeoutTicks = 0;
  /** The messages that may be sent only after the next write to disk (see `Engine.ready`). */
  outbox: Message[] = [];
  /**
   * A leader's appends and heartbeats. They depend on nothing that is not on disk yet (thesis §10.2.1), so
   * they need not wait for the next write.
   */
  urgentOutbox: Message[] = [];
  readStates: ReadState[] = [];
  /** The followers that need a snapshot, and that `Engine.ready` has not reported to the driver yet. */
  snapshotsWanted: MemberId[] = [];
  /** A received snapshot that is already in effect in memory, but is not on disk yet. */
  stagedSnapshot: StagedSnapshot | null = null;

  constructor(start: EngineStart) {
    const { timing } = start;
    assert(timing.heartbeatTicks >= 1, "a heartbeat takes at least one tick");
    assert(
      timing.electionTicksMin > timing.heartbeatTicks,
      "leaders beat faster than followers lose patience",
    );
    assert(
      timing.electionTicksMax > timing.electionTicksMin,
      "there is room for chance between the patience limits",
    );
    this.id = start.id;
    this.log = start.log;
    this.membership = start.membership;
    this.timing = timing;
    this.limits = start.limits;
    this.#campaignFromIndex = start.promotableFrom;
    this.#random = start.random;
    this.term = start.hard.term;
    this.vote = start.hard.vote;
    this.resetElectionTimeout();
  }

  get slackTicks(): number {
    return this.timing.slackTicks ?? 0;
  }

  /** The number of ticks without a response after which the leader stops regarding a follower as active. */
  get followerTimeoutTicks(): number {
    return this.timing.electionTicksMin + this.slackTicks;
  }

  /**
   * Whether this member may campaign. Every member votes when asked, but only a voter may campaign, and only
   * once the index `promotableFrom` is committed.
   */
  get mayCampaign(): boolean {
    return this.membership.countsAsVoter(this.id) && this.log.commitIndex >= this.#campaignFromIndex;
  }

  /** Whether the latest configuration is still uncommitted. */
  get isConfigPending(): boolean {
    return this.membership.latest.index > this.log.commitIndex;
  }

  get isOnlyVoter(): boolean {
    const voters = votersOf(this.membership.latest.config);
    return voters.length === 1 && voters[0] === this.id;
  }

  resetElectionTimeout(): void {
    this.electionElapsed = 0;
    // The timeout is above the minimum. At exactly the minimum, members whose last contact with the leader
    // was a moment later would still refuse to vote.
    this.electionTimeoutTicks = this.#random.integer(
      this.timing.electionTicksMin + 1,
      this.timing.electionTicksMax,
    );
  }

  send(to: MemberId, body: MessageBody, term: Term = this.term): void {
    assert(to !== this.id, "a member does not write to itself");
    this.outbox.push({ ...body, from: this.id, to, term });
  }

  /**
   * Queues a leader's message that need not wait for the next write, because the leader's term and vote were
   * on disk before it became leader.
   */
  sendAtOnce(to: MemberId, body: MessageBody): void {
    assert(to !== this.id, "a member does not write to itself");
    assert(this.role.kind === "leader", "only a leader speaks before its disk has");
    this.urgentOutbox.push({ ...body, from: this.id, to, term: this.term });
  }

  /** Appends new entries of this leader's term, and returns their ids. */
  appendAsLeader(
    items: readonly { readonly kind: EntryKind; readonly data: Uint8Array }[],
  ): readonly EntryId[] {
    let index = this.log.last.index;
    const entries = items.map(({ kind, data }): Entry => {
      index = indexAfter(index);
      return { index, term: this.term, kind, data };
    });
    this.append(entries);
    return entries.map(({ index, term }) => ({ index, term }));
  }

  /** Appends entries to the log, and updates the configuration in effect to match. */
  append(entries: readonly Entry[]): void {
    this.log.append(entries);
    this.membership.append(entries);
  }

  commitTo(index: LogIndex): boolean {
    const hasAdvanced = this.log.commitTo(index);
    if (hasAdvanced) this.membership.commitTo(index);
    return hasAdvanced;
  }
}
