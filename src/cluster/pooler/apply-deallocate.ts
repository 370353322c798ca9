/**
 * Records failed `DEALLOCATE` statements in the cluster state. `failed-deallocate.ts` explains why such a
 * failure can lose commits.
 */
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { changeSpec } from "../failover/apply-policy.ts";
import { type ClusterState, memberById } from "../state.ts";
import { type FailedDeallocate, roleOfLogin } from "./failed-deallocate.ts";
import { isModeChosen, pooledRoleOf, poolerOf, poolerSpecByLogin } from "./pooler-spec.ts";

/**
 * The most roles that are recorded by name. The failures of further roles are recorded as those of an unknown
 * role.
 */
const RECORDED_ROLES_MAX = 19;

/** Returns the recorded failures that no operator has confirmed yet, one for each role. */
export function failedDeallocates({ unconfirmed = [] }: ClusterState): readonly FailedDeallocate[] {
  return unconfirmed.flatMap(({ deallocate }) => deallocate ?? []);
}

/**
 * Records a failure, or extends the role's record. Only commands of earlier releases ask to move the role
 * to session pooling, which happens unless somebody has chosen its mode meanwhile.
 */
export function recordFailedDeallocate(
  state: ClusterState,
  command: Command,
  { memberId, failure, moves }: ChangeOf<"note-deallocate">,
): ApplyResult {
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const recordedRoles = failedDeallocates(state).flatMap(({ role }) => role ?? []);
  const canRecordByName =
    recordedRoles.length < RECORDED_ROLES_MAX || recordedRoles.some((each) => each === failure.role);
  const role = canRecordByName ? failure.role : null;
  const earlierRecord = failedDeallocates(state).find((each) => each.role === role);
  // A standby cluster moves no role, because its spec may be the other site's.
  const isMoved =
    moves && state.following == null && role !== null && !isModeChosen(poolerSpecByLogin(state.spec), role);
  const deallocate: FailedDeallocate = {
    ...earlierRecord,
    ...failure,
    role,
    sinceMs: Math.min(failure.sinceMs, earlierRecord?.sinceMs ?? failure.sinceMs),
    untilMs: Math.max(failure.untilMs, earlierRecord?.untilMs ?? failure.untilMs),
    ...(isMoved ? { isMoved } : {}),
  };
  const otherEntries = (state.unconfirmed ?? []).filter((each) => each.deallocate?.role !== role);
  const entry = { subject: "lost-commits", atMs: command.atMs, by: command.by, deallocate } as const;
  const stateWithRecord = { ...state, unconfirmed: [...otherEntries, entry] };
  const { statement, sinceMs } = failure;
  const fields = { member: member.name, role, statement, sinceMs, isMoved };
  const events =
    earlierRecord === undefined || isMoved ? [event(command, "pooler.deallocate-failed", fields)] : [];
  if (!isMoved) return accept(stateWithRecord, ...events);
  const moveResult = moveToSessionPooling(stateWithRecord, command, roleOfLogin(state.spec, role));
  return { ...moveResult, events: [...events, ...moveResult.events] };
}

function moveToSessionPooling(state: ClusterState, command: Command, role: string): ApplyResult {
  const pooler = poolerOf(state.spec);
  const roles = { ...pooler.roles, [role]: { ...pooledRoleOf(pooler, role), mode: "session" as const } };
  const spec = { ...state.spec, pooler: { ...pooler, roles } };
  return changeSpec(state, command, { kind: "change-spec", generation: state.generation, spec });
}
