/**
 * PostgreSQL's logging collector writes into the data directory by default, which a rewind or a clone replaces with the source's. The
 * failed primary's log is the one that explains a failover, so it stays, and the source's goes. Nothing here throws: no repair fails for a log.
 */
import { existsSync, lstatSync, mkdirSync, readdirSync, renameSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";

/** As the default of `log_filename` has them, and the usual ones. Other files are the owner's. */
const COLLECTED = /^postgresql.*\.(?:log|csv|json)$/;

/** The default of `log_directory`. */
export const logsOf = (dataDirectory: string): string => join(dataDirectory, "log");

/** Before a rewind. @returns whether none is left in the data directory. */
export function putLogsAside(dataDirectory: string, aside: string, log: Log): boolean {
  return tolerating(log, () => {
    if (collectedIn(logsOf(dataDirectory)).length === 0) return;
    mkdirSync(aside, { recursive: true, mode: 0o700 });
    move(logsOf(dataDirectory), aside);
  });
}

/** They stay where they are if the data has no directory for them. */
export function putLogsBack(aside: string, dataDirectory: string, log: Log): void {
  tolerating(log, () => {
    if (isDirectory(logsOf(dataDirectory))) move(aside, logsOf(dataDirectory));
  });
}

/** Only for data in which every log is a copy. */
export function dropCopiedLogs(dataDirectory: string, log: Log): void {
  const logs = logsOf(dataDirectory);
  tolerating(log, () => {
    for (const name of collectedIn(logs)) unlinkSync(join(logs, name));
  });
}

/** A file whose name is taken stays. */
function move(from: string, to: string): void {
  const taken = collectedIn(from).filter((name) => existsSync(join(to, name)));
  for (const name of collectedIn(from))
    if (!taken.includes(name)) renameSync(join(from, name), join(to, name));
  if (taken.length > 0) throw new Error(`${to} has ${taken.join(", ")} already, so they stay in ${from}`);
}

function collectedIn(directory: string): readonly string[] {
  if (!isDirectory(directory)) return [];
  const files = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map(({ name }) => name).filter((name) => COLLECTED.test(name));
}

/** A link leads out of the data directory, so its logs are not copied over. */
function isDirectory(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

function tolerating(log: Log, work: () => void): boolean {
  try {
    work();
    return true;
  } catch (error) {
    log.warn("supervisor.logs.not-moved", { why: messageOf(error) });
    return false;
  }
}
