/**
 * Carries a whole state machine through the Raft log, in parts that each fit into an entry. After a migration,
 * this gives all members the first leader's state (`roadmap/0029-migration.md`).
 */
import { constants, gunzipSync, gzipSync } from "node:zlib";
import type { SnapshotRecord } from "./snapshot-rows.ts";

/** The length of one part. A longer entry would delay the heartbeats behind it. */
const PART_CHARACTERS_MAX = 192 * 1024;

export function splitIntoParts(records: readonly SnapshotRecord[]): readonly string[] {
  const text = gzipSync(JSON.stringify(records), { level: constants.Z_BEST_SPEED }).toString("base64");
  return Array.from({ length: Math.ceil(text.length / PART_CHARACTERS_MAX) }, (_, at) =>
    text.slice(at * PART_CHARACTERS_MAX, (at + 1) * PART_CHARACTERS_MAX),
  );
}

export function joinParts(parts: readonly string[]): readonly SnapshotRecord[] {
  return JSON.parse(gunzipSync(Buffer.from(parts.join(""), "base64")).toString()) as SnapshotRecord[];
}
