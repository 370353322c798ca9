import type { LogIndex } from "../base/ids.ts";
import { decodeEntry } from "../cluster/command-codec.ts";
import type { SqliteLogStore } from "../store/sqlite-log-store.ts";

/**
 * The number of latest entries that are searched for a command. Elections and sessions write entries that
 * have no timestamp.
 */
const ENTRIES_MAX = 64;

/**
 * Returns the timestamp of the newest command that this member has applied, or null if the latest entries of
 * its Raft log contain no command.
 */
export function lastWorkOf(store: SqliteLogStore): number | null {
  const from = Math.max(store.load().floor.index, store.appliedIndex - ENTRIES_MAX) + 1;
  const count = store.appliedIndex - from + 1;
  if (count <= 0) return null;
  for (const entry of store.read(from as LogIndex, count, Number.MAX_SAFE_INTEGER).toReversed()) {
    const data = entry.kind === "command" ? decodeEntry(entry.data) : null;
    if (data?.kind === "command") return data.command.atMs;
  }
  return null;
}
