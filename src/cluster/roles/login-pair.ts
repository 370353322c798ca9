/**
 * Rotates the password of a role without an outage (`roadmap/0013-login-pairs.md`).
 *
 * The role `app` gets two login roles, `app_a` and `app_b`, which receive the new password alternately. After
 * a rotation, the previous login keeps working for a time, which is called the overlap. At the first rotation
 * the previous login is the role itself, so a role that is in use gets its two logins without an outage.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { type DeclaredSpec, type Login, type LoginPair, type RoleSpec, roleSpecOf } from "./declared.ts";

export const OVERLAP_SECONDS_DEFAULT = 86_400;
export const OVERLAP_SECONDS_MAX = 31_536_000;

type RoleFields = Omit<RoleSpec, "since">;

/** Returns the name that a login has on the server. */
export function loginName(role: string, login: Login): string {
  return login === "self" ? role : `${role}_${login}`;
}

/**
 * Returns whether the previous login still works (`overlapping`). Times can be compared as strings, because
 * all are in UTC with milliseconds.
 */
export function previousLoginState({ previous }: LoginPair, now: string): "overlapping" | "ended" {
  return now < previous.until ? "overlapping" : "ended";
}

/**
 * Returns the names of the roles whose overlap has ended, as one string. The string changes when another
 * overlap ends.
 */
export function expiredOldPasswordsKey({ roles = {} }: DeclaredSpec, now: string): string {
  return Object.entries(roles)
    .filter(([, { logins }]) => logins !== undefined && previousLoginState(logins, now) === "ended")
    .map(([name]) => name)
    .join("\n");
}

/**
 * Rotates the password: the next login gets the new verifier, and the previous login gets an expiry.
 * @param until when the previous login expires.
 * @returns an error during an overlap, because a third password would end a login that may still be in use.
 */
export function withRotatedPassword(
  role: RoleFields,
  verifier: string,
  now: string,
  until: string,
): Result<RoleFields, "overlap-goes-on"> {
  const { login, password, validUntil, rotation, logins, ...rest } = role;
  const roleWithRotation = { ...rest, rotation: rotation ?? { overlapSeconds: OVERLAP_SECONDS_DEFAULT } };
  if (logins === undefined) {
    // A role that could not log in needs no overlap. If the role's password expires before `until`, that
    // earlier expiry stays.
    const previousExpiry = login === false ? now : earlierOf(until, validUntil ?? null);
    const selfVerifierField = typeof password === "string" ? { selfVerifier: password } : {};
    const previous = { login: "self" as const, until: previousExpiry };
    return ok({
      ...roleWithRotation,
      logins: { newest: "a", previous, ...selfVerifierField, aVerifier: verifier },
    });
  }
  if (previousLoginState(logins, now) === "overlapping") return err("overlap-goes-on");
  const { newest, selfVerifier: _, ...retainedFields } = logins;
  const next = newest === "a" ? "b" : "a";
  const previous = { login: newest, until };
  return ok({
    ...roleWithRotation,
    logins: { ...retainedFields, newest: next, previous, [`${next}Verifier`]: verifier },
  });
}

/**
 * Replaces the newest password, for a user who has lost it. The expiry of the previous login does not change.
 */
export function withNewestPasswordReplaced(
  role: RoleFields,
  logins: LoginPair,
  verifier: string,
): RoleFields {
  return { ...role, logins: { ...logins, [`${logins.newest}Verifier`]: verifier } };
}

/**
 * Changes the expiry of the previous login. Returns an error if that login has already expired, because its
 * expiry is final.
 */
export function withOverlapEndingAt(
  role: RoleFields,
  logins: LoginPair,
  now: string,
  until: string,
): Result<RoleFields, "overlap-over"> {
  if (previousLoginState(logins, now) === "ended") return err("overlap-over");
  return ok({ ...role, logins: { ...logins, previous: { ...logins.previous, until } } });
}

/**
 * Carries the state of the rotation over to a new declaration of the role, which cannot set that state
 * itself. A declaration without `rotation` ends the rotation.
 */
export function withRotationStateCarriedOver(before: RoleFields | null, role: RoleFields): RoleFields {
  const { logins: _, ...rest } = role;
  if (before?.logins === undefined || before.isAbsent === true) return rest;
  // A declaration that drops the role retains the rotation's state without the verifiers, so that the logins
  // are dropped too without being named.
  const { newest, previous } = before.logins;
  if (rest.isAbsent === true) return { ...rest, logins: { newest, previous } };
  return rest.rotation === undefined ? rest : { ...rest, logins: before.logins };
}

/** Returns what is wrong with the declaration of a role with password rotation, or null if it is valid. */
export function validateRotation(name: string, role: RoleFields): string | null {
  const { rotation, logins, login, password, validUntil, replication } = role;
  if (rotation === undefined) return null;
  const { overlapSeconds } = rotation;
  if (!Number.isInteger(overlapSeconds) || overlapSeconds < 0 || overlapSeconds > OVERLAP_SECONDS_MAX)
    return `rotation: overlapSeconds must be from 0 to ${OVERLAP_SECONDS_MAX}`;
  if (new TextEncoder().encode(loginName(name, "a")).length > 63)
    return `rotation: the login name ${loginName(name, "a")} would be longer than 63 bytes`;
  if (replication === true) return "rotation: not possible for a role with the REPLICATION attribute";
  const setsLoginFields = login === true || password !== undefined || validUntil !== undefined;
  return logins !== undefined && setsLoginFields
    ? `its password is rotated between two logins, so login, password and validUntil cannot be set: use 'guacamole role rotate'`
    : null;
}

/**
 * Returns an error message if a login of a rotated role is also declared as a separate role, and null
 * otherwise.
 */
export function validateLoginNames(declared: DeclaredSpec | null): string | null {
  for (const [name, { rotation, logins }] of Object.entries(declared?.roles ?? {})) {
    if (rotation === undefined && logins === undefined) continue;
    for (const suffix of ["a", "b"] as const) {
      const login = loginName(name, suffix);
      if (roleSpecOf(declared ?? undefined, login) !== null)
        return `${login} is a login of ${name}, whose password is rotated, so it cannot be managed as a separate role`;
    }
  }
  return null;
}

function earlierOf(a: string, b: string | null): string {
  return b !== null && b < a ? b : a;
}
