/**
 * Decides on the automatic failback, by which the primary returns to its preferred zone.
 *
 * A failback is a scheduled switchover that is due at once. So it runs the `before-switchover` hook, pauses
 * the poolers, and can fail like any other scheduled switchover (`decide-schedule.ts`).
 */

import { formatDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import type { ReturnWait } from "../../cluster/failover/placement.ts";
import { pausedUntilMs } from "../../cluster/failover/placement.ts";
import { NO_FACTS } from "../../cluster/failover/price-facts.ts";
import type { Member } from "../../cluster/member.ts";
import { nextStart, openStart } from "../../cluster/members/window.ts";
import { type ClusterState, memberById, type Reign } from "../../cluster/state.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type AbleSeen, type ClusterView, stayingDataMembers } from "../cluster-view.ts";
import { whyNotNow } from "../members/decide-restart.ts";
import { whyNotUnattended } from "../members/unattended.ts";
import { chooseTarget, objectionTo } from "./choose-target.ts";
import { lookedFacts, lossesOfSwitchover } from "./price-look.ts";

/**
 * How often the impact is checked again while a failback waits because it could lose data. The interval is
 * long because each check lists the files of every database.
 */
export const LOOK_AGAIN_MS = 60_000;
const PRICING: ReturnWait = { why: "the impact of the switchover is being checked" };

/**
 * A failback that the settings ask for. `afterMs` is how long a member must be healthy before the primary
 * moves to it.
 */
interface WantedReturn {
  readonly reign: Reign;
  readonly afterMs: number;
  /** The members with PostgreSQL in the preferred zone that are not being removed. */
  readonly members: readonly Member[];
}

/**
 * Returns null if the primary is already in the preferred zone, if automatic failback is off, or if there is
 * no unfenced primary.
 */
function wantedReturn(state: ClusterState): WantedReturn | null {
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
export function seeAble(view: ClusterView): readonly AbleSeen[] {
  const wanted = wantedReturn(view.state);
  if (wanted === null) return [];
  return wanted.members
    .filter((member) => objectionTo(view, wanted.reign, member, "return") === null)
    .map(({ id: memberId }) => {
      const stage = stageOf(view, memberId);
      return seenOf(view, memberId) ?? { memberId, stage, sinceMs: view.nowMs, sinceWallMs: view.nowWallMs };
    });
}

/** Returns a key that changes with the epoch and with each start of the member's PostgreSQL. */
function stageOf({ state, observations }: ClusterView, id: MemberId): string {
  return `${state.reign?.epoch} ${observations.get(id)?.status.instance}`;
}

function seenOf(view: ClusterView, id: MemberId): AbleSeen | undefined {
  return view.ableSeen?.find(({ memberId, stage }) => memberId === id && stage === stageOf(view, id));
}

/**
 * Proposes the failback if it can start now, and otherwise returns null. It never returns a hold, so the
 * leader can stay idle while a failback waits.
 * @param otherwise the decision that the leader would make without the failback.
 */
export function decideReturn(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const wanted = wantedReturn(view.state);
  const next = wanted === null ? null : judge(view, wanted, otherwise);
  if (wanted === null || next === null || "why" in next) return null;
  const { primaryId, epoch } = wanted.reign;
  const { generation, zoneReturn } = view.state;
  return propose(
    {
      kind: "plan-return",
      scheduleId: `return-${epoch}-${view.nowWallMs}`,
      primaryId,
      targetId: next.targetId,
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
export function whyNoReturn(view: ClusterView, otherwise: ClusterDecision): ReturnWait | null {
  const wanted = wantedReturn(view.state);
  const next = wanted === null ? null : judge(view, wanted, otherwise);
  return next !== null && "why" in next ? next : null;
}

/**
 * Returns the key of the impact check that the failback needs now. Returns null if the failback is not due,
 * or if its facts are recent enough.
 */
export function returnLookKey(view: ClusterView, wait: ReturnWait | null): string | null {
  if (wait === PRICING) return keyOf(view);
  return wait?.losses !== undefined && lookedFacts(view, keyOf(view), LOOK_AGAIN_MS) === null
    ? keyOf(view)
    : null;
}

function keyOf({ state }: ClusterView): string {
  return `return ${state.reign?.epoch}`;
}

/**
 * Returns the target of the failback, or what the failback waits for. Obstacles that need an operator are
 * reported first, then obstacles that disappear with time.
 */
function judge(
  view: ClusterView,
  { reign, afterMs, members }: WantedReturn,
  otherwise: ClusterDecision,
): { readonly targetId: MemberId } | ReturnWait {
  const { state, nowMs, nowWallMs } = view;
  const unattended = whyNotUnattended(view, null);
  if (unattended !== null) return { why: unattended };
  const whyUnable = (member: Member) => objectionTo(view, reign, member, "return")?.why ?? null;
  const able = members.flatMap((member) => {
    const seen = seenOf(view, member.id);
    return seen === undefined || whyUnable(member) !== null ? [] : [{ ...seen, member }];
  });
  const [longest] = able.toSorted((one, other) => one.sinceMs - other.sinceMs);
  if (longest === undefined) {
    const whys = members.map((member) => `${member.name} ${whyUnable(member) ?? "has not reported yet"}`);
    return { why: whys.join("; ") || "no member with PostgreSQL is in that zone" };
  }
  const pauseEndMs = pausedUntilMs(state.zoneReturn, afterMs, nowWallMs);
  if (pauseEndMs !== null) return { why: "the last failback is too recent", untilMs: pauseEndMs };
  const proven = able.filter(({ sinceMs }) => nowMs - sinceMs >= afterMs).map(({ member }) => member);
  const { target } = chooseTarget(view, reign, { occasion: "return", among: proven });
  if (target === null)
    return {
      why: `${longest.member.name} must stay healthy for ${formatDuration(afterMs)}`,
      untilMs: longest.sinceWallMs + afterMs,
    };
  // The last impact check is used however old it is, so that the warning stays while the maintenance window
  // is closed.
  const facts = lookedFacts(view, keyOf(view), Number.POSITIVE_INFINITY);
  const losses = lossesOfSwitchover(view, target.id, facts ?? NO_FACTS, facts !== null);
  if (losses.length > 0)
    return { why: "the switchover could lose unlogged rows or replication slots", losses };
  const { maintenance } = state.spec;
  if (maintenance !== undefined && openStart(maintenance, nowWallMs) === null)
    return { why: "the maintenance window is closed", untilMs: nextStart(maintenance, nowWallMs) };
  const trouble = whyNotNow(view, reign, otherwise);
  if (trouble !== null) return { why: trouble };
  return lookedFacts(view, keyOf(view)) === null ? PRICING : { targetId: target.id };
}
