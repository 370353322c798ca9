import { runBlocking } from "./program.ts";
import { asSystemUser } from "./system-user.ts";

/** A storage on the network may hang. */
export const STORAGE_MS_MAX = 20_000;

/** As a sentence; null: the user that PostgreSQL would run as may write there. `path` null: whether there is such a user at all. */
export function whyNotWritable(path: string | null, user: string): string | null {
  const command = asSystemUser(user, path === null ? [] : ["test", "-w", path]);
  if (!command.ok) return command.error;
  if (path === null) return null;
  const ran = runBlocking(command.value, { deadlineMs: STORAGE_MS_MAX });
  if (ran.ok) return null;
  if (ran.error.hasTimedOut) return `${path} does not answer`;
  const who = process.getuid?.() === 0 ? `the system user ${user}` : "this user";
  return `${path} is not writable by ${who}`;
}
