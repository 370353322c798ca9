/**
 * Decides the leader's part when an operator stops or starts a member's PostgreSQL: the switchover before a
 * primary stops, and the completion of each operation. `decide-sync-standbys.ts` takes the member out of the
 * synchronous standbys, and the member stops its server itself (`decide-member.ts`).
 */

import { childSwitchoverId } from "../../cluster/failover/apply-switchover.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { followedEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { isNeededByEpoch, memberById, memberName, type Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finishOperation, hold } from "../cluster-decision.ts";
import {
  type ClusterView,
  hasRecentContact,
  isHostInMaintenance,
  msSinceContact,
  recentStatusOf,
} from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import { OBSTACLE_WAIT_MS, whyNoSwitchover } from "../failover/decide-schedule.ts";
import { decideSwitchoverStart } from "../failover/start-switchover.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { whyNotBackInStandbyCluster } from "../site/back-in-service.ts";

/**
 * How long a stop waits for an unresponsive member. The operation then succeeds, and the member stops its
 * PostgreSQL when it is back.
 */
const UNRESPONSIVE_MEMBER_WAIT_MS_MAX = 10_000;

/**
 * Decides the next step of a running stop or start.
 * @param otherwise is the leader's decision without these operations. A switchover waits while that decision
 * is a hold for a problem.
 * @returns null if nothing is due, or if `otherwise` should apply.
 */
export function decideStop(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { operations } = view.state;
  const reign = followedEpochStateOf(view.state);
  if (reign === null || reign.fence !== null) return null;
  for (const operation of operations) {
    const member = operation.status === "running" ? memberById(view.state, operation.memberId) : undefined;
    if (member === undefined) continue;
    const decision =
      operation.kind === "stop"
        ? decideStopping(view, reign, { operation, member, otherwise })
        : operation.kind === "start"
          ? decideStarting(view, reign, operation, member)
          : null;
    if (decision !== null) return decision;
  }
  return null;
}

interface StopContext {
  readonly operation: Operation;
  readonly member: Member;
  readonly otherwise: ClusterDecision;
}

function decideStopping(view: ClusterView, reign: EpochState, stop: StopContext): ClusterDecision | null {
  const { operation, member } = stop;
  if (reign.primaryId === member.id) return switchOverBeforeStop(view, reign, stop);
  // A leader whose host goes into maintenance mode is about to transfer the leadership, and the next leader
  // completes the operation.
  const isDepartingLeader =
    member.id === view.selfId && isHostInMaintenance(view.state, member.id) && hasOtherVoter(view);
  if (isDepartingLeader) return null;
  const isStopped = recentStatusOf(view, member.id)?.reason === "stopped-by-operator";
  const maintenanceSuffix = member.stopped?.isHostAway === true ? "; its host can be switched off" : "";
  if (isStopped)
    return finishStopOrStart(
      operation,
      "succeeded",
      `PostgreSQL on ${member.name} is stopped${maintenanceSuffix}`,
    );
  return msSinceContact(view, member.id) < UNRESPONSIVE_MEMBER_WAIT_MS_MAX ||
    isNeededByEpoch(view.state, member.id)
    ? null
    : finishStopOrStart(
        operation,
        "succeeded",
        `${member.name} does not answer; it stops PostgreSQL when it is back`,
      );
}

function hasOtherVoter(view: ClusterView): boolean {
  return view.voterIds.some(
    (id) => id !== view.selfId && hasRecentContact(view, id) && !isHostInMaintenance(view.state, id),
  );
}

/**
 * Switches over, because the primary stops only after another member has taken over. The switchover is
 * attempted once per epoch.
 */
function switchOverBeforeStop(
  view: ClusterView,
  reign: EpochState,
  { operation, otherwise }: StopContext,
): ClusterDecision | null {
  const { primaryId, epoch } = reign;
  if (view.state.switchover !== null) return null;
  const giveUp = (why: string) =>
    finishStopOrStart(operation, "failed", `${memberName(view.state, primaryId)} stays primary: ${why}`);
  const id = childSwitchoverId(operation.id, epoch);
  const earlierSwitchover = operationById(view.state, id);
  if (earlierSwitchover?.status === "running") return null;
  if (earlierSwitchover !== undefined)
    return giveUp(
      `the switchover did not succeed: ${earlierSwitchover.log.at(-1)?.message ?? earlierSwitchover.phase}`,
    );
  const mayStillWait =
    view.nowWallMs - operation.startedAtMs < OBSTACLE_WAIT_MS ||
    view.nowMs - view.leadingSinceMs < OBSTACLE_WAIT_MS;
  const problem = whyNoSwitchover(view, otherwise);
  if (problem !== null && !mayStillWait) return giveUp(problem);
  if (problem !== null) return otherwise.reason === "steady" ? hold("stop-waiting", problem) : null;
  const { target, why } = chooseTarget(view, reign, { id, occasion: "needed" });
  if (target === null) return mayStillWait ? hold("stop-waiting", why) : giveUp(why);
  return decideSwitchoverStart(
    view,
    reign,
    { id, targetId: target.id, reason: "stop-by-switchover" },
    giveUp,
  );
}

/**
 * Completes a start once the member is back in service. There is no timeout here, because the replay before a
 * member streams grows with the WAL that it has missed. `decide-overdue.ts` fails a start that makes no
 * progress.
 */
function decideStarting(
  view: ClusterView,
  reign: EpochState,
  operation: Operation,
  member: Member,
): ClusterDecision | null {
  const { id, name } = member;
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const { following } = view.state;
  const isBack =
    following != null
      ? whyNotBackInStandbyCluster(view, following, member) === null
      : primary?.kind === "primary" &&
        (id === reign.primaryId
          ? isWritable(view.state, id, primary)
          : isReceivingWal(view, reign, primary, member));
  return isBack ? finishStopOrStart(operation, "succeeded", `PostgreSQL on ${name} is running`) : null;
}

function finishStopOrStart(
  { id }: Operation,
  status: "succeeded" | "failed",
  message: string,
): ClusterDecision {
  return finishOperation(id, status, message, "stop-ended");
}
