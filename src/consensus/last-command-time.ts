import type { LogIndex } from "../base/ids.ts";
import { decodeEntry } from "../cluster/command-codec.ts";
import type { SqliteLogStore } from "../store/sqlite-log-store.ts";

/**
 * The number of latest entries that are searched for a command. Elections and sessions write entries that
 * have no timestamp.
 */
const SEARCHED_ENTRIES_MAX = 64;

/**
 * Returns the timestamp of the newest command that this member has applied, or null if the latest entries of
 * its Raft log contain no command.
 */
export function lastCommandTimeOf(store: SqliteLogStore): number | null {
  const firstIndex = Math.max(store.load().floor.index, store.appliedIndex - SEARCHED_ENTRIES_MAX) + 1;
  const count = store.appliedIndex - firstIndex + 1;
  if (count <= 0) return null;
  for (const entry of store.read(firstIndex as LogIndex, count, Number.MAX_SAFE_INTEGER).toReversed()) {
    const data = entry.kind === "command" ? decodeEntry(entry.data) : null;
    if (data?.kind === "command") return data.command.atMs;
  }
  return null;
}
