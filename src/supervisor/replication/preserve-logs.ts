/**
 * Preserves this server's log files across a rewind or a clone. By default, PostgreSQL's logging collector
 * writes into the data directory, which a rewind or a clone replaces with the source's. The failed primary's
 * log is the one that explains a failover, so it is preserved, and the logs copied from the source are
 * removed. No exported function throws, because no repair may fail over a log file.
 */
import { existsSync, lstatSync, mkdirSync, readdirSync, renameSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";

/**
 * Matches the file names of the default `log_filename` and of its usual variants. Any other file is the
 * operator's, and is not touched.
 */
const LOG_FILE_NAME = /^postgresql.*\.(?:log|csv|json)$/;

/** Returns the default `log_directory` of a data directory. */
export const logDirectoryOf = (dataDirectory: string): string => join(dataDirectory, "log");

/**
 * Moves the log files out of the data directory before a rewind.
 * @returns true if no log file remains in the data directory.
 */
export function putLogsAside(dataDirectory: string, asideDirectory: string, log: Log): boolean {
  return warnOnFailure(log, () => {
    if (logFilesIn(logDirectoryOf(dataDirectory)).length === 0) return;
    mkdirSync(asideDirectory, { recursive: true, mode: 0o700 });
    moveLogFiles(logDirectoryOf(dataDirectory), asideDirectory);
  });
}

/**
 * Moves preserved log files back into the data directory. They stay where they are if the data directory has
 * no log directory.
 */
export function putLogsBack(asideDirectory: string, dataDirectory: string, log: Log): void {
  warnOnFailure(log, () => {
    if (isDirectory(logDirectoryOf(dataDirectory)))
      moveLogFiles(asideDirectory, logDirectoryOf(dataDirectory));
  });
}

/** Removes the log files of a data directory. Call it only if all of them were copied from the source. */
export function dropCopiedLogs(dataDirectory: string, log: Log): void {
  const logs = logDirectoryOf(dataDirectory);
  warnOnFailure(log, () => {
    for (const name of logFilesIn(logs)) unlinkSync(join(logs, name));
  });
}

/**
 * Moves log files between directories. A file whose name exists in the target stays, and the function throws
 * after it has moved the others.
 */
function moveLogFiles(from: string, to: string): void {
  const conflictingNames = logFilesIn(from).filter((name) => existsSync(join(to, name)));
  for (const name of logFilesIn(from))
    if (!conflictingNames.includes(name)) renameSync(join(from, name), join(to, name));
  if (conflictingNames.length > 0)
    throw new Error(`${to} has ${conflictingNames.join(", ")} already, so they stay in ${from}`);
}

function logFilesIn(directory: string): readonly string[] {
  if (!isDirectory(directory)) return [];
  const files = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map(({ name }) => name).filter((name) => LOG_FILE_NAME.test(name));
}

/**
 * A symbolic link is not treated as a directory. It leads out of the data directory, so no rewind or clone
 * overwrites the logs behind it.
 */
function isDirectory(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

function warnOnFailure(log: Log, work: () => void): boolean {
  try {
    work();
    return true;
  } catch (error) {
    log.warn("supervisor.logs.not-moved", { why: messageOf(error) });
    return false;
  }
}
