/**
 * Operators stop PostgreSQL on one member, and start it again. The mark stays in the cluster state, so the member stays stopped after a
 * reboot. The leader takes the member out of the cohort first (`roadmap/0017-upstreams.md`).
 */

import { type Applied, accept, type ChangeOf, event, refuse, withMember } from "../applied.ts";
import type { Command, RefusalCode } from "../command.ts";
import { line } from "../history/operation-lines.ts";
import { beginOperation, closeOperation, isBusy } from "../history/operations.ts";
import { type Member, shouldRun } from "../member.ts";
import { reignFollowedBy } from "../site/followed-reign.ts";
import { isOnlyHead } from "../site/heads.ts";
import { mayDegrade } from "../spec/spec.ts";
import { type ClusterState, memberById, type Reign } from "../state.ts";

/** Marks a member as stopped, unless another operation is about it or commits would wait. */
export function stopMember(state: ClusterState, command: Command, change: ChangeOf<"stop-member">): Applied {
  const { memberId, operationId, reason, isHostAway } = change;
  const before = withoutOpposite(state, command, change, "start");
  const objection = whyNotStop(before, memberId);
  const member = memberById(before, memberId);
  if (objection !== null || member === undefined) return refuse(state, objection ?? "member-unknown");
  const begun = beginOperation(before, command, {
    id: operationId,
    kind: "stop",
    memberId,
    phase: "stopping",
    line: line("member.stopping", { member: member.name }),
  });
  const stopped = {
    by: command.by,
    atMs: command.atMs,
    ...(reason === undefined ? {} : { reason }),
    ...(isHostAway === true ? { isHostAway } : {}),
  };
  return accept(
    withMember(begun, { ...member, stopped }),
    event(command, "member.stopping", {
      member: member.name,
      operation: operationId,
      reason: reason ?? null,
      isHostAway: isHostAway === true,
    }),
  );
}

function whyNotStop(state: ClusterState, id: Member["id"]): RefusalCode | null {
  const [reign, { restart, switchover }] = [reignFollowedBy(state), state];
  const member = memberById(state, id);
  if (member === undefined) return "member-unknown";
  if (reign === null) return "not-initialized";
  if (member.kind !== "data") return "member-unsuitable";
  if (member.isLeaving) return "member-leaving";
  if (member.stopped !== undefined) return "member-stopped";
  if (isBusy(state, id) || restart != null || switchover !== null) return "operation-running";
  if (state.following != null) return isOnlyHead(state, id) ? "last-head" : null;
  return wouldBlock(state, reign, id) ? "stop-would-block" : null;
}

/** One of the members that are left is the primary, and a commit needs k of the others. */
function wouldBlock({ members, spec }: ClusterState, reign: Reign, id: Member["id"]): boolean {
  const left = members.filter((each) => each.id !== id && each.kind === "data" && shouldRun(each));
  const { k } = reign.pendingCohort ?? reign.cohort;
  return left.length === 0 || (left.length - 1 < k && !mayDegrade(spec));
}

/** Removes the mark: the member starts PostgreSQL by itself, and follows the primary. */
export function startMember(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"start-member">,
): Applied {
  const { memberId, operationId } = change;
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  if (member.isLeaving) return refuse(state, "member-leaving");
  if (member.stopped === undefined) return refuse(state, "member-not-stopped");
  if (state.wayBack?.memberId === memberId) return refuse(state, "way-back-open");
  const begun = beginOperation(withoutOpposite(state, command, change, "stop"), command, {
    id: operationId,
    kind: "start",
    memberId,
    phase: "starting",
    line: line("member.starting", { member: member.name }),
  });
  return accept(
    withoutStop(begun, memberId),
    event(command, "member.starting", { member: member.name, operation: operationId }),
  );
}

/** The state without the mark of a stop. */
export function withoutStop(state: ClusterState, id: Member["id"]): ClusterState {
  const member = memberById(state, id);
  if (member?.stopped === undefined) return state;
  const { stopped: _stopped, ...running } = member;
  return withMember(state, running);
}

/** Whoever asks for the opposite need not wait for the end of the other operation. */
function withoutOpposite(
  state: ClusterState,
  command: Command,
  { memberId }: { readonly memberId: Member["id"] },
  kind: "stop" | "start",
): ClusterState {
  const running = state.operations.find(
    (each) => each.kind === kind && each.status === "running" && each.memberId === memberId,
  );
  const why = line("member.otherwise", { by: command.by });
  return running === undefined ? state : closeOperation(state, command, running.id, "failed", why);
}
