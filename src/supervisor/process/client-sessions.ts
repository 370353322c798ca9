/**
 * Terminates the sessions of a closed server by signals. SQL could not do that while a shared catalog is locked,
 * and would miss the logins that began before the server was closed.
 */
import type { SessionsToEnd } from "../../cluster/failover/closed-server.ts";
import { allPostgresIn, type OwnProcess, signalOwnProcess } from "../../system/own-processes.ts";
import { processTitle } from "./process-table.ts";

/** Matches a title with a client's address, which it has even with `update_process_title = off`. */
const CLIENT_TITLE = /\(\d+\)|\[local\]/;

/**
 * A session that ends shows its waiting commit, and frees locks with which others commit. So all are suspended until
 * each has its signal, after which none answers a further query.
 */
export function endClientSessions(
  postmaster: OwnProcess,
  { sparedPids, lockHolderPid }: SessionsToEnd,
): void {
  const spared = new Set([postmaster.pid, ...sparedPids]);
  const sessions = allPostgresIn(postmaster.directory).filter(
    ({ pid }) => pid === lockHolderPid || (!spared.has(pid) && mayServeClient(pid)),
  );
  const signalAll = (signal: NodeJS.Signals) => {
    for (const session of sessions) signalOwnProcess(session, signal);
  };
  try {
    signalAll("SIGSTOP");
    signalAll("SIGTERM");
  } finally {
    signalAll("SIGCONT");
  }
}

/** A child has no title until it has read its client's startup packet. */
function mayServeClient(pid: number): boolean {
  const title = processTitle(pid) ?? "";
  return !title.startsWith("postgres: ") || CLIENT_TITLE.test(title);
}
