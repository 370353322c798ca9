/**
 * Terminates the sessions of a closed server by signals. SQL could not do that while a shared catalog is locked,
 * and would miss the logins that began before the server was closed.
 */
import type { SessionsToEnd } from "../../cluster/failover/closed-server.ts";
import { allPostgresIn, type OwnProcess, signalOwnProcess } from "../../system/own-processes.ts";
import { processTitle } from "./process-table.ts";

/** Matches a title with a client's address, which it has even with `update_process_title = off`. */
const CLIENT_TITLE = /\(\d+\)|\[local\]/;

/** A session that has its signal answers no further query. So no client is left to read the commits that wait. */
export function endClientSessions(postmaster: OwnProcess, { sparedPids, waitingPids }: SessionsToEnd): void {
  const [spared, waiting] = [new Set([postmaster.pid, ...sparedPids]), new Set(waitingPids)];
  const children = allPostgresIn(postmaster.directory).filter(({ pid }) => !spared.has(pid));
  const others = children.filter(({ pid }) => !waiting.has(pid) && mayServeClient(pid));
  for (const child of [...others, ...children.filter(({ pid }) => waiting.has(pid))])
    signalOwnProcess(child, "SIGTERM");
}

/** A child has no title until it has read its client's startup packet. */
function mayServeClient(pid: number): boolean {
  const title = processTitle(pid) ?? "";
  return !title.startsWith("postgres: ") || CLIENT_TITLE.test(title);
}
