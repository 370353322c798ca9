/**
 * Decides whether the primary returns to its preferred zone by itself. The return is a scheduled switchover that is due at once, so it asks
 * the hook, pauses the poolers, and fails like any other (`decide-schedule.ts`).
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

/** A return that waits because of its price looks again so often: each look lists the files of every database. */
export const LOOK_AGAIN_MS = 60_000;
const PRICING: ReturnWait = { why: "the impact of the switchover is being checked" };

interface WantedReturn {
  readonly reign: Reign;
  readonly afterMs: number;
  /** The members of the zone. */
  readonly members: readonly Member[];
}

/** Null: the primary is where it should be, or is not to return by itself. */
function wantedReturn(state: ClusterState): WantedReturn | null {
  const { reign, spec } = state;
  const { preferredZone, returnAfterMs: afterMs } = spec.placement ?? {};
  if (reign === null || reign.fence !== null || afterMs === undefined) return null;
  if (memberById(state, reign.primaryId)?.tags.zone === preferredZone) return null;
  const members = stayingDataMembers(state).filter(({ tags }) => tags.zone === preferredZone);
  return { reign, afterMs, members };
}

/** Updates the record. Any gap, a restart and a new primary begin a member's time again. */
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

function stageOf({ state, observations }: ClusterView, id: MemberId): string {
  return `${state.reign?.epoch} ${observations.get(id)?.status.instance}`;
}

function seenOf(view: ClusterView, id: MemberId): AbleSeen | undefined {
  return view.ableSeen?.find(({ memberId, stage }) => memberId === id && stage === stageOf(view, id));
}

/**
 * @param otherwise the leader's decision without the return.
 * @returns null if none begins now. It never holds, so the leader rests while a return waits.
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

/** What the return waits for, for `status`. Null: for nothing, or none is wanted. */
export function whyNoReturn(view: ClusterView, otherwise: ClusterDecision): ReturnWait | null {
  const wanted = wantedReturn(view.state);
  const next = wanted === null ? null : judge(view, wanted, otherwise);
  return next !== null && "why" in next ? next : null;
}

/** The key of the look that the return needs now. Null: it is not due, or has its facts. */
export function returnLookKey(view: ClusterView, wait: ReturnWait | null): string | null {
  if (wait === PRICING) return keyOf(view);
  return wait?.losses !== undefined && lookedFacts(view, keyOf(view), LOOK_AGAIN_MS) === null
    ? keyOf(view)
    : null;
}

function keyOf({ state }: ClusterView): string {
  return `return ${state.reign?.epoch}`;
}

/** Obstacles that need a person come first, then those that time removes. */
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
  // By the last look, however old: the warning lasts while the window is closed.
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
