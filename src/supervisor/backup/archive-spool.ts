/**
 * Ends pgBackRest's asynchronous archiving after PostgreSQL has stopped. Two things outlive the server:
 *
 * - The background processes, which go on reading `pg_wal`. A rewind overwrites those files in place, so the
 *   archive could get a torn copy.
 * - The `.ok` files in the spool, which make `archive-push` skip a file by its name alone. Names recur with
 *   other contents, for example after a major upgrade. Without its `.ok` file, a file is only compared again.
 */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { isPresent } from "../../disk/missing.ts";
import { pgbackrestSpoolingIn, signalProcess } from "../../system/own-processes.ts";

/** Errors are only logged, because the archive must not prevent a start or a rewind. */
export function endAsyncArchiving(spoolDirectory: string, log: Log): void {
  try {
    if (!isPresent(spoolDirectory)) return;
    for (const each of pgbackrestSpoolingIn(spoolDirectory)) signalProcess(each, "SIGKILL");
    // The directories stay, because a full disk might have no room to create them again.
    for (const entry of readdirSync(spoolDirectory, { recursive: true, withFileTypes: true }))
      if (entry.isFile()) rmSync(join(entry.parentPath, entry.name), { force: true });
  } catch (error) {
    log.warn("supervisor.wal.spool-not-emptied", { message: messageOf(error) });
  }
}
