import { runProgram } from "../outside/program.ts";

const RESOLVE_MS_MAX = 3_000;

/**
 * Resolves a host name as libpq does, by the C library. In a process of its own: here a name server that hangs would occupy one of the few
 * threads that also read and write files, and the look-up could not be cancelled.
 *
 * @returns why it fails. Null: it works, or this host has no `getent` to tell.
 */
export async function whyUnresolved(host: string): Promise<string | null> {
  const asked = await runProgram({ command: ["getent", "ahosts", host], deadlineMs: RESOLVE_MS_MAX });
  if (asked.ok) return null;
  if (asked.error.hasTimedOut) return `no answer within ${RESOLVE_MS_MAX / 1_000} s`;
  return asked.error.exitCode === 2 ? "not found" : null;
}
