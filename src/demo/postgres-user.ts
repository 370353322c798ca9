/**
 * Chooses the system user that runs the PostgreSQL of a local cluster's members. PostgreSQL refuses to run as
 * root.
 */

import { nullOnErrorCode } from "../base/on-error.ts";
import { runBlocking, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";
import { findUser, type SystemUser } from "../system/system-user.ts";

export type PostgresUser = SystemUser;

/** The users that run PostgreSQL if this process runs as root, in order of preference. */
const USERS_INSTEAD_OF_ROOT = ["postgres", "nobody"] as const;

/**
 * Returns this process's user, or one of `USERS_INSTEAD_OF_ROOT` if this process runs as root.
 *
 * @throws {Error} with what this host lacks, and what to do about it.
 */
export function postgresUser(): PostgresUser {
  const uid = process.getuid?.() ?? 0;
  if (uid === 0) {
    for (const name of USERS_INSTEAD_OF_ROOT) {
      const found = findUser(name);
      if (found !== null) return found;
    }
    throw new Error(
      "PostgreSQL does not run as root, and this host has no user 'postgres' or 'nobody': " +
        "make one (useradd --system postgres), or start this as another user",
    );
  }
  const found = findUser();
  if (found !== null) return found;
  throw new Error(
    `this host knows no user with the id ${uid}, as which this runs, and PostgreSQL needs one with a name: ` +
      "add it to /etc/passwd, or start this as another user",
  );
}

/** Checks whether a command succeeds with only the rights of this user, even if this process runs as root. */
export function succeedsAs(user: PostgresUser, command: readonly string[]): boolean {
  const identity = process.getuid?.() === 0 ? { user } : {};
  const options = { ...identity, directory: "/", deadlineMs: SHORT_PROGRAM_MS_MAX };
  // `EACCES` means that the user cannot reach or execute the program, so the result is false. Other errors
  // are thrown.
  return nullOnErrorCode(["EACCES"], () => runBlocking(command, options))?.ok ?? false;
}
