/** What a member does whose PostgreSQL an operator has stopped (`roadmap/0017-upstreams.md`). */
import { isNamedByReign, memberById, type Reign } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";
import { drainFirst } from "../pooler/planned-stop.ts";
import { checkpointFirst, stopStandby } from "./planned-stops.ts";

/**
 * An operator stopped this member. Null: nobody did, or it still runs because a commit may rest on it. Until the stop has ended, that is
 * also the case while the epoch is not settled: a former primary may be the only other member with a commit.
 */
export function decideStoppedMember(view: MemberView): Plan | null {
  const { state, selfId, postgres, isBeingStarted } = view;
  const stopped = memberById(state, selfId)?.stopped;
  if (stopped === undefined || isNamedByReign(state, selfId)) return null;
  const isUnderWay = state.operations.some(
    ({ kind, status, memberId }) => kind === "stop" && status === "running" && memberId === selfId,
  );
  if (isUnderWay && !isSettled(state.reign)) return null;
  const stop = stopStandby(view);
  if (postgres.kind === "standby") return act("stopping", checkpointFirst(view), ...drainFirst(view), stop);
  if (postgres.kind === "starting" || postgres.kind === "unresponsive") return act("stopping", stop);
  if (isBeingStarted === true) return wait("stopping", null, "urgent");
  return wait("stopped-by-operator", stopped.reason ?? null);
}

/** Every acknowledged commit is on the primary and on standbys of its present cohort. */
export function isSettled(reign: Reign | null): boolean {
  if (reign === null || reign.fence !== null) return false;
  return reign.pendingCohort === null && reign.inheritedRules.length === 0;
}
