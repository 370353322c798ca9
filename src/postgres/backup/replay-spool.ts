/**
 * The spool into which pgBackRest prefetches WAL while guacamole replays the archive, if its configuration has
 * `archive-async`. The configured `spool-path` may be unwritable, or hold another recovery's files. The live
 * server's spool and lock are not shared either, because a replay would then hold up its archiving.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { isPresent } from "../../disk/missing.ts";
import { pgbackrestSpoolingIn, signalProcess } from "../../system/own-processes.ts";

/**
 * The spool is inside `pg_wal`, so that pgBackRest only has to rename the files. pgBackRest creates it, and
 * PostgreSQL ignores subdirectories of `pg_wal`.
 */
export function replaySpoolOf(dataDirectory: string): string {
  return join(dataDirectory, "pg_wal", "guacamole-spool");
}

/** Returns the variables for a `restore_command` that runs within `withReplaySpool`. */
export function replaySpoolVariables(dataDirectory: string): Readonly<Record<string, string>> {
  const spool = replaySpoolOf(dataDirectory);
  return { PGBACKREST_SPOOL_PATH: spool, PGBACKREST_LOCK_PATH: spool };
}

/** Runs a replay with an empty spool, and leaves neither the spool nor pgBackRest's background processes. */
export async function withReplaySpool<T>(dataDirectory: string, replay: () => Promise<T>): Promise<T> {
  const spool = replaySpoolOf(dataDirectory);
  await removeSpool(spool);
  try {
    return await replay();
  } finally {
    await removeSpool(spool);
  }
}

async function removeSpool(spool: string): Promise<void> {
  if (!isPresent(spool)) return;
  for (const each of pgbackrestSpoolingIn(spool)) signalProcess(each, "SIGKILL");
  // A killed process may still finish creating a file.
  await rm(spool, { recursive: true, force: true, maxRetries: 3 });
}
