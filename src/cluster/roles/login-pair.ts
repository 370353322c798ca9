/**
 * Two roles that take turns as the login of a third, so that two passwords work for a while (`roadmap/0013-login-pairs.md`). The first
 * old login can be the role itself, so a role in use gets its two logins without an outage.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { type DeclaredSpec, type Login, type LoginPair, type RoleSpec, roleSpecOf } from "./declared.ts";

export const OVERLAP_SECONDS_DEFAULT = 86_400;
export const OVERLAP_SECONDS_MAX = 31_536_000;

type RoleFields = Omit<RoleSpec, "since">;

/** The name of a login on the server. */
export function loginName(role: string, login: Login): string {
  return login === "self" ? role : `${role}_${login}`;
}

/** Whether the old login still works. Times are compared as texts: all are UTC with milliseconds. */
export function previousState({ previous }: LoginPair, now: string): "overlapping" | "ended" {
  return now < previous.until ? "overlapping" : "ended";
}

/** The finished overlaps of a declaration, as a text that changes when another one ends. */
export function endedOverlaps({ roles = {} }: DeclaredSpec, now: string): string {
  return Object.entries(roles)
    .filter(([, { logins }]) => logins !== undefined && previousState(logins, now) === "ended")
    .map(([name]) => name)
    .join("\n");
}

/**
 * Gives the new password to the next login, and the old login an end.
 *
 * @param until the end of the old login.
 * @returns an error during an overlap: a third password would end a login that may be in use.
 */
export function rotated(
  role: RoleFields,
  verifier: string,
  now: string,
  until: string,
): Result<RoleFields, "overlap-goes-on"> {
  const { login, password, validUntil, rotation, logins, ...rest } = role;
  const asks = { ...rest, rotation: rotation ?? { overlapSeconds: OVERLAP_SECONDS_DEFAULT } };
  if (logins === undefined) {
    // A role that could not log in needs no overlap, and an earlier expiry stays.
    const ends = login === false ? now : earlier(until, validUntil ?? null);
    const own = typeof password === "string" ? { selfVerifier: password } : {};
    const previous = { login: "self" as const, until: ends };
    return ok({ ...asks, logins: { newest: "a", previous, ...own, aVerifier: verifier } });
  }
  if (previousState(logins, now) === "overlapping") return err("overlap-goes-on");
  const { newest, selfVerifier: _, ...kept } = logins;
  const next = newest === "a" ? "b" : "a";
  const previous = { login: newest, until };
  return ok({ ...asks, logins: { ...kept, newest: next, previous, [`${next}Verifier`]: verifier } });
}

/** Replaces the newest password, because it was lost. The old login keeps its end. */
export function replacedNewest(role: RoleFields, logins: LoginPair, verifier: string): RoleFields {
  return { ...role, logins: { ...logins, [`${logins.newest}Verifier`]: verifier } };
}

/** Moves the end of the old login. An error if it has ended: that is final. */
export function endingAt(
  role: RoleFields,
  logins: LoginPair,
  now: string,
  until: string,
): Result<RoleFields, "overlap-over"> {
  if (previousState(logins, now) === "ended") return err("overlap-over");
  return ok({ ...role, logins: { ...logins, previous: { ...logins.previous, until } } });
}

/** A declaration that does not mention rotations keeps whose turn it is. */
export function withLogins(before: RoleFields | null, role: RoleFields): RoleFields {
  const { logins: _, ...rest } = role;
  if (before?.logins === undefined || before.isAbsent === true) return rest;
  // The logins are dropped with the role, without being named.
  const { newest, previous } = before.logins;
  if (rest.isAbsent === true) return { ...rest, logins: { newest, previous } };
  return rest.rotation === undefined ? rest : { ...rest, logins: before.logins };
}

/** What is wrong with the declaration of a rotated role, in a sentence. Null: nothing. */
export function validateRotation(name: string, role: RoleFields): string | null {
  const { rotation, logins, login, password, validUntil, replication } = role;
  if (rotation === undefined) return null;
  const { overlapSeconds } = rotation;
  if (!Number.isInteger(overlapSeconds) || overlapSeconds < 0 || overlapSeconds > OVERLAP_SECONDS_MAX)
    return `rotation: overlapSeconds must be from 0 to ${OVERLAP_SECONDS_MAX}`;
  if (new TextEncoder().encode(loginName(name, "a")).length > 63)
    return `rotation: the login name ${loginName(name, "a")} would be longer than 63 bytes`;
  if (replication === true) return "rotation: not possible for a role with the REPLICATION attribute";
  const isOwn = login === true || password !== undefined || validUntil !== undefined;
  return logins !== undefined && isOwn
    ? `its password is rotated between two logins, so login, password and validUntil cannot be set: use 'guacamole role rotate'`
    : null;
}

/** A login of a rotated role that is also declared separately, in a sentence. Null: there is none. */
export function validateLoginNames(declared: DeclaredSpec | null): string | null {
  for (const [name, { rotation, logins }] of Object.entries(declared?.roles ?? {})) {
    if (rotation === undefined && logins === undefined) continue;
    for (const turn of ["a", "b"] as const) {
      const login = loginName(name, turn);
      if (roleSpecOf(declared ?? undefined, login) !== null)
        return `${login} is a login of ${name}, whose password is rotated, so it cannot be managed as a separate role`;
    }
  }
  return null;
}

function earlier(a: string, b: string | null): string {
  return b !== null && b < a ? b : a;
}
