import { upgradedSiteRollbackWindowOf } from "../../cluster/site/site-major.ts";
import { isAsyncDurability, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { memberById } from "../../cluster/state.ts";
import { type ClusterDecision, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembersThatShouldRun,
  hasRecentContact,
  msSinceContact,
} from "../cluster-view.ts";

/**
 * If a standby is unresponsive, or a commit waits, for longer than this, commits may need the standby that
 * keeps the old data.
 */
const ABSENT_MS_MAX = 2_000;

/**
 * Decides whether to close the rollback window. The window closes when its time is over, when its standby is
 * removed, and as soon as synchronous commits need that standby. Only the removal closes it while the new
 * major version has no primary, because a rollback is needed most at that time. Returns null if the window
 * stays open.
 */
export function decideRollbackWindow(view: ClusterView): ClusterDecision | null {
  const { wayBack, upgrade, reign, spec } = view.state;
  const linkedSiteWindow = upgradedSiteRollbackWindowOf(view.state);
  const untilMs = (wayBack ?? linkedSiteWindow)?.untilMs;
  if (untilMs === undefined || reign === null || upgrade?.phase === "ending") return null;
  // This cluster's need for its standby is no reason for the linked site to give up its old data.
  const closeWindow = (why: string, isOfMember = linkedSiteWindow !== null) =>
    propose({ kind: "end-way-back", why, ...(isOfMember ? { isOfMember } : {}) }, "way-back-ended");
  const rollbackStandby = wayBack == null ? null : memberById(view.state, wayBack.memberId);
  if (rollbackStandby === undefined || rollbackStandby?.isLeaving === true)
    return closeWindow("the rollback standby is removed");
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  if (reign.fence !== null || primary?.kind !== "primary" || !hasRecentContact(view, reign.primaryId))
    return null;
  if (view.nowWallMs >= untilMs) return closeWindow("its time has expired", false);
  if (rollbackStandby === null || isAsyncDurability(spec)) return null;
  const standbys = dataMembersThatShouldRun(view.state).filter(
    ({ id, data }) => id !== reign.primaryId && data === "ready" && msSinceContact(view, id) < ABSENT_MS_MAX,
  );
  const isNeeded =
    standbys.length < synchronousStandbysOf(spec) || (primary.commitWaitMs ?? 0) > ABSENT_MS_MAX;
  return isNeeded ? closeWindow("that standby is needed for synchronous commits") : null;
}
