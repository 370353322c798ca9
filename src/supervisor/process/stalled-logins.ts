/**
 * Ends connections that do not finish their login. The postmaster limits the number of all its children together, so a few hundred such
 * connections keep a standby out although WAL senders are free. `pg_stat_activity` does not show them.
 */
import { type OwnProcess, postgresChildrenOf, readProcess, signalOwn } from "../../system/own-processes.ts";
import { hostUptimeMs } from "./libc.ts";
import { processTitle, TICK_MS } from "./process-table.ts";

/** A younger login may be a sound one, such as that of the standby itself. */
const STALLED_MS = 1_000;
/** The title of a client that owes its password. With `update_process_title = off` such a client is not recognized, and stays. */
const AUTHENTICATING = /^postgres: (?!(?:\S+: )?walsender ).*\(\d+\) authentication$/;
const SIGHUP_BIT = 1n << 0n;
const SIGTERM_BIT = 1n << 14n;

/** The postmaster takes such an end for an ordinary one, so no other process is affected. @returns how many were ended. */
export function endStalledLogins(postmaster: OwnProcess): number {
  const stalledBeforeMs = hostUptimeMs() - STALLED_MS;
  let ended = 0;
  for (const child of postgresChildrenOf(postmaster)) {
    // The signal follows its check at once, because the login may go on at any moment.
    if (child.startTicks * TICK_MS > stalledBeforeMs || !isLoggingIn(child.pid)) continue;
    signalOwn(child, "SIGTERM");
    ended += 1;
  }
  return ended;
}

/**
 * A child has the postmaster's command line until it has read a startup packet. So has a worker that has just been forked, but only a process
 * that waits for that packet accepts SIGTERM while it blocks SIGHUP (`StartupBlockSig` in PostgreSQL's source).
 */
function isLoggingIn(pid: number): boolean {
  const title = processTitle(pid) ?? "";
  if (title.startsWith("postgres: ")) return AUTHENTICATING.test(title);
  const blocked = /^SigBlk:\s*([0-9a-f]+)$/m.exec(readProcess(pid, "status") ?? "")?.[1] ?? "0";
  return (BigInt(`0x${blocked}`) & (SIGHUP_BIT | SIGTERM_BIT)) === SIGHUP_BIT;
}
