/**
 * Manages `removed.json`, a file beside the database. It records that this member was removed from its
 * cluster, or that a recovery has replaced the cluster. At its next start the member reports the reason, and
 * does not try to take part in Raft.
 */

import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ClusterId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import { nullOnError } from "../base/on-error.ts";
import { writeDurably } from "../disk/durable-file.ts";
import type { DiskMismatch } from "../peer/disk-mismatch.ts";

function removalRecordPathOf(databasePath: string): string {
  return join(dirname(databasePath), "removed.json");
}

/** Records that this member was removed. Never throws. */
export function writeRemovalRecord(databasePath: string, index: number): void {
  try {
    writeDurably(removalRecordPathOf(databasePath), `${JSON.stringify({ removedAtIndex: index })}\n`);
  } catch {
    // Without the file, the other members report the removal again at the next start.
  }
}

/** A recovery that has replaced this member's cluster. `by` is the id of the recovered cluster. */
export interface ClusterReplacement {
  readonly by: ClusterId;
  /** The IP address of the host that reported the recovery. */
  readonly address: string;
  readonly recoveredAt: string;
}

interface RemovalRecord {
  readonly removedAtIndex?: unknown;
  readonly replaced?: ClusterReplacement;
}

/**
 * Records that a recovery has replaced this member's cluster.
 * @throws if the file cannot be written.
 */
export function writeReplacementRecord(databasePath: string, replaced: ClusterReplacement): void {
  writeDurably(removalRecordPathOf(databasePath), `${JSON.stringify({ replaced })}\n`);
}

/**
 * Deletes the record of a replacement after a recovery on this host, because the member then belongs to a new
 * cluster instead of the replaced one.
 */
export function deleteReplacementRecord(databasePath: string): void {
  if (readRemovalRecord(databasePath)?.replaced !== undefined) rmSync(removalRecordPathOf(databasePath));
}

function readRemovalRecord(databasePath: string): RemovalRecord | null {
  // The file may be missing or incomplete.
  const path = removalRecordPathOf(databasePath);
  return nullOnError(() => parseJson(readFileSync(path, "utf8")) as RemovalRecord | null);
}

/**
 * Checks whether this member was removed from its cluster. Returns false if a recovery has replaced the
 * cluster, because the member's state must then be retained in case the operator returns to the old cluster.
 */
export function wasRemoved(databasePath: string): boolean {
  return typeof readRemovalRecord(databasePath)?.removedAtIndex === "number";
}

/** Returns why this member must not start, or null if it may start. */
export function whyRemoved(databasePath: string): string | null {
  const record = readRemovalRecord(databasePath);
  if (record === null) return null;
  const { removedAtIndex: index, replaced } = record;
  if (replaced != null) return replacementMessage(replaced, databasePath);
  return removalMessage(typeof index === "number" ? index : 0, dirname(databasePath));
}

export function replacementMessage(
  { by, address, recoveredAt }: ClusterReplacement,
  databasePath: string,
): string {
  return `this member's cluster was replaced by a recovery at ${recoveredAt} (cluster ${by}, reported by ${address}), so PostgreSQL is stopped here. Its data is kept. To use this host in the recovered cluster, run 'guacamole member add' there, empty ${dirname(databasePath)} here (not PostgreSQL's data), start guacamole, and run the 'guacamole join' command that was printed: commits that only this host has are rewound then. To go on with the old cluster instead, stop the recovered one for good, delete ${removalRecordPathOf(databasePath)} on each old member, and start guacamole`;
}

export function removalMessage(index: number, dataDirectory: string): string {
  return `this member was removed from its cluster (at Raft log entry ${index}). To use this host again, empty ${dataDirectory} and join as a new member with the command that 'guacamole member add' prints on another member`;
}

/** Explains why a host must not take part after it was copied, or restored from a snapshot. */
export function diskMismatchMessage(
  { hadIndex }: DiskMismatch,
  { name, dataDirectory }: { readonly name: string; readonly dataDirectory: string },
): string {
  return hadIndex === null
    ? `${name} already runs on another host, and this host is a copy of it, so PostgreSQL is stopped here. To use it as a new member, empty ${dataDirectory}, change 'name' in guacamole.toml, and join with the command that 'guacamole member add' prints on another member`
    : `this host was restored from a snapshot or an older copy: ${name} has lost Raft log entries that it had acknowledged to the others (up to entry ${hadIndex}). To use this host again, run 'guacamole member replace ${name}' on another member, empty ${dataDirectory} here, and run the 'guacamole join' command that it prints`;
}
