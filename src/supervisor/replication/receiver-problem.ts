/** Finds out why a standby does not stream although its upstream accepts a connection from this host. */
import { readlinkSync, statSync } from "node:fs";
import type { Upstream } from "../../cluster/managed-settings.ts";
import type { ReceiverProblem } from "../../cluster/status/obstacles.ts";
import { lastReceiverErrorIn, wasRefusedWalBetween } from "../../postgres/last-fatal.ts";
import { inspectInstallation } from "../../postgres/versions.ts";
import { unlessGoneOrHidden } from "../../system/own-processes.ts";
import type { SupervisorComponents } from "../components.ts";

/**
 * How long PostgreSQL gets to connect to an upstream in this cluster, and to one outside. Both are well above
 * its `wal_retrieve_retry_interval`, because the upstream may have accepted nobody before the test connection.
 */
const RETRY_WAIT_MS = { near: 300, far: 1_000 };

/**
 * Call this after `reached` has accepted a test connection.
 * @returns null if the standby streams by now, or is not configured to stream from that server.
 */
export async function findReceiverProblem(
  { configuration, postmaster, installation, clock }: SupervisorComponents,
  reached: Upstream,
): Promise<ReceiverProblem | null> {
  const upstream = configuration.effective?.upstream;
  if (upstream?.host !== reached.host || upstream.port !== reached.port) return null;
  const earlierLog = await postmaster.lastMessages();
  await clock.sleep(RETRY_WAIT_MS[reached.outside === undefined ? "near" : "far"]);
  const server = postmaster.running;
  if (server === null || postmaster.walReceiverStatus() === "streaming") return null;
  const log = await postmaster.lastMessages();
  const error = lastReceiverErrorIn(log);
  // A WAL receiver that quotes an error of its upstream has loaded its library, and a restart would not help.
  const mayBeCured = error?.includes("ERROR: ") !== true && isExecutableReplaced(server.pid);
  // A restart must not stop a server that the installed programs could not start again, as in the middle of
  // an update, or after one to another major version.
  const installed = mayBeCured ? inspectInstallation(installation.binDirectory) : null;
  return {
    error,
    needsRestart: installed?.ok === true && installed.value.major === installation.major,
    ...(wasRefusedWalBetween(earlierLog, log) ? { isRefusedWal: true } : {}),
  };
}

/**
 * Checks whether the path from which a process was started leads to another file now. A package manager
 * renames the new file over the old one, and the kernel then appends "(deleted)" to the path. A mount leaves
 * no such trace, so the files themselves are compared.
 */
function isExecutableReplaced(pid: number): boolean {
  const link = `/proc/${pid}/exe`;
  const isReplaced = unlessGoneOrHidden(() => {
    const running = statSync(link, { bigint: true });
    const installed = statSync(readlinkSync(link).replace(/ \(deleted\)$/, ""), { bigint: true });
    return running.dev !== installed.dev || running.ino !== installed.ino;
  });
  return isReplaced ?? false;
}
