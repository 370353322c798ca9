/**
 * Removes a member in steps:
 * 1. `remove-member` sets its flag `isLeaving`.
 * 2. The leader takes it out of the synchronous standbys, and then out of the Raft group.
 * 3. `forget-member` deletes it. Only a tombstone remains, so that its id can never take part again.
 */

import type { MemberId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type ApplyResult, accept, type ChangeOf, event, refuse, withMember } from "../applied.ts";
import type { Command } from "../command.ts";
import { admitOperation } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { closeOperation, runningOperationsOn } from "../history/operations.ts";
import { type Member, shouldRun } from "../member.ts";
import { isPasswordFrozen } from "../site/member-login.ts";
import { isOnlyPossibleStandbyLeader } from "../site/standby-leader.ts";
import { type ClusterState, isNeededByEpoch, memberById, type RemovedMember } from "../state.ts";

/** How many removed members are remembered. The oldest are dropped first. */
const REMOVED_MAX = 200;

/** Starts the removal of a member, unless something prevents it. */
export function removeMember(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"remove-member">,
): ApplyResult {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const started = startRemoval(state, command, member, change.operationId);
  if (!started.ok) return started.error;
  if (state.members.every(({ id, isLeaving }) => id === member.id || isLeaving))
    return refuse(state, "last-member");
  if (isOnlyPossibleStandbyLeader(state, member.id)) return refuse(state, "last-head");
  return accept(
    started.value,
    event(command, "member.removing", {
      member: member.name,
      memberId: member.id,
      operation: change.operationId,
    }),
  );
}

/**
 * Sets the member's flag `isLeaving`, and starts an operation that shows the progress. The error is the
 * refusal of the command.
 */
export function startRemoval(
  state: ClusterState,
  command: Command,
  member: Member,
  operationId: string,
): Result<ClusterState, ApplyResult> {
  if (member.isLeaving) return err(refuse(state, "member-leaving"));
  if (state.reign?.primaryId === member.id) return err(refuse(state, "member-is-primary"));
  if (isPasswordFrozen(state)) return err(refuse(state, "password-unshared"));
  const started = admitOperation(state, command, {
    id: operationId,
    kind: "remove",
    memberId: member.id,
    phase: "leaving",
    line: line("member.removing", { member: member.name }),
  });
  return started.ok ? ok(withMember(started.value, { ...member, isLeaving: true })) : started;
}

/** Completes a removal. Only a tombstone of the member remains. */
export function forgetMember(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"forget-member">,
): ApplyResult {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const isNeeded = isNeededByEpoch(state, member.id) || state.following?.headId === member.id;
  if (!member.isLeaving || isNeeded) return refuse(state, "member-needed");
  const [operation] = runningOperationsOn(state, member.id, "remove");
  const finalLine = line("member.removed", { member: member.name });
  const closed =
    operation === undefined ? state : closeOperation(state, command, operation.id, "succeeded", finalLine);
  return accept(
    withoutMembers(closed, command, [member]),
    event(command, "member.removed", { member: member.name, memberId: member.id }),
  );
}

/**
 * Records that a removed member has erased the cluster's secrets. Several members propose this command, so a
 * repetition changes nothing.
 */
export function recordSecretsErased(
  state: ClusterState,
  command: Command,
  { memberId }: ChangeOf<"note-erased">,
): ApplyResult {
  const { removed = [] } = state;
  const tombstone = removed.find(({ id }) => id === memberId);
  if (tombstone === undefined) return refuse(state, "member-unknown");
  if (tombstone.isErased === true) return accept(state);
  return accept(
    {
      ...state,
      removed: removed.map((each) => (each === tombstone ? { ...tombstone, isErased: true } : each)),
    },
    event(command, "member.erased", { member: tombstone.name, memberId }),
  );
}

/** Replaces members with tombstones, and drops the join tokens that were bound to them. */
export function withoutMembers(
  state: ClusterState,
  command: Command,
  removedMembers: readonly Member[],
): ClusterState {
  const ids = new Set(removedMembers.map(({ id }) => id));
  const tombstones = removedMembers.map(
    ({ id, name, standbyName }): RemovedMember => ({
      id,
      name,
      ...(standbyName === undefined ? {} : { standbyName }),
      atMs: command.atMs,
    }),
  );
  return {
    ...state,
    members: state.members.filter(({ id }) => !ids.has(id)),
    removed: [...(state.removed ?? []), ...tombstones].slice(-REMOVED_MAX),
    joinTokens: state.joinTokens.filter(({ replaces }) => replaces === undefined || !ids.has(replaces)),
  };
}

/**
 * Cancels the removal or the stop of a member that has been chosen as successor. It was the only member with
 * every commit, which matters more than the operator's request.
 */
export function cancelRemovalOrStop(state: ClusterState, command: Command, id: MemberId): ClusterState {
  const member = memberById(state, id);
  if (member === undefined || shouldRun(member)) return state;
  const { isLeaving: _isLeaving, stopped: _stopped, ...retainedMember } = member;
  const [operation] = runningOperationsOn(state, id, "remove", "stop");
  const nextState = withMember(state, retainedMember);
  const why = line("member.needed-as-primary", { member: member.name });
  return operation === undefined
    ? nextState
    : closeOperation(nextState, command, operation.id, "failed", why);
}
