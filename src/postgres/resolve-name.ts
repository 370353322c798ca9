import { parseIpAddress } from "../base/ip-network.ts";
import { BRIEF_MS_MAX, runProgram } from "../system/program.ts";

/**
 * Resolves a host name as libpq does, by the C library. In a process of its own: here a name server that hangs would occupy one of the few
 * threads that also read and write files, and the look-up could not be cancelled.
 *
 * @returns its addresses, the preferred one first. Empty: this host has no `getent` to tell. Null: the name does not resolve.
 */
export async function resolveName(host: string): Promise<readonly string[] | null> {
  const asked = await runProgram({ command: ["getent", "ahosts", host], deadlineMs: BRIEF_MS_MAX });
  if (!asked.ok) return asked.error.hasTimedOut || asked.error.exitCode === 2 ? null : [];
  const firstWords = asked.value.stdout.match(/^\S+/gm) ?? [];
  return [...new Set(firstWords)].filter((word) => parseIpAddress(word) !== null);
}
