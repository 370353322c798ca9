/**
 * What would happen if these members were lost now? It uses the decisions of a real failover: `chooseSuccessor` with a view in which
 * the lost members are silent and all others have pledged.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import { electionMsOf } from "../../cluster/failover/patience.ts";
import { forecastReplay, type ReplayForecast } from "../../cluster/failover/replay-forecast.ts";
import { mayDegrade } from "../../cluster/spec/spec.ts";
import { type Cohort, type FailoverRecord, leaseMsOf, memberName, type Reign } from "../../cluster/state.ts";
import { streamingOf } from "../../cluster/status/writable.ts";
import { type ClusterSnapshot, viewOf } from "../cluster-snapshot.ts";
import type { ClusterView } from "../cluster-view.ts";
import { couldPledge, heardStandby, isHeard } from "../cluster-view.ts";
import type { Reason } from "../reasons.ts";
import { chooseSuccessor } from "./choose-successor.ts";
import { awaitSuccessor, withholdFailover } from "./holds.ts";
import { needsLease } from "./quorum.ts";

export interface ExplainedLoss {
  readonly outcome: /** There is no primary. */
    | "no-primary"
    /** The primary is not affected, and commits continue. */
    | "goes-on"
    /** The primary is not affected, but commits wait, or need fewer standbys. */
    | "commits-wait"
    | "commits-weaker"
    | "failover"
    /** The epoch would end without a successor, or nothing would be done. */
    | "held";
  /** The reason, if something prevents a failover. */
  readonly reason: Reason | null;
  readonly detail: string | null;
  readonly isMajorityLeft: boolean;
  readonly successorId: MemberId | null;
  readonly cohort: Cohort | null;
  readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
  /** Times from the loss to the reaction, and to the next acknowledged commit. Null: it never happens automatically. */
  readonly detectionMs: number | null;
  readonly writableAfterMs: number | null;
  /** Of the successor, and of the standbys that must acknowledge: those that have WAL left to replay, the slowest first. */
  readonly replay: readonly MemberReplay[];
  /** Which acknowledged commits may be lost. Null: none. */
  readonly loss: string | null;
  /** If the failover is held: the member that an operator could have appointed by accepting a loss. */
  readonly offer: { readonly memberId: MemberId; readonly position: Position } | null;
}

export interface MemberReplay extends ReplayForecast {
  readonly memberId: MemberId;
}

const NOTHING = {
  reason: null,
  detail: null,
  successorId: null,
  cohort: null,
  passedOver: [],
  detectionMs: null,
  writableAfterMs: null,
  replay: [],
  loss: null,
  offer: null,
} as const;

/** From the fence to the first acknowledged commit, if nothing was measured here yet. */
const USUAL_MS = 300;
/** A busy standby always has a little WAL left. */
export const REPLAY_TOLD_MS = 100;

/** As the member of this snapshot sees it. */
export function explain(snapshot: ClusterSnapshot, lostIds: readonly MemberId[]): ExplainedLoss {
  return explainLoss(viewOf(snapshot), new Set(lostIds), snapshot.raft.leaderId);
}

/**
 * @param lost members whose hosts are lost at the same time. Empty: the present state.
 * @param leaderId the present leader; null: unknown.
 */
export function explainLoss(
  view: ClusterView,
  lost: ReadonlySet<MemberId>,
  leaderId: MemberId | null,
): ExplainedLoss {
  const { reign } = view.state;
  const isMajorityLeft = hasMajority(view, lost);
  if (reign === null) return { ...NOTHING, outcome: "no-primary", reason: "not-initialized", isMajorityLeft };
  const isConcerned = lost.has(reign.primaryId) || reign.fence !== null;
  if (!isConcerned)
    return { ...NOTHING, isMajorityLeft, ...explainCommits(view, reign, lost, isMajorityLeft) };
  const held = whyNoFailover(view, reign, lost);
  if (held !== null)
    return { ...NOTHING, outcome: "held", reason: held.reason, detail: held.detail, isMajorityLeft };
  return { ...NOTHING, isMajorityLeft, ...explainSuccession(view, reign, lost, leaderId) };
}

/** What keeps the leader from replacing the primary, whatever the standbys have. Null: nothing. */
function whyNoFailover(
  view: ClusterView,
  reign: Reign,
  lost: ReadonlySet<MemberId>,
): Pick<ExplainedLoss, "reason" | "detail"> | null {
  if (!hasMajority(view, lost)) return { reason: "majority-lost", detail: whoeverVotes(view, lost) };
  return reign.fence === null ? withholdFailover(view) : null;
}

const NO_MAJORITY = "there is no Raft majority, so no failover is possible";

function hasMajority(view: ClusterView, lost: ReadonlySet<MemberId>): boolean {
  return votersLeft(view, lost).length * 2 > view.voterIds.length;
}

function votersLeft(view: ClusterView, lost: ReadonlySet<MemberId>): readonly MemberId[] {
  return view.voterIds.filter((id) => !lost.has(id) && (id === view.selfId || isHeard(view, id)));
}

/** How many voters would be left, and of how many. */
function whoeverVotes(view: ClusterView, lost: ReadonlySet<MemberId>): string {
  const names = votersLeft(view, lost).map((id) => memberName(view.state, id));
  return `${names.length} of ${view.voterIds.length} voters left: ${names.join(", ") || "none"}`;
}

/** The primary stays. Whether its commits continue. */
function explainCommits(
  view: ClusterView,
  reign: Reign,
  lost: ReadonlySet<MemberId>,
  isMajorityLeft: boolean,
): Pick<ExplainedLoss, "outcome" | "reason" | "detail"> {
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const { k } = reign.cohort;
  const left =
    primary?.kind === "primary"
      ? streamingOf(view.state, reign.cohort, primary).filter((id) => !lost.has(id)).length
      : 0;
  if (!isMajorityLeft && needsLease(view.state))
    return {
      outcome: "commits-wait",
      reason: "waiting-for-lease",
      detail: "without a Raft majority it is not renewed",
    };
  if (left >= k) {
    const detail = isMajorityLeft ? null : `${NO_MAJORITY}; a healthy primary keeps running`;
    return { outcome: "goes-on", reason: null, detail };
  }
  return mayDegrade(view.state.spec) && isMajorityLeft
    ? { outcome: "commits-weaker", reason: "cohort-weakening", detail: null }
    : { outcome: "commits-wait", reason: "quorum-lost", detail: null };
}

function explainSuccession(
  view: ClusterView,
  reign: Reign,
  lost: ReadonlySet<MemberId>,
  leaderId: MemberId | null,
): Partial<ExplainedLoss> & Pick<ExplainedLoss, "outcome"> {
  const succession = chooseSuccessor(...afterwards(view, reign, lost));
  if (succession.kind !== "chosen") {
    const offer = "offer" in succession ? succession.offer : null;
    const { reason, detail } = awaitSuccessor(view, reign, succession);
    return { outcome: "held", reason, detail, offer };
  }
  const { spec } = view.state;
  // Nobody reacts before there is a new leader, which is elected within this time.
  const electionMs = leaderId === null || lost.has(leaderId) ? electionMsOf(spec.timing) : 0;
  const detectionMs = detectionOf(view, reign, leaderId, electionMs);
  // A lease is renewed all the time, so its end counts from the loss. A new leader counts from its election.
  const endsMs = needsLease(view.state)
    ? Math.max(detectionMs, electionMs + leaseMsOf(view.state))
    : detectionMs;
  const replay = awaitedReplay(view, succession.memberId, succession.cohort);
  return {
    outcome: "failover",
    successorId: succession.memberId,
    cohort: succession.cohort,
    passedOver: succession.passedOver,
    detectionMs,
    // Replay goes on while the silence is waited out.
    writableAfterMs: Math.max(endsMs, replay[0]?.ms ?? 0) + usualMs(view.state.failovers ?? []),
    replay,
    loss: succession.loss,
  };
}

/** All replay at the same time. Commits wait for the k fastest standbys, and with `degrade` for none that is slow. */
export function awaitedReplay(
  view: ClusterView,
  successorId: MemberId,
  cohort: Cohort,
): readonly MemberReplay[] {
  const of = (memberId: MemberId): MemberReplay[] => {
    const standby = heardStandby(view, memberId);
    return standby === null ? [] : [{ memberId, ...forecastReplay(standby) }];
  };
  const standbys = cohort.standbyIds.flatMap(of).sort((a, b) => a.ms - b.ms);
  return [...of(successorId), ...standbys.slice(0, mayDegrade(view.state.spec) ? 0 : cohort.k)]
    .filter(({ ms }) => ms > 0)
    .sort((a, b) => b.ms - a.ms);
}

/**
 * From the loss to the fence. A new leader noticed the silence of the old one itself; for any other member it counts from its election.
 */
function detectionOf(view: ClusterView, reign: Reign, leaderId: MemberId | null, electionMs: number): number {
  const { suspectMs } = view.state.spec.timing;
  if (reign.fence !== null) return electionMs;
  return leaderId === reign.primaryId ? Math.max(electionMs, suspectMs) : electionMs + suspectMs;
}

/** The view after the loss was noticed, the epoch fenced, the lease over, and all remaining members have pledged. */
function afterwards(view: ClusterView, reign: Reign, lost: ReadonlySet<MemberId>): [ClusterView, Reign] {
  const fence = reign.fence ?? { reason: "member-lost", preferredId: null, fencedAtWallMs: view.nowWallMs };
  const ended: Reign = { ...reign, fence };
  const left = [...view.observations].filter(([id]) => !lost.has(id) && isHeard(view, id));
  const observations = new Map(
    left.map(([id, observation]) => {
      const standby = heardStandby(view, id);
      if (standby === null || !couldPledge(view, id)) return [id, observation] as const;
      const promises = { ...observation.status.promises, pledgedEpoch: reign.epoch };
      const status = { ...observation.status, promises, postgres: { ...standby, walReceiver: null } };
      return [id, { ...observation, status }] as const;
    }),
  );
  const past = Number.NEGATIVE_INFINITY;
  return [
    {
      ...view,
      state: { ...view.state, reign: ended },
      observations,
      lastReports: view.observations,
      fenceSinceMs: past,
      leaseUntilMs: past,
    },
    ended,
  ];
}

/**
 * The median duration of earlier failovers here, from the fence to the first acknowledged commit. Without switchovers, whose fence
 * comes when everything is ready.
 */
export function usualMs(failovers: readonly FailoverRecord[]): number {
  const took = failovers
    .filter(({ kind }) => kind !== "switchover")
    .flatMap(({ phases }) => phases.filter(({ phase }) => phase === "writable").map(({ afterMs }) => afterMs))
    .sort((a, b) => a - b);
  return took[Math.floor(took.length / 2)] ?? USUAL_MS;
}
