/**
 * The words that the API shows in place of a role's password. Programs send back what they have read, so none
 * of these words may ever become a password.
 */
import { MASK } from "../spec/secrets.ts";
import type { RoleSpec } from "./declared.ts";
import { previousLoginState } from "./login-pair.ts";

export const HAS_PASSWORD = "scram-sha-256";
export const HAS_NO_PASSWORD = "none";
export const PASSWORD_PLACEHOLDERS: readonly string[] = [MASK, HAS_PASSWORD, HAS_NO_PASSWORD];

export function isPasswordPlaceholder(password: string | null | undefined): boolean {
  return typeof password === "string" && PASSWORD_PLACEHOLDERS.includes(password);
}

/** Returns the verifiers of a role's declared passwords that have not been ended by a rotation. */
export function verifiersInUse({ password, logins }: RoleSpec, now: string): readonly string[] {
  if (logins === undefined) return typeof password === "string" ? [password] : [];
  const isOverlapping = previousLoginState(logins, now) === "overlapping";
  const open = isOverlapping ? [logins.newest, logins.previous.login] : [logins.newest];
  return open.flatMap((login) => logins[`${login}Verifier` as const] ?? []);
}
