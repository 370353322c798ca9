import { parseIpAddress } from "../base/ip-network.ts";
import { runProgram, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";

/**
 * Resolves a host name through the C library, as libpq does. It runs `getent` as a separate process. Within
 * this process, a name server that hangs would occupy one of the few threads that also read and write files,
 * and the lookup could not be cancelled.
 *
 * @returns the host's addresses, with the preferred one first. The list is empty if `getent` is not
 * available. Null if the name does not resolve.
 */
export async function resolveName(host: string): Promise<readonly string[] | null> {
  const result = await runProgram({ command: ["getent", "ahosts", host], deadlineMs: SHORT_PROGRAM_MS_MAX });
  if (!result.ok) return result.error.hasTimedOut || result.error.exitCode === 2 ? null : [];
  const firstWords = result.value.stdout.match(/^\S+/gm) ?? [];
  return [...new Set(firstWords)].filter((word) => parseIpAddress(word) !== null);
}
