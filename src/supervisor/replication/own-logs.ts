/**
 * PostgreSQL's logging collector writes into the data directory by default, which a rewind or a clone replaces with the source's. The
 * failed primary's log is the one that explains a failover, so it stays, and the source's goes.
 */
import { lstatSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";

/** The default of `log_directory`. */
const LOGS = "log";

/** Moves the logs from one directory to another, and replaces the logs there. Never throws: no repair fails for a log. */
export function moveLogs(from: string, to: string, log: Log): void {
  tolerating(log, () => {
    if (!isLogs(join(from, LOGS))) return;
    if (isLogs(join(to, LOGS))) rmSync(join(to, LOGS), { recursive: true });
    renameSync(join(from, LOGS), join(to, LOGS));
  });
}

/** For data that was just copied. Never throws. */
export function dropCopiedLogs(dataDirectory: string, log: Log): void {
  tolerating(log, () => {
    if (isLogs(join(dataDirectory, LOGS))) rmSync(join(dataDirectory, LOGS), { recursive: true });
  });
}

/** A link, or a directory with more than files in it, is the owner's own arrangement. */
function isLogs(path: string): boolean {
  if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return false;
  return readdirSync(path, { withFileTypes: true }).every((entry) => entry.isFile());
}

function tolerating(log: Log, work: () => void): void {
  try {
    work();
  } catch (error) {
    log.warn("supervisor.logs.not-kept", { why: messageOf(error) });
  }
}
