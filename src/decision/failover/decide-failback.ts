/**
 * Decides on the automatic failback, by which the primary returns to its preferred zone.
 *
 * A failback is a scheduled switchover that is due at once. So it runs the `before-switchover` hook, pauses
 * the poolers, and can fail like any other scheduled switchover (`decide-schedule.ts`).
 */

import { formatDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { NO_IMPACT_FACTS } from "../../cluster/failover/impact-facts.ts";
import type { FailbackWait } from "../../cluster/failover/placement.ts";
import { failbackDelayedUntilMs } from "../../cluster/failover/placement.ts";
import type { Member } from "../../cluster/member.ts";
import { nextWindowStart, openWindowStart } from "../../cluster/members/window.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, type FailbackCandidate, stayingDataMembers } from "../cluster-view.ts";
import { whyNotRestartNow } from "../members/decide-restart.ts";
import { whyNotRestartUnattended } from "../members/unattended.ts";
import { chooseTarget, objectionTo } from "./choose-target.ts";
import { lossesOfSwitchover, recentImpactFacts } from "./impact-checks.ts";

/**
 * How often the servers are asked again for their unlogged tables and slots while a failback waits because it
 * could lose data. The interval is long because each lookup lists the files of every database.
 */
export const IMPACT_RECHECK_MS = 60_000;
const WAITING_FOR_IMPACT: FailbackWait = { why: "the impact of the switchover is being checked" };

/**
 * A failback that the settings ask for. `afterMs` is how long a member must be healthy before the primary
 * moves to it.
 */
interface WantedFailback {
  readonly reign: EpochState;
  readonly afterMs: number;
  /** The members with PostgreSQL in the preferred zone that are not being removed. */
  readonly members: readonly Member[];
}

/**
 * Returns null if the primary is already in the preferred zone, if automatic failback is off, or if there is
 * no unfenced primary.
 */
function wantedFailback(state: ClusterState): WantedFailback | null {
  const { reign, spec } = state;
  const { preferredZone, returnAfterMs: afterMs } = spec.placement ?? {};
  if (reign === null || reign.fence !== null || afterMs === undefined) return null;
  if (memberById(state, reign.primaryId)?.tags.zone === preferredZone) return null;
  const members = stayingDataMembers(state).filter(({ tags }) => tags.zone === preferredZone);
  return { reign, afterMs, members };
}

/**
 * Returns the members of the preferred zone that could take over now, each with the time since which it
 * could. A member's time starts again after any interruption, after a restart of its PostgreSQL, and with
 * each new primary.
 */
export function updateFailbackCandidates(view: ClusterView): readonly FailbackCandidate[] {
  const failback = wantedFailback(view.state);
  if (failback === null) return [];
  return failback.members
    .filter((member) => objectionTo(view, failback.reign, member, "return") === null)
    .map(({ id: memberId }) => {
      const stage = epochAndServerStartOf(view, memberId);
      return (
        candidateRecordOf(view, memberId) ?? {
          memberId,
          stage,
          sinceMs: view.nowMs,
          sinceWallMs: view.nowWallMs,
        }
      );
    });
}

/** Returns a string that changes with the epoch and with each start of the member's PostgreSQL. */
function epochAndServerStartOf({ state, observations }: ClusterView, id: MemberId): string {
  return `${state.reign?.epoch} ${observations.get(id)?.status.instance}`;
}

function candidateRecordOf(view: ClusterView, id: MemberId): FailbackCandidate | undefined {
  return view.failbackCandidates?.find(
    ({ memberId, stage }) => memberId === id && stage === epochAndServerStartOf(view, id),
  );
}

/**
 * Proposes the failback if it can start now, and otherwise returns null. It never returns a hold, so the
 * leader can stay idle while a failback waits.
 * @param otherwise the decision that the leader would make without the failback.
 */
export function decideFailback(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const failback = wantedFailback(view.state);
  const outcome = failback === null ? null : targetOrWait(view, failback, otherwise);
  if (failback === null || outcome === null || "why" in outcome) return null;
  const { primaryId, epoch } = failback.reign;
  const { generation, zoneReturn } = view.state;
  return propose(
    {
      kind: "plan-return",
      scheduleId: `return-${epoch}-${view.nowWallMs}`,
      primaryId,
      targetId: outcome.targetId,
      generation,
      lastId: zoneReturn?.operationId ?? null,
    },
    "zone-return",
  );
}

/**
 * Returns what the failback waits for, to be shown by `guacamole status`. Returns null if it waits for
 * nothing, or if no failback is wanted.
 */
export function whyNoFailback(view: ClusterView, otherwise: ClusterDecision): FailbackWait | null {
  const failback = wantedFailback(view.state);
  const outcome = failback === null ? null : targetOrWait(view, failback, otherwise);
  return outcome !== null && "why" in outcome ? outcome : null;
}

/**
 * Returns an id for the lookup of unlogged tables, sessions and slots that the failback needs now. Returns
 * null if the failback is not due, or if the last lookup is recent enough.
 */
export function dueFailbackCheckId(view: ClusterView, wait: FailbackWait | null): string | null {
  if (wait === WAITING_FOR_IMPACT) return failbackCheckIdOf(view);
  return wait?.losses !== undefined &&
    recentImpactFacts(view, failbackCheckIdOf(view), IMPACT_RECHECK_MS) === null
    ? failbackCheckIdOf(view)
    : null;
}

function failbackCheckIdOf({ state }: ClusterView): string {
  return `return ${state.reign?.epoch}`;
}

/**
 * Returns the target of the failback, or what the failback waits for. Obstacles that need an operator are
 * reported first, then obstacles that disappear with time.
 */
function targetOrWait(
  view: ClusterView,
  { reign, afterMs, members }: WantedFailback,
  otherwise: ClusterDecision,
): { readonly targetId: MemberId } | FailbackWait {
  const { state, nowMs, nowWallMs } = view;
  const obstacle = whyNotRestartUnattended(view, null);
  if (obstacle !== null) return { why: obstacle };
  const whyUnable = (member: Member) => objectionTo(view, reign, member, "return")?.why ?? null;
  const candidates = members.flatMap((member) => {
    const record = candidateRecordOf(view, member.id);
    return record === undefined || whyUnable(member) !== null ? [] : [{ ...record, member }];
  });
  const [longestHealthy] = candidates.toSorted((one, other) => one.sinceMs - other.sinceMs);
  if (longestHealthy === undefined) {
    const reasons = members.map((member) => `${member.name} ${whyUnable(member) ?? "has not reported yet"}`);
    return { why: reasons.join("; ") || "no member with PostgreSQL is in that zone" };
  }
  const pauseEndMs = failbackDelayedUntilMs(state.zoneReturn, afterMs, nowWallMs);
  if (pauseEndMs !== null) return { why: "the last failback is too recent", untilMs: pauseEndMs };
  const healthyLongEnough = candidates
    .filter(({ sinceMs }) => nowMs - sinceMs >= afterMs)
    .map(({ member }) => member);
  const { target } = chooseTarget(view, reign, { occasion: "return", among: healthyLongEnough });
  if (target === null)
    return {
      why: `${longestHealthy.member.name} must stay healthy for ${formatDuration(afterMs)}`,
      untilMs: longestHealthy.sinceWallMs + afterMs,
    };
  // The last impact check is used however old it is, so that the warning stays while the maintenance window
  // is closed.
  const facts = recentImpactFacts(view, failbackCheckIdOf(view), Number.POSITIVE_INFINITY);
  const losses = lossesOfSwitchover(view, target.id, facts ?? NO_IMPACT_FACTS, facts !== null);
  if (losses.length > 0)
    return { why: "the switchover could lose unlogged rows or replication slots", losses };
  const { maintenance } = state.spec;
  if (maintenance !== undefined && openWindowStart(maintenance, nowWallMs) === null)
    return { why: "the maintenance window is closed", untilMs: nextWindowStart(maintenance, nowWallMs) };
  const problem = whyNotRestartNow(view, reign, otherwise);
  if (problem !== null) return { why: problem };
  return recentImpactFacts(view, failbackCheckIdOf(view)) === null
    ? WAITING_FOR_IMPACT
    : { targetId: target.id };
}
