/**
 * Decides the leader's part when an operator stops or starts a member's PostgreSQL: the switchover before a
 * primary stops, and the completion of each operation. `decide-cohort.ts` takes the member out of the
 * synchronous standbys, and the member stops its server itself (`decide-member.ts`).
 */

import { ownSwitchoverId } from "../../cluster/failover/apply-switchover.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import { reignFollowedBy } from "../../cluster/site/followed-reign.ts";
import { isNamedByReign, memberById, memberName, type Operation, type Reign } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import { type ClusterDecision, finish, hold } from "../cluster-decision.ts";
import { type ClusterView, isHeard, isHostAway, silentMs, statusIfHeard } from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import { PATIENCE_MS, whyNoSwitchover } from "../failover/decide-schedule.ts";
import { handOver } from "../failover/hand-over.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { whyNotFollowing } from "../site/back-in-service.ts";

/**
 * How long a stop waits for an unresponsive member. The operation then succeeds, and the member stops its
 * PostgreSQL when it is back.
 */
const SILENT_MS_MAX = 10_000;

/**
 * Decides the next step of a running stop or start.
 * @param otherwise is the leader's decision without these operations. A switchover waits while that decision
 * is a hold for a problem.
 * @returns null if nothing is due, or if `otherwise` should apply.
 */
export function decideStop(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { operations } = view.state;
  const reign = reignFollowedBy(view.state);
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

interface Stop {
  readonly operation: Operation;
  readonly member: Member;
  readonly otherwise: ClusterDecision;
}

function decideStopping(view: ClusterView, reign: Reign, stop: Stop): ClusterDecision | null {
  const { operation, member } = stop;
  if (reign.primaryId === member.id) return stopPrimary(view, reign, stop);
  // A leader whose host goes into maintenance mode is about to transfer the leadership, and the next leader
  // completes the operation.
  const isLeader = member.id === view.selfId && isHostAway(view.state, member.id) && hasOtherVoter(view);
  if (isLeader) return null;
  const isStopped = statusIfHeard(view, member.id)?.reason === "stopped-by-operator";
  const after = member.stopped?.isHostAway === true ? "; its host can be switched off" : "";
  if (isStopped) return end(operation, "succeeded", `PostgreSQL on ${member.name} is stopped${after}`);
  return silentMs(view, member.id) < SILENT_MS_MAX || isNamedByReign(view.state, member.id)
    ? null
    : end(operation, "succeeded", `${member.name} does not answer; it stops PostgreSQL when it is back`);
}

function hasOtherVoter(view: ClusterView): boolean {
  return view.voterIds.some((id) => id !== view.selfId && isHeard(view, id) && !isHostAway(view.state, id));
}

/**
 * Switches over, because the primary stops only after another member has taken over. The switchover is
 * attempted once per epoch.
 */
function stopPrimary(
  view: ClusterView,
  reign: Reign,
  { operation, otherwise }: Stop,
): ClusterDecision | null {
  const { primaryId, epoch } = reign;
  if (view.state.switchover !== null) return null;
  const giveUp = (why: string) =>
    end(operation, "failed", `${memberName(view.state, primaryId)} stays primary: ${why}`);
  const id = ownSwitchoverId(operation.id, epoch);
  const before = operationById(view.state, id);
  if (before?.status === "running") return null;
  if (before !== undefined)
    return giveUp(`the switchover did not succeed: ${before.log.at(-1)?.message ?? before.phase}`);
  const isPatient =
    view.nowWallMs - operation.startedAtMs < PATIENCE_MS || view.nowMs - view.leadingSinceMs < PATIENCE_MS;
  const trouble = whyNoSwitchover(view, otherwise);
  if (trouble !== null && !isPatient) return giveUp(trouble);
  if (trouble !== null) return otherwise.reason === "steady" ? hold("stop-waiting", trouble) : null;
  const { target, why } = chooseTarget(view, reign, { id, occasion: "needed" });
  if (target === null) return isPatient ? hold("stop-waiting", why) : giveUp(why);
  return handOver(view, reign, { id, targetId: target.id, reason: "stop-by-switchover" }, giveUp);
}

/**
 * Completes a start once the member is back in service. There is no timeout here, because the replay before a
 * member streams grows with the WAL that it has missed. `decide-overdue.ts` fails a start that makes no
 * progress.
 */
function decideStarting(
  view: ClusterView,
  reign: Reign,
  operation: Operation,
  member: Member,
): ClusterDecision | null {
  const { id, name } = member;
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  const { following } = view.state;
  const isBack =
    following != null
      ? whyNotFollowing(view, following, member) === null
      : primary?.kind === "primary" &&
        (id === reign.primaryId
          ? isWritable(view.state, id, primary)
          : isReceivingWal(view, reign, primary, member));
  return isBack ? end(operation, "succeeded", `PostgreSQL on ${name} is running`) : null;
}

function end({ id }: Operation, status: "succeeded" | "failed", message: string): ClusterDecision {
  return finish(id, status, message, "stop-ended");
}
