/** Plans what a member does when an operator has stopped its PostgreSQL (`roadmap/0017-upstreams.md`). */

import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isNeededByEpoch, memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";
import { planPoolerDrain } from "../pooler/planned-stop.ts";
import { checkpointBeforeStop, stopStandby } from "./planned-stops.ts";

/**
 * Returns the plan of a member that an operator has stopped.
 *
 * Returns null if it was not stopped, or if its server must keep running because a commit may depend on it.
 * While the stop operation is running, the server also keeps running until the epoch is settled
 * (`isEpochSettled`), because a former primary may be the only other member that has some commit.
 */
export function decideStoppedMember(view: MemberView): Plan | null {
  const { state, selfId, postgres, isBeingStarted } = view;
  const stopped = memberById(state, selfId)?.stopped;
  if (stopped === undefined || isNeededByEpoch(state, selfId)) return null;
  const isStopRunning = state.operations.some(
    ({ kind, status, memberId }) => kind === "stop" && status === "running" && memberId === selfId,
  );
  if (isStopRunning && !isEpochSettled(state.reign)) return null;
  const stop = stopStandby();
  if (postgres.kind === "standby")
    return act("stopping", checkpointBeforeStop(view), ...planPoolerDrain(view), stop);
  if (postgres.kind === "starting" || postgres.kind === "unresponsive") return act("stopping", stop);
  if (isBeingStarted === true) return wait("stopping", null, "urgent");
  return wait("stopped-by-operator", stopped.reason ?? null);
}

/**
 * Checks whether the epoch (the current primary's term of office) is settled: every acknowledged commit is on
 * the primary and on its current synchronous standbys.
 */
export function isEpochSettled(reign: EpochState | null): boolean {
  if (reign === null || reign.fence !== null) return false;
  return reign.pendingCohort === null && reign.inheritedRules.length === 0;
}
