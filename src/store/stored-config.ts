/**
 * Reads Raft configurations from stored log entries, and from the table `raft_floor`, which describes the
 * last entry that was compacted away.
 */
import type { LogIndex } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import type { ClusterConfig, Entry, IndexedConfig } from "../raft/engine/message.ts";

/** Returns the configuration in a log entry, or null if the entry is of another kind. */
export function configOf(entry: Entry): IndexedConfig | null {
  if (entry.kind !== "config") return null;
  return { index: entry.index, config: parseConfig(new TextDecoder().decode(entry.data)) };
}

/** Parses the JSON of a Raft configuration that is stored in a log entry or in the table `raft_floor`. */
export function parseConfig(json: string): ClusterConfig {
  return parseJson(json) as ClusterConfig;
}

/** Returns the Raft configuration in the row of `raft_floor`, or null if none was ever stored. */
export function floorConfigOf(row: {
  readonly index: number;
  readonly config: string | null;
  readonly configIndex: number | null;
}): IndexedConfig | null {
  if (row.config === null || row.configIndex === null) return null;
  return { index: row.configIndex as LogIndex, config: parseConfig(row.config) };
}
