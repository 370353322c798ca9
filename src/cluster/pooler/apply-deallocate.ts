/**
 * Records failed `DEALLOCATE` statements in the cluster state, and moves the affected role to session
 * pooling. `failed-deallocate.ts` explains why such a failure can lose commits.
 */
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { changeSpec } from "../failover/apply-policy.ts";
import { type ClusterState, memberById } from "../state.ts";
import { type FailedDeallocate, roleOfLogin } from "./failed-deallocate.ts";
import { byLoginOf, isModeChosen, pooledRoleOf, poolerOf } from "./pooler-spec.ts";

/**
 * The most roles that are recorded by name. The failures of further roles are recorded as those of an unknown
 * role.
 */
const ROLES_MAX = 19;

/** Returns the recorded failures that no operator has confirmed yet, one for each role. */
export function failedDeallocates({ unconfirmed = [] }: ClusterState): readonly FailedDeallocate[] {
  return unconfirmed.flatMap(({ deallocate }) => deallocate ?? []);
}

/**
 * Records a failure, or extends the role's record. The role is moved to session pooling only if nobody has
 * chosen its mode meanwhile.
 */
export function noteDeallocate(
  state: ClusterState,
  command: Command,
  { memberId, failure, moves }: ChangeOf<"note-deallocate">,
): Applied {
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const named = failedDeallocates(state).flatMap(({ role }) => role ?? []);
  const hasRoom = named.length < ROLES_MAX || named.some((each) => each === failure.role);
  const role = hasRoom ? failure.role : null;
  const before = failedDeallocates(state).find((each) => each.role === role);
  // A standby cluster moves no role, because its spec may be the other site's.
  const isMoved =
    moves && state.following == null && role !== null && !isModeChosen(byLoginOf(state.spec), role);
  const deallocate: FailedDeallocate = {
    ...before,
    ...failure,
    role,
    sinceMs: Math.min(failure.sinceMs, before?.sinceMs ?? failure.sinceMs),
    untilMs: Math.max(failure.untilMs, before?.untilMs ?? failure.untilMs),
    ...(isMoved ? { isMoved } : {}),
  };
  const others = (state.unconfirmed ?? []).filter((each) => each.deallocate?.role !== role);
  const entry = { subject: "lost-commits", atMs: command.atMs, by: command.by, deallocate } as const;
  const noted = { ...state, unconfirmed: [...others, entry] };
  const { statement, sinceMs } = failure;
  const fields = { member: member.name, role, statement, sinceMs, isMoved };
  const events = before === undefined || isMoved ? [event(command, "pooler.deallocate-failed", fields)] : [];
  if (!isMoved) return accept(noted, ...events);
  const moved = moveToSessions(noted, command, roleOfLogin(state.spec, role));
  return { ...moved, events: [...events, ...moved.events] };
}

function moveToSessions(state: ClusterState, command: Command, role: string): Applied {
  const pooler = poolerOf(state.spec);
  const roles = { ...pooler.roles, [role]: { ...pooledRoleOf(pooler, role), mode: "session" as const } };
  const spec = { ...state.spec, pooler: { ...pooler, roles } };
  return changeSpec(state, command, { kind: "change-spec", generation: state.generation, spec });
}
