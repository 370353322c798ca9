/**
 * Pure decisions about break-glass access: what a member does on its host, and when the leader records the
 * end of a grant.
 *
 * Two rules make the access safe. A grant's role is created only after the supervisor has confirmed that it
 * enforces (guards) the grant's expiry. And every break-glass role without an open grant is removed, whoever
 * created it.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import {
  APPROVAL_WAIT_MS_MAX,
  type BreakGlassGrant,
  type BreakGlassRole,
  type BreakGlassStatus,
  expiresAtMs,
  isOpen,
  type SupervisedGrant,
  type SupervisedGrantStatus,
} from "../../cluster/roles/break-glass.ts";
import type { LocalBreakGlassRecord } from "../../cluster/roles/local-access.ts";
import type { ClusterState } from "../../cluster/state.ts";

export interface BreakGlassView {
  readonly grants: readonly BreakGlassGrant[];
  /** The grants whose expiry the supervisor enforces. */
  readonly guarded: readonly SupervisedGrantStatus[];
  /** Returns how long this member has known a grant to be open, by the member's own clock. */
  readonly knownMs: (grantId: string) => number;
  /** True if this member is the primary, and its PostgreSQL accepts writes. */
  readonly isPrimary: boolean;
  /** The break-glass roles in PostgreSQL. Null if they are not known. */
  readonly roles: readonly BreakGlassRole[] | null;
  readonly nowWallMs: number;
}

export type BreakGlassStep =
  | { readonly kind: "guard"; readonly grants: readonly SupervisedGrant[]; readonly reason: string }
  | {
      readonly kind: "open-role";
      readonly role: string;
      readonly verifier: string;
      readonly validUntilMs: number;
      readonly reason: string;
    }
  | { readonly kind: "close-role"; readonly role: string; readonly reason: string };

/**
 * How long an ended grant is still sent to the supervisor, so that `pg_hba.conf` keeps rejecting its role.
 */
const REJECT_ENDED_GRANT_MS = 3_600_000;
/** How long a role that is already locked may stay, so that a new grant's role is created first. */
const NEW_GRANT_PRIORITY_MS = 15_000;

/** Returns the member's next steps, in order. Each step can be repeated without harm. */
export function decideBreakGlass(view: BreakGlassView): readonly BreakGlassStep[] {
  return [...decideSupervisorUpdate(view), ...decideRoles(view)];
}

/**
 * Returns a step that sends the grants to the supervisor, if the supervisor's list differs from the cluster
 * state.
 */
function decideSupervisorUpdate({
  grants,
  guarded,
  knownMs,
  nowWallMs,
}: BreakGlassView): readonly BreakGlassStep[] {
  const grantsToGuard = grants.flatMap((grant) => {
    const expiryMs = expiresAtMs(grant);
    const hasEndedLongAgo = grant.ended !== null && nowWallMs - grant.ended.atMs > REJECT_ENDED_GRANT_MS;
    if (expiryMs === null || hasEndedLongAgo) return [];
    const { id, role, address, durationMs, ended } = grant;
    return [
      { id, role, address, durationMs, expiresAtMs: expiryMs, isOver: ended !== null, knownMs: knownMs(id) },
    ];
  });
  const isSame =
    guarded.length === grantsToGuard.length &&
    grantsToGuard.every((grant) =>
      isSupervisedAsExpected(
        grant,
        guarded.find(({ id }) => id === grant.id),
      ),
    );
  return isSame
    ? []
    : [{ kind: "guard", grants: grantsToGuard, reason: "the supervisor's list of access is out of date" }];
}

function isSupervisedAsExpected(
  expected: SupervisedGrant,
  status: SupervisedGrantStatus | undefined,
): boolean {
  if (status === undefined || status.durationMs !== expected.durationMs) return false;
  return status.expiresAtMs === expected.expiresAtMs && (!expected.isOver || status.remainingMs === null);
}

function decideRoles(view: BreakGlassView): readonly BreakGlassStep[] {
  const { isPrimary, roles, grants } = view;
  if (!isPrimary || roles === null) return [];
  const activeGrants = grants.filter((grant) => isActive(view, grant));
  // A removal can wait for the application's locks, and somebody in an emergency is waiting for the new role.
  const isRoleAwaited = grants.some(
    (grant) =>
      isOpen(grant) &&
      view.knownMs(grant.id) < NEW_GRANT_PRIORITY_MS &&
      !roles.some(({ name }) => name === grant.role),
  );
  const rolesDue = isRoleAwaited ? roles.filter((role) => role.isOpen) : roles;
  const closeSteps = rolesDue.flatMap(({ name }): BreakGlassStep[] =>
    activeGrants.some(({ role }) => role === name)
      ? []
      : [{ kind: "close-role", role: name, reason: whyNoActiveGrant(view, name) }],
  );
  const openSteps = activeGrants.flatMap((grant): BreakGlassStep[] => {
    const validUntilMs = expiresAtMs(grant);
    const existingRole = roles.find(({ name }) => name === grant.role);
    if (grant.verifier === null || validUntilMs === null) return [];
    if (existingRole?.isOpen === true && existingRole.validUntilMs === validUntilMs) return [];
    const reason =
      existingRole === undefined ? "the access was granted" : "the role differs from the granted access";
    return [{ kind: "open-role", role: grant.role, verifier: grant.verifier, validUntilMs, reason }];
  });
  return [...closeSteps, ...openSteps];
}

/**
 * Checks whether a grant is open and unexpired, and this host's supervisor is enforcing an expiry that is
 * still in the future.
 */
function isActive({ guarded, nowWallMs }: BreakGlassView, grant: BreakGlassGrant): boolean {
  const guardStatus = guarded.find(({ id }) => id === grant.id);
  return isOpen(grant) && nowWallMs < (expiresAtMs(grant) ?? 0) && guardStatus?.remainingMs != null;
}

/** Returns why a break-glass role has no active grant, as the reason for removing the role. */
function whyNoActiveGrant({ grants, guarded }: BreakGlassView, role: string): string {
  const grant = grants.find((each) => each.role === role);
  if (grant === undefined) return "no break-glass access is known for this role";
  if (grant.ended !== null) return `its break-glass access has ended: ${grant.ended.why}`;
  const why = guarded.find(({ id }) => id === grant.id)?.why;
  return why ?? "this host's supervisor does not enforce its expiry yet";
}

/**
 * Returns the command with which the leader records the end of a grant, or null if no grant has to end. A
 * grant ends if it was not approved in time, or if its time is over by the leader's wall clock or by the
 * clock of the primary's host.
 */
export function decideGrantEnd(
  grants: readonly BreakGlassGrant[],
  primary: BreakGlassStatus | undefined,
  nowWallMs: number,
): Change | null {
  for (const grant of grants) {
    if (grant.ended !== null) continue;
    const expiryMs = expiresAtMs(grant);
    if (expiryMs === null && nowWallMs - grant.requestedAtMs >= APPROVAL_WAIT_MS_MAX)
      return { kind: "end-break-glass", grantId: grant.id, why: "not-approved" };
    const guardStatus = primary?.grants.find(({ id }) => id === grant.id);
    const isOverOnPrimary = guardStatus?.remainingMs === null && guardStatus.durationMs === grant.durationMs;
    if (expiryMs !== null && (nowWallMs >= expiryMs || isOverOnPrimary))
      return { kind: "end-break-glass", grantId: grant.id, why: "expired" };
  }
  return null;
}

/**
 * Splits a host's records of local access. `told` has the ids of the records that are already in the cluster
 * state, and `changes` has the commands that add the others.
 */
export function decideLocalAccess(
  { localAccess = [] }: ClusterState,
  memberId: MemberId,
  records: readonly LocalBreakGlassRecord[],
): { readonly told: readonly string[]; readonly changes: readonly Change[] } {
  const isRecorded = ({ id }: LocalBreakGlassRecord) => localAccess.some((recorded) => recorded.id === id);
  return {
    told: records.filter(isRecorded).map(({ id }) => id),
    changes: records
      .filter((access) => !isRecorded(access))
      .map((access) => ({ kind: "note-local-access", access: { ...access, memberId } })),
  };
}
