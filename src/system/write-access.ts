import { runBlocking } from "./program.ts";
import { asSystemUser } from "./system-user.ts";

/** The deadline for accessing a storage directory, which may be on a network file system that hangs. */
export const STORAGE_ACCESS_MS_MAX = 20_000;

/**
 * Returns the reason why the user as which PostgreSQL would run cannot write to `path`, or null if that user
 * can. If `path` is null, it only checks that a process that runs as root could switch to that user.
 */
export function whyNotWritable(path: string | null, user: string): string | null {
  const command = asSystemUser(user, path === null ? [] : ["test", "-w", path]);
  if (!command.ok) return command.error;
  if (path === null) return null;
  const result = runBlocking(command.value, { deadlineMs: STORAGE_ACCESS_MS_MAX });
  if (result.ok) return null;
  if (result.error.hasTimedOut) return `${path} does not answer`;
  const who = process.getuid?.() === 0 ? `the system user ${user}` : "this user";
  return `${path} is not writable by ${who}`;
}
