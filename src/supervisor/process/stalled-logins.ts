/**
 * Terminates connections that do not finish their login. The postmaster limits the total number of its
 * children, so a few hundred such connections lock a standby out although WAL senders are free.
 * `pg_stat_activity` does not show these connections.
 */
import {
  type OwnProcess,
  postgresChildrenOf,
  readProcess,
  signalOwnProcess,
} from "../../system/own-processes.ts";
import { hostUptimeMs } from "./libc.ts";
import { processTitle, TICK_MS } from "./process-table.ts";

/**
 * The age from which an unfinished login is treated as stalled. A younger login may be a healthy one, such as
 * that of the standby that is locked out.
 */
const LOGIN_STALLED_MS = 1_000;
/**
 * Matches the title of a process whose client has not sent its password yet. With `update_process_title =
 * off` such a process is not recognized, and keeps running.
 */
const AUTHENTICATING_TITLE = /^postgres: (?!(?:\S+: )?walsender ).*\(\d+\) authentication$/;
const SIGHUP_BIT = 1n << 0n;
const SIGTERM_BIT = 1n << 14n;

/**
 * Sends SIGTERM to the processes of stalled logins. The postmaster treats their exit as an ordinary one, so
 * no other process is affected.
 * @returns how many processes were signalled.
 */
export function terminateStalledLogins(postmaster: OwnProcess): number {
  const stalledBeforeMs = hostUptimeMs() - LOGIN_STALLED_MS;
  let terminatedCount = 0;
  for (const child of postgresChildrenOf(postmaster)) {
    // Each process is signalled right after it is checked, because its login may finish at any moment.
    if (child.startTicks * TICK_MS > stalledBeforeMs || !isLoggingIn(child.pid)) continue;
    signalOwnProcess(child, "SIGTERM");
    terminatedCount += 1;
  }
  return terminatedCount;
}

/**
 * Checks whether a child of the postmaster is still in its login. A child has the postmaster's command line
 * until it has read a startup packet, but so has a worker that was just forked. Only a process that waits for
 * the startup packet accepts SIGTERM while it blocks SIGHUP (`StartupBlockSig` in PostgreSQL's source).
 */
function isLoggingIn(pid: number): boolean {
  const title = processTitle(pid) ?? "";
  if (title.startsWith("postgres: ")) return AUTHENTICATING_TITLE.test(title);
  const blockedSignals = /^SigBlk:\s*([0-9a-f]+)$/m.exec(readProcess(pid, "status") ?? "")?.[1] ?? "0";
  return (BigInt(`0x${blockedSignals}`) & (SIGHUP_BIT | SIGTERM_BIT)) === SIGHUP_BIT;
}
