import type { LogIndex } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import type { ClusterConfig, Entry, PlacedConfig } from "../raft/engine/message.ts";

/** The configuration of an entry. Null for other kinds of entries. */
export function configOf(entry: Entry): PlacedConfig | null {
  if (entry.kind !== "config") return null;
  return { index: entry.index, config: parseConfig(new TextDecoder().decode(entry.data)) };
}

/** A configuration from the log or the floor. */
export function parseConfig(json: string): ClusterConfig {
  return parseJson(json) as ClusterConfig;
}

/** The configuration of the floor's row. Null if none was ever stored. */
export function floorConfigOf(row: {
  readonly index: number;
  readonly config: string | null;
  readonly configIndex: number | null;
}): PlacedConfig | null {
  if (row.config === null || row.configIndex === null) return null;
  return { index: row.configIndex as LogIndex, config: parseConfig(row.config) };
}
