import { wayBackThere } from "../../cluster/site/site-major.ts";
import { isLeased, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { memberById } from "../../cluster/state.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, isHeard, runningDataMembers, silentMs } from "../cluster-view.ts";

/** A standby that is away for longer may be needed for commits. */
const ABSENT_MS_MAX = 2_000;

/**
 * Ends the way back when its time is over, and as soon as commits need its standby. Not while the new major has no primary: then the way back
 * is wanted most. Null: it stays.
 */
export function decideWayBack(view: ClusterView): ClusterDecision | null {
  const { wayBack, upgrade, reign, spec } = view.state;
  const there = wayBackThere(view.state);
  const untilMs = (wayBack ?? there)?.untilMs;
  if (untilMs === undefined || reign === null || upgrade?.phase === "ending") return null;
  // What this cluster needs of its standby is no reason for the linked site to give its data up.
  const end = (why: string, isOfMember = there !== null) =>
    propose({ kind: "end-way-back", why, ...(isOfMember ? { isOfMember } : {}) }, "way-back-ended");
  const kept = wayBack == null ? null : memberById(view.state, wayBack.memberId);
  if (kept === undefined || kept?.isLeaving === true) return end("the rollback standby is removed");
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  if (reign.fence !== null || primary?.kind !== "primary" || !isHeard(view, reign.primaryId)) return null;
  if (view.nowWallMs >= untilMs) return end("its time has expired", false);
  if (kept === null || isLeased(spec)) return null;
  const standbys = runningDataMembers(view.state).filter(
    ({ id, data }) => id !== reign.primaryId && data === "ready" && silentMs(view, id) < ABSENT_MS_MAX,
  );
  const isNeeded =
    standbys.length < synchronousStandbysOf(spec) || (primary.commitWaitMs ?? 0) > ABSENT_MS_MAX;
  return isNeeded ? end("that standby is needed for synchronous commits") : null;
}
