/** Chooses the login of a connection string, which is not the role's own name once its password is rotated. */

import type { RoleDocument } from "../../api/roles/role-documents.ts";

export interface ChosenLogin {
  readonly login: string;
  /** The role whose settings hold for the login. */
  readonly role: string;
  readonly notice: string | null;
}

/**
 * Returns the login for `--user`. A login that still works is never replaced, because the application may have
 * only its password.
 */
export function chooseLogin(
  user: string,
  roles: readonly Pick<RoleDocument, "name" | "logins">[],
): ChosenLogin {
  const rotated = roles.find(
    ({ name, logins }) => logins !== undefined && [name, logins.newest, logins.previous.login].includes(user),
  );
  if (rotated?.logins === undefined) return { login: user, role: user, notice: null };
  const { name: role, logins } = rotated;
  const { newest, previous } = logins;
  if (user === newest) return { login: user, role, notice: null };
  const opening = `The password of ${role} is rotated`;
  if (user === previous.login && previous.state === "overlapping") {
    const notice = `${opening}, so the login ${user} works only until ${previous.until}. With the new password, use --user ${newest}.`;
    return { login: user, role, notice };
  }
  const notice = `${opening}, so this string has its newest login, ${newest}, which needs the newest password.`;
  return { login: newest, role, notice };
}
