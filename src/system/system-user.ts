/**
 * Looks up this host's users in the system's user database. Bun's `userInfo()` is not used, because it reads
 * `$USER`, which a service, a container or `setpriv` may leave unset or set wrongly.
 */
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { type ProgramRun, runBlocking, runProgram, SHORT_PROGRAM_MS_MAX } from "./program.ts";

export interface SystemUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
}

/**
 * Runs `id`, and returns its output, or null if there is no such user.
 * @throws {Error} if the user database does not respond.
 */
function runId(...args: readonly string[]): string | null {
  const result = runBlocking(["id", ...args], { deadlineMs: SHORT_PROGRAM_MS_MAX });
  if (!result.ok && result.error.hasTimedOut) throw new Error(result.error.message);
  return result.ok ? result.value.stdout.trim() : null;
}

/**
 * Looks up a system user.
 * @param name the user's name, by default that of this process's user.
 * @returns null if there is no such user.
 */
export function findUser(name = runId("-un")): SystemUser | null {
  if (name === null) return null;
  const [uid, gid] = [runId("-u", "--", name), runId("-g", "--", name)];
  return uid === null || gid === null ? null : { name, uid: Number(uid), gid: Number(gid) };
}

/**
 * Returns this process's user. The name is needed because PostgreSQL compares the user names of its clients.
 * @throws {Error} if the system does not know the user, in which case PostgreSQL would not run either.
 */
export function ownUser(): { readonly uid: number; readonly username: string } {
  const [uid, username] = [process.getuid?.() ?? 0, runId("-un")];
  if (username !== null) return { uid, username };
  throw new Error(
    `this system knows no user with the id ${uid}, as which this process runs; PostgreSQL needs one with a name (an entry in /etc/passwd)`,
  );
}

/**
 * Returns the system user as which PostgreSQL runs.
 * @throws {Error} if there is no user of that name, or if the user is root.
 */
export function systemUser(name: string): SystemUser {
  const user = findUser(name);
  if (user === null)
    throw new Error(`there is no system user '${name}' on this host; make one, or set postgres.user`);
  if (user.uid === 0)
    throw new Error("PostgreSQL does not run as root: set postgres.user to another system user");
  return user;
}

/**
 * If this process runs as root, wraps a command so that it runs as the given system user, with that user's
 * groups. Otherwise the command is returned unchanged. The error says why the user cannot be changed.
 */
export function asSystemUser(user: string, command: readonly string[]): Result<readonly string[], string> {
  if (process.getuid?.() !== 0) return ok(command);
  const setpriv = Bun.which("setpriv");
  if (setpriv === null)
    return err("root's rights are given up with 'setpriv' (util-linux), which is not here");
  try {
    return ok(withSetpriv(setpriv, systemUser(user), command));
  } catch (error) {
    return err(messageOf(error));
  }
}

/**
 * Runs a program that the operator has configured, through `asSystemUser`.
 * @returns the program's output, or the reason why it failed.
 */
export async function runAsUser(user: string, run: ProgramRun): Promise<Result<string, string>> {
  const command = asSystemUser(user, run.command);
  if (!command.ok) return err(`${run.command[0]} was not run: ${command.error}`);
  const result = await runProgram({ ...run, command: command.value });
  return result.ok ? ok(result.value.stdout.trim()) : err(result.error.message);
}

/**
 * Wraps a command in `setpriv`. That keeps the user's supplementary groups (such as Debian's `ssl-cert`),
 * which setting only a uid and a gid would drop.
 */
export function withSetpriv(
  setpriv: string,
  { uid, gid }: SystemUser,
  command: readonly string[],
): readonly string[] {
  return [setpriv, `--reuid=${uid}`, `--regid=${gid}`, "--init-groups", "--", ...command];
}
