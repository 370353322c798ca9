/**
 * The leader's loop. While this member is the Raft leader, the loop turns the cluster state and the members'
 * observations into the next command, such as a fence, an appointment or a change of the synchronous
 * standbys.
 *
 * The decisions are pure functions in `decision/`. This file supplies what they cannot know, chiefly since
 * when something has been so, and carries out their result. Those times are kept only in memory.
 *
 * An observation, an applied command or a deadline starts an iteration. Each iteration proposes at most one
 * command and waits for it, so that the next iteration sees the result.
 */

import { unreachable } from "../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Lsn } from "../base/lsn.ts";
import type { Result } from "../base/result.ts";
import type { Change } from "../cluster/command.ts";
import { beatSlackMsOf, calmMsOf } from "../cluster/failover/patience.ts";
import type { ReturnWait } from "../cluster/failover/placement.ts";
import type { Leading } from "../cluster/observation.ts";
import { reignFollowedBy } from "../cluster/site/followed-reign.ts";
import { openOffer } from "../cluster/site/link.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { ClusterDecision } from "../decision/cluster-decision.ts";
import {
  type AbleSeen,
  type ClusterView,
  type HandOver,
  type HandOverQuestion,
  isHostAway,
  type PrimarySeen,
  silentMs,
  type WritableSeen,
} from "../decision/cluster-view.ts";
import { decideCluster } from "../decision/decide-cluster.ts";
import { seeAble, whyNoReturn } from "../decision/failover/decide-return.ts";
import { seeWritable } from "../decision/failover/paused-before.ts";
import { needsLease } from "../decision/failover/quorum.ts";
import { NO_REIGN_SEEN, type ReignSeen, seeReign } from "../decision/failover/reign-seen.ts";
import { type ReplaySeen, seeReplay } from "../decision/failover/replay-seen.ts";
import { mayBeGone, outlivesMember } from "../decision/failover/suspicion.ts";
import { seePrimary } from "../decision/failover/tell-lost.ts";
import { type ConfigDecision, decideConfig, type GroupView } from "../decision/members/decide-config.ts";
import { decideMembership, isStopping } from "../decision/members/decide-membership.ts";
import { NO_RESTART_SEEN, type RestartSeen, seeRestart } from "../decision/members/restart-seen.ts";
import { NO_WAITS_SEEN, seeWaits, type WaitsSeen } from "../decision/members/waits-seen.ts";
import { REASONS, type Reason } from "../decision/reasons.ts";
import { type LeaseGrant, LeaseGrants } from "./failover/lease-grants.ts";
import { PortWatch, type PortWatchOptions } from "./failover/port-watch.ts";
import { PriceWatch, type PriceWatchOptions } from "./failover/price-watch.ts";
import { leads, type OwnMember, propose } from "./own-member.ts";
import { type Pause, WakeableLoop } from "./wakeable-loop.ts";

/**
 * How long the cluster state must be unchanged before the loop may sleep for long. A decision that follows a
 * change may have a delay of its own, and must not be late.
 */
const SETTLED_MS = 5_000;
/**
 * The longest sleep of the idle loop, unless the Raft group's heartbeats have slowed down too. Commands that
 * are due at a given time, such as the expiry of a grant, are late by at most this much.
 */
const PAUSE_MS_MAX = 500;
/**
 * While the Raft group is idle, routine statuses do not wake the loop for this many of the member's check
 * intervals. So every second check of the member starts an iteration, and the loop's own timer (`LOOKS_MAX`
 * intervals) would fire only after that.
 */
const LOOKS_SLEPT = 1.5;
const LOOKS_MAX = 2.5;

export interface LeaderLoopOptions extends Omit<OwnMember, "status"> {
  /** Grants a lease to this member itself, when the leader is also the primary. */
  readonly grantHere: (grant: LeaseGrant) => void;
  /**
   * Runs the hook `before-switchover` on the primary's host. The error is the reason for a refusal. Never
   * rejects.
   */
  readonly mayHandOver: (primaryId: MemberId, targetId: MemberId) => Promise<Result<null, string>>;
  readonly isRefusing: PortWatchOptions["isRefusing"];
  readonly gatherFacts: PriceWatchOptions["gatherFacts"];
}

/**
 * The interval between iterations while the cluster is not idle. The loop has to poll, because a member that
 * stops responding causes no event.
 */
const LOOK_MS = 50;
/**
 * The cap on `heldMs` in the leader's status. No reader needs a higher value, and a value that kept growing
 * would keep changing the status.
 */
const HELD_MS_MAX = 5_000;
const PROPOSE_DEADLINE_MS = 5_000;
/**
 * The minimum interval between requests to change the Raft configuration or to transfer the leadership. Both
 * need an exchange of messages to take effect, so an earlier request would only be a duplicate.
 */
const REPEAT_MS = 200;
/**
 * A voter that has been unresponsive for this long is replaced. With a shorter time, each reboot would move
 * votes. Until the replacement, the group survives one failure fewer.
 */
const VOTER_SILENT_MS_MAX = 5 * 60_000;

export class LeaderLoop {
  readonly #options: LeaderLoopOptions;
  readonly #loop: WakeableLoop;
  #unsubscribe: () => void = () => {};
  #configAskedAtMs = Number.NEGATIVE_INFINITY;
  #isConfigWanted = false;
  /**
   * The commit index at the start of this member's term as leader. Until that index is applied, the cluster
   * state may lack members of the Raft group.
   */
  #ready: { readonly term: Term; readonly index: LogIndex } | null = null;
  #config: { readonly reason: Reason; readonly detail: string | null } | null = null;
  #formerLeaderId: MemberId | null = null;
  #streamedAtMs: number | null = null;
  #writable: WritableSeen | null = null;
  #currentLeaderId: MemberId | null = null;
  #currentTerm: Term | null = null;
  #reign: ReignSeen = NO_REIGN_SEEN;
  #primaries: readonly PrimarySeen[] = [];
  /**
   * The other site's undecided offer of a site switchover: its term, and since when this member has known of
   * it.
   */
  #offer: { readonly term: number; readonly sinceMs: number } | null = null;
  #handOver: HandOver | null = null;
  #restart: RestartSeen = NO_RESTART_SEEN;
  #waits: WaitsSeen = NO_WAITS_SEEN;
  #replay: ReplaySeen | null = null;
  #able: readonly AbleSeen[] = [];
  #returnWaits: ReturnWait | null = null;
  readonly #rest = new LeaderRest();
  readonly #grants: LeaseGrants;
  readonly #ports: PortWatch;
  readonly #prices: PriceWatch;
  #decision: { readonly reason: Reason; readonly detail: string | null; readonly sinceMs: number } | null =
    null;

  constructor(options: LeaderLoopOptions) {
    this.#options = options;
    this.#grants = new LeaseGrants(options);
    this.#ports = new PortWatch(options);
    this.#prices = new PriceWatch(options);
    this.#loop = new WakeableLoop(options.clock, () => this.#turn());
  }

  /**
   * The leader's last decision with its reason, for the member's status. Null if this member is not the
   * leader.
   */
  get decision(): Leading | null {
    if (this.#decision === null) return null;
    const sinceMs = this.#options.clock.nowMs() - this.#decision.sinceMs;
    const heldMs = Math.min(Math.round(sinceMs), HELD_MS_MAX);
    const returning = this.#returnWaits === null ? {} : { returnWaits: this.#returnWaits };
    const leading = { ...told(this.#decision), heldMs, ...returning };
    return this.#config === null ? leading : { ...leading, voters: told(this.#config) };
  }

  /** The primary's last known WAL position, which is the one that the leader's decisions use. */
  get primaryLsn(): Lsn | null {
    return this.#grants.primaryLsn;
  }

  start(): void {
    const { consensus, clock } = this.#options;
    this.#unsubscribe = consensus.onChange((isNews = true) => {
      this.#noteLeader();
      this.#noteReign();
      const { leadingSinceMs } = consensus.raft;
      if (!this.#isLeading() && this.#decision === null) return;
      if (isNews || !this.#rest.sleepsThrough(clock.nowMs())) this.#loop.wake();
      else if (leadingSinceMs !== null) this.#grants.consider(leadingSinceMs);
    }, true);
    this.#loop.start();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#loop.stop();
  }

  #isLeading(): boolean {
    return leads(this.#options) && this.#options.consensus.raft.leadingSinceMs !== null;
  }

  #noteLeader(): void {
    const { leaderId, term } = this.#options.consensus.raft;
    if (leaderId === null || (leaderId === this.#currentLeaderId && term === this.#currentTerm)) return;
    this.#currentTerm = term;
    this.#formerLeaderId = this.#currentLeaderId;
    this.#currentLeaderId = leaderId;
  }

  /**
   * Records since when the current epoch, its fence and a site's offer have been known, and the primary's
   * last status. This also runs while another member leads, because this member may become the leader in the
   * middle of a failover.
   */
  #noteReign(): void {
    const { consensus, clock } = this.#options;
    this.#reign = seeReign(this.#reign, reignFollowedBy(consensus.state), clock.nowMs());
    this.#primaries = seePrimary(this.#primaries, consensus.state, consensus.observations);
    const { link } = consensus.state;
    const term = link == null ? undefined : openOffer(link)?.term;
    if (term !== this.#offer?.term)
      this.#offer = term === undefined ? null : { term, sinceMs: clock.nowMs() };
  }

  async #turn(): Promise<Pause> {
    const { consensus, clock, selfId } = this.#options;
    const { state, raft } = consensus;
    const nowMs = clock.nowMs();
    this.#noteReign();
    if (!this.#isLeading() || raft.leadingSinceMs === null) {
      this.#decision = null;
      this.#config = null;
      this.#isConfigWanted = false;
      this.#handOver = null;
      this.#restart = NO_RESTART_SEEN;
      this.#waits = NO_WAITS_SEEN;
      this.#replay = null;
      this.#able = [];
      this.#grants.forget();
      this.#rest.end();
      return { until: () => this.#isLeading() };
    }
    this.#grants.consider(raft.leadingSinceMs);
    this.#restart = seeRestart(this.#restart, state.restart?.step ?? null, consensus.observations, nowMs);
    this.#waits = seeWaits(this.#waits, state, consensus.observations, nowMs);
    this.#replay = seeReplay(this.#replay, state.reign, consensus.observations, nowMs);
    this.#writable = seeWritable(this.#writable, consensus, nowMs);
    const view: ClusterView = {
      state,
      selfId,
      observations: consensus.observations,
      voterIds: raft.voterIds,
      nowMs,
      nowWallMs: clock.wallMs(),
      leadingSinceMs: raft.leadingSinceMs,
      reignSinceMs: this.#reign.sinceMs,
      fenceSinceMs: this.#reign.fenceSinceMs,
      lastFenceSinceMs: this.#reign.lastFenceSinceMs,
      leaseUntilMs: this.#grants.leaseUntilMs(raft.leadingSinceMs),
      primaryLsn: this.#grants.primaryLsn,
      formerLeaderId: this.#formerLeaderId,
      writableSeen: this.#writable,
      streamedAtMs: this.#streamedAtMs,
      refusedAtMs: this.#ports.refusedAtMs(state.reign?.primaryId),
      handOver: this.#handOver,
      offerSinceMs: this.#offer === null ? null : Math.max(this.#offer.sinceMs, raft.leadingSinceMs),
      restartSeen: this.#restart,
      waitsSeen: this.#waits,
      replaySeen: this.#replay,
      ableSeen: this.#able,
      priceLooks: this.#prices.looks,
      primariesSeen: this.#primaries,
    };
    this.#able = seeAble(view);
    if (outlivesMember(view)) this.#streamedAtMs = nowMs;
    const missed = mayBeGone(view);
    if (missed !== null) this.#ports.ask(missed, () => this.#loop.wake());
    const group: GroupView = {
      state,
      selfId,
      raft,
      longSilentIds: longSilent(view),
      stoppingIds: stopping(view),
    };
    const isInformed = this.#isInformed();
    if (isInformed) this.#changeGroup(group, nowMs);
    const urgent = decideCluster(view);
    this.#returnWaits = whyNoReturn(view, urgent);
    this.#prices.consider(view, urgent, this.#returnWaits, () => this.#loop.wake());
    const decision =
      urgent.kind === "hold" && isInformed ? (decideMembership(view, group) ?? urgent) : urgent;
    // The routine recording of members' positions comes every minute and reveals nothing about the cluster,
    // so the underlying decision is shown instead.
    this.#note(decision.reason === "log-noted" ? urgent : decision);
    return this.#rest.pauseMs(view, decision) ?? this.#carryOut(decision, nowMs);
  }

  /** Checks whether this member has applied everything that was committed before it became the leader. */
  #isInformed(): boolean {
    const { raft, appliedIndex } = this.#options.consensus;
    if (this.#ready?.term !== raft.term) this.#ready = { term: raft.term, index: raft.commitIndex };
    return appliedIndex >= this.#ready.index;
  }

  #changeGroup(group: GroupView, nowMs: number): void {
    const decision: ConfigDecision = decideConfig(group);
    const { reason, detail } = decision;
    if (reason !== this.#config?.reason || detail !== this.#config.detail) {
      this.#options.log.info("group.decided", {
        decision: decision.kind,
        text: REASONS[reason],
        reason,
        detail,
      });
    }
    this.#config = { reason, detail };
    if (decision.kind === "hold") {
      if (reason !== "voters-changing") this.#withdrawConfig(group);
      return;
    }
    if (nowMs - this.#configAskedAtMs < REPEAT_MS) return;
    this.#configAskedAtMs = nowMs;
    this.#isConfigWanted = true;
    this.#options.consensus.changeConfig(decision.target);
  }

  /**
   * Withdraws the requested Raft configuration by requesting the current one. Consensus retries a requested
   * configuration until it is in effect, and it may name members that are gone.
   */
  #withdrawConfig({ raft }: GroupView): void {
    if (!this.#isConfigWanted) return;
    this.#isConfigWanted = false;
    const { voters, learners } = raft.config;
    this.#options.consensus.changeConfig({ voters, learners });
  }

  /**
   * Stores the decision, and logs it if it has changed. Durations in its detail are ignored in that
   * comparison, because they grow with every iteration.
   */
  #note(decision: ClusterDecision): void {
    const detail = decision.kind === "hold" ? decision.detail : null;
    const { reason, kind } = decision;
    const isNews =
      reason !== this.#decision?.reason || withoutTimes(detail) !== withoutTimes(this.#decision.detail);
    if (isNews)
      this.#options.log.info("cluster.decided", { decision: kind, text: REASONS[reason], reason, detail });
    const sinceMs = this.#decision?.reason === reason ? this.#decision.sinceMs : this.#options.clock.nowMs();
    this.#decision = { reason, detail, sinceMs };
  }

  async #carryOut(decision: ClusterDecision, nowMs: number): Promise<number> {
    const { consensus } = this.#options;
    switch (decision.kind) {
      case "propose":
        return this.#propose(decision.change);
      case "transfer-leadership":
        consensus.transferLeadership(decision.to);
        return REPEAT_MS;
      case "ask-hand-over":
        void this.#askHandOver(decision.question);
        return LOOK_MS;
      case "hold":
        return decision.atMs === null ? LOOK_MS : Math.max(1, Math.min(LOOK_MS, decision.atMs - nowMs));
      default:
        return unreachable(decision);
    }
  }

  /**
   * Runs the hook `before-switchover`, and stores its answer for a later iteration. The loop does not wait
   * for the hook, because a slow hook must not delay a failover.
   */
  async #askHandOver(question: HandOverQuestion): Promise<void> {
    this.#handOver = { question, answer: null };
    const answer = await this.#options.mayHandOver(question.primaryId, question.targetId);
    if (this.#handOver?.question !== question) return;
    this.#handOver = { question, answer };
    this.#loop.wake();
  }

  /**
   * Proposes a command.
   * @returns the delay before the next iteration, which is 0 if the command was applied, because there may be
   * more to do.
   */
  async #propose(change: Change): Promise<number> {
    const result = await propose(this.#options, change, PROPOSE_DEADLINE_MS, "leader");
    if (result.kind === "applied" && result.outcome.ok) return 0;
    const why = result.kind === "applied" && !result.outcome.ok ? result.outcome.code : result.kind;
    this.#options.log.warn("cluster.proposal-refused", { change: change.kind, why });
    return LOOK_MS;
  }
}

function told({ reason, detail }: { readonly reason: Reason; readonly detail: string | null }) {
  return { reason, text: detail === null ? REASONS[reason] : `${REASONS[reason]} (${detail})` };
}

function stopping(view: ClusterView): ReadonlySet<MemberId> {
  return new Set(view.state.members.filter((member) => isStopping(view, member)).map(({ id }) => id));
}

/**
 * Returns the members that should lose their vote for being unresponsive. A host under maintenance is
 * included immediately, because it is expected to stop responding.
 */
function longSilent(view: ClusterView): ReadonlySet<MemberId> {
  const ids = view.state.members.map(({ id }) => id);
  return new Set(ids.filter((id) => silentMs(view, id) >= VOTER_SILENT_MS_MAX || isHostAway(view.state, id)));
}

function withoutTimes(detail: string | null): string | undefined {
  return detail?.replaceAll(/[\d.]+ m?s\b/g, "");
}

// Decides when the leader's loop may sleep for long. That requires that nothing has happened for a while, and
// that no member can have been unresponsive for long by the time the loop wakes.

export class LeaderRest {
  /**
   * The cluster state that has been unchanged since `sinceMs`. `state` is null after the routine recording of
   * members' positions, so that the next state is not taken for a change.
   */
  #steady: { readonly state: ClusterState | null; readonly sinceMs: number } | null = null;
  #sleepsUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * Must be called in each iteration.
   * @returns the milliseconds until the next iteration, or null if the cluster is not idle.
   */
  pauseMs(view: ClusterView, decision: ClusterDecision): number | null {
    const { state, nowMs } = view;
    const { timing } = state.spec;
    this.#sleepsUntilMs = Number.NEGATIVE_INFINITY;
    if (decision.reason === "log-noted" && this.#steady !== null) {
      this.#steady = { ...this.#steady, state: null };
      return null;
    }
    const longestMs = Math.max(...state.members.map(({ id }) => silentMs(view, id)));
    // An unresponsive member affects decisions from half the heartbeat timeout on, so the loop must be awake
    // by then.
    const untilQuietMs = timing.suspectMs / 2 - longestMs;
    const isSteady = decision.kind === "hold" && decision.reason === "steady" && decision.atMs === null;
    const isWhole = state.members.every(({ id }) => view.observations.get(id)?.isConnected === true);
    const calmMs = isWhole && beatSlackMsOf(timing) > 0 ? calmMsOf(timing) : 0;
    const pauseMsMax = Math.max(PAUSE_MS_MAX, LOOKS_MAX * calmMs);
    const untilDueMs = (state.scheduledSwitchover?.dueAtMs ?? Number.POSITIVE_INFINITY) - view.nowWallMs;
    if (!isSteady || untilQuietMs <= 0 || untilDueMs <= pauseMsMax || needsLease(state)) {
      this.end();
      return null;
    }
    const isSame = this.#steady !== null && (this.#steady.state ?? state) === state;
    this.#steady = { state, sinceMs: isSame ? (this.#steady?.sinceMs ?? nowMs) : nowMs };
    if (nowMs - Math.max(this.#steady.sinceMs, view.leadingSinceMs) < SETTLED_MS) return null;
    this.#sleepsUntilMs = nowMs + LOOKS_SLEPT * calmMs;
    return Math.ceil(Math.min(pauseMsMax, untilQuietMs));
  }

  /**
   * Checks whether a status that is unchanged, or has only new WAL positions, can wait for a later iteration.
   */
  sleepsThrough(nowMs: number): boolean {
    return nowMs < this.#sleepsUntilMs;
  }

  end(): void {
    this.#steady = null;
    this.#sleepsUntilMs = Number.NEGATIVE_INFINITY;
  }
}
