/**
 * Applies an operator's requests to stop PostgreSQL on one member, and to start it again. The member's field
 * `stopped` is in the cluster state, so PostgreSQL stays stopped after a reboot. The leader first takes the
 * member out of the synchronous standbys (`roadmap/0017-upstreams.md`).
 */

import { type ApplyResult, accept, type ChangeOf, event, refuse, withMember } from "../applied.ts";
import type { Command } from "../command.ts";
import { admitOperation } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { type Member, shouldRun } from "../member.ts";
import type { EpochState } from "../safety/epoch-state.ts";
import { followedEpochStateOf } from "../site/source-epoch.ts";
import { isOnlyPossibleStandbyLeader } from "../site/standby-leader.ts";
import { wouldCommitsWait } from "../spec/spec.ts";
import { type ClusterState, memberById } from "../state.ts";

/** Records that the member is to be stopped, unless commits would block without it. */
export function stopMember(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"stop-member">,
): ApplyResult {
  const { memberId, operationId, reason, isHostAway } = change;
  const [member, reign] = [memberById(state, memberId), followedEpochStateOf(state)];
  if (member === undefined) return refuse(state, "member-unknown");
  if (reign === null) return refuse(state, "not-initialized");
  if (member.kind !== "data") return refuse(state, "member-unsuitable");
  if (member.isLeaving) return refuse(state, "member-leaving");
  if (member.stopped !== undefined) return refuse(state, "member-stopped");
  const started = admitOperation(state, command, {
    id: operationId,
    kind: "stop",
    memberId,
    phase: "stopping",
    line: line("member.stopping", { member: member.name }),
  });
  if (!started.ok) return started.error;
  if (state.following != null && isOnlyPossibleStandbyLeader(state, memberId))
    return refuse(state, "last-head");
  if (state.following == null && wouldBlockCommits(state, reign, memberId))
    return refuse(state, "stop-would-block");
  const stopped = {
    by: command.by,
    atMs: command.atMs,
    ...(reason === undefined ? {} : { reason }),
    ...(isHostAway === true ? { isHostAway } : {}),
  };
  return accept(
    withMember(started.value, { ...member, stopped }),
    event(command, "member.stopping", {
      member: member.name,
      operation: operationId,
      reason: reason ?? null,
      isHostAway: isHostAway === true,
    }),
  );
}

/**
 * Checks whether commits would block without this member. One of the remaining members must be the primary,
 * and a commit needs `k` of the others, unless the spec allows `k` to be reduced.
 */
function wouldBlockCommits({ members, spec }: ClusterState, reign: EpochState, id: Member["id"]): boolean {
  const remaining = members.filter((each) => each.id !== id && each.kind === "data" && shouldRun(each));
  const { k } = reign.pendingCohort ?? reign.cohort;
  return remaining.length === 0 || wouldCommitsWait(spec, k, remaining.length - 1);
}

/**
 * Clears the member's field `stopped`. The member then starts PostgreSQL by itself, and follows the primary.
 */
export function startMember(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"start-member">,
): ApplyResult {
  const { memberId, operationId } = change;
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  if (member.isLeaving) return refuse(state, "member-leaving");
  if (member.stopped === undefined) return refuse(state, "member-not-stopped");
  if (state.wayBack?.memberId === memberId) return refuse(state, "way-back-open");
  const started = admitOperation(state, command, {
    id: operationId,
    kind: "start",
    memberId,
    phase: "starting",
    line: line("member.starting", { member: member.name }),
  });
  if (!started.ok) return started.error;
  return accept(
    withStoppedFlagCleared(started.value, memberId),
    event(command, "member.starting", { member: member.name, operation: operationId }),
  );
}

/** Returns the state without the member's field `stopped`. */
export function withStoppedFlagCleared(state: ClusterState, id: Member["id"]): ClusterState {
  const member = memberById(state, id);
  if (member?.stopped === undefined) return state;
  const { stopped: _stopped, ...running } = member;
  return withMember(state, running);
}
