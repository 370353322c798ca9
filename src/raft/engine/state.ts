import { assert } from "../../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import type { StagedSnapshot } from "../ports.ts";
import type { EngineLimits } from "./limits.ts";
import { next, type RaftLog } from "./log.ts";
import type { Membership } from "./membership.ts";
import type { Entry, EntryId, EntryKind, HardState, Message } from "./message.ts";
import type { Progress } from "./progress.ts";
import { votersOf } from "./quorum.ts";
import type { PendingRead, ReadState } from "./read-state.ts";

/** In ticks of the engine's driver. All members of a group use the same values. */
export interface Timing {
  readonly heartbeatTicks: number;
  /**
   * The minimum election timeout: no member campaigns earlier, and no member votes this soon after it heard a leader.
   */
  readonly electionTicksMin: number;
  /** Members choose their election timeout at random up to this value, so that they do not all campaign at once. */
  readonly electionTicksMax: number;
  /** A leader that hears no quorum for this long steps down. No read relies on that. Absent: `activeTicks`. */
  readonly quorumTicks?: number;
  /**
   * While every follower has everything and answers, heartbeats are so much further apart. A follower waits so much longer for a leader to
   * which it is connected. Absent: 0.
   */
  readonly slackTicks?: number;
}

export interface LeaderRole {
  readonly kind: "leader";
  /** All members of the latest configuration except the leader. */
  readonly progress: Map<MemberId, Progress>;
  /** This leader's first entry. Until it is committed and applied, the leader does not know what is committed. */
  readonly termStart: LogIndex;
  heartbeatElapsed: number;
  /** Counts heartbeat rounds of this term. */
  round: number;
  transfer: { readonly to: MemberId; elapsedTicks: number; isAsked: boolean } | null;
  /** This leader was removed from the voters, and has tried to transfer the leadership. */
  isRetiring: boolean;
  /** Oldest first. */
  readonly reads: PendingRead[];
  /** Payload that this leader accepted and that is not committed, oldest first. */
  readonly uncommitted: { readonly last: LogIndex; readonly bytes: number }[];
  uncommittedBytes: number;
}

export type Role =
  | { readonly kind: "follower" }
  | { readonly kind: "pre-candidate"; readonly votes: Map<MemberId, boolean> }
  | { readonly kind: "candidate"; readonly votes: Map<MemberId, boolean> }
  | LeaderRole;

type DistributiveOmit<T, K extends PropertyKey> = T extends unknown ? Omit<T, K> : never;
/** A message without its envelope. */
export type Body = DistributiveOmit<Message, "from" | "to" | "term">;

export interface EngineStart {
  readonly id: MemberId;
  readonly log: RaftLog;
  readonly membership: Membership;
  /** This member does not campaign before this index is committed: until then it replays old entries. */
  readonly promotableFrom: LogIndex;
  readonly timing: Timing;
  readonly limits: EngineLimits;
  readonly random: Random;
  readonly hard: HardState;
}

/** The data of an engine. The rules are in `roles`, `election`, `replication` and `transfer`. */
export class EngineState {
  readonly id: MemberId;
  readonly log: RaftLog;
  readonly membership: Membership;
  readonly timing: Timing;
  readonly limits: EngineLimits;
  readonly #promotableFrom: LogIndex;
  readonly #random: Random;
  term: Term;
  vote: MemberId | null;
  role: Role = { kind: "follower" };
  leaderId: MemberId | null = null;
  /**
   * Ticks since a leader was last heard. It starts at 0, although none was heard: a member that has just started may
   * have heard a leader right before it stopped. Both counts are negative while the slack lasts.
   */
  quietTicks = 0;
  /** Ticks since the election timeout was last reset, by a leader's message or by a vote that this member gave. */
  electionElapsed = 0;
  patienceTicks = 0;
  /** Messages that wait for a write: see `Engine.ready`. */
  outbox: Message[] = [];
  /** A leader's messages depend on nothing that is not on disk yet (thesis §10.2.1), so they need not wait. */
  urgentOutbox: Message[] = [];
  readStates: ReadState[] = [];
  /** Followers that need a snapshot and have not been reported yet. */
  snapshotsWanted: MemberId[] = [];
  /** A snapshot that has arrived and is used in memory, but is not on disk yet. */
  staged: StagedSnapshot | null = null;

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
    this.#promotableFrom = start.promotableFrom;
    this.#random = start.random;
    this.term = start.hard.term;
    this.vote = start.hard.vote;
    this.resetPatience();
  }

  get slackTicks(): number {
    return this.timing.slackTicks ?? 0;
  }

  /** A follower that has been quiet for less counts as heard. */
  get activeTicks(): number {
    return this.timing.electionTicksMin + this.slackTicks;
  }

  /** Every member's vote counts, but only voters may campaign. */
  get isPromotable(): boolean {
    return this.membership.countsAsVoter(this.id) && this.log.commitIndex >= this.#promotableFrom;
  }

  /** The latest configuration is not committed yet. */
  get isConfigPending(): boolean {
    return this.membership.latest.index > this.log.commitIndex;
  }

  get isOnlyVoter(): boolean {
    const voters = votersOf(this.membership.latest.config);
    return voters.length === 1 && voters[0] === this.id;
  }

  resetPatience(): void {
    this.electionElapsed = 0;
    // Above the minimum: at exactly the minimum, others that heard the leader a moment later would still refuse.
    this.patienceTicks = this.#random.integer(this.timing.electionTicksMin + 1, this.timing.electionTicksMax);
  }

  send(to: MemberId, body: Body, term: Term = this.term): void {
    assert(to !== this.id, "a member does not write to itself");
    this.outbox.push({ ...body, from: this.id, to, term });
  }

  /** For a leader: its term and its vote were on disk before it led. */
  sendAtOnce(to: MemberId, body: Body): void {
    assert(to !== this.id, "a member does not write to itself");
    assert(this.role.kind === "leader", "only a leader speaks before its disk has");
    this.urgentOutbox.push({ ...body, from: this.id, to, term: this.term });
  }

  /** Appends entries of this leader's term. */
  appendOwn(items: readonly { readonly kind: EntryKind; readonly data: Uint8Array }[]): readonly EntryId[] {
    let index = this.log.last.index;
    const entries = items.map(({ kind, data }): Entry => {
      index = next(index);
      return { index, term: this.term, kind, data };
    });
    this.append(entries);
    return entries.map(({ index, term }) => ({ index, term }));
  }

  /** Changes the log and the configuration in effect together. */
  append(entries: readonly Entry[]): void {
    this.log.append(entries);
    this.membership.append(entries);
  }

  commitTo(index: LogIndex): boolean {
    const isNews = this.log.commitTo(index);
    if (isNews) this.membership.commitTo(index);
    return isNews;
  }
}
