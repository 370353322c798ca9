/**
 * A file beside the database that says that this member was removed from its cluster, or that a recovery has replaced the cluster. The next start reads it and reports it, instead
 * of trying to take part.
 */

import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ClusterId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import { writeDurably } from "../disk/durable-file.ts";
import type { OtherDisk } from "../peer/other-disk.ts";

function pathOf(databasePath: string): string {
  return join(dirname(databasePath), "removed.json");
}

/** It never fails: otherwise the other members say it again at the next start. */
export function writeRemovalNote(databasePath: string, index: number): void {
  try {
    writeDurably(pathOf(databasePath), `${JSON.stringify({ removedAtIndex: index })}\n`);
  } catch {
    // Then the next start finds out again.
  }
}

/** A recovery that has given this member's cluster up. */
export interface Replacement {
  readonly by: ClusterId;
  /** The host that said so. */
  readonly address: string;
  readonly recoveredAt: string;
}

interface Note {
  readonly removedAtIndex?: unknown;
  readonly replaced?: Replacement;
}

/** Earlier releases take it for a removal, and stay out too. @throws if the disk refuses. */
export function writeReplacementNote(databasePath: string, replaced: Replacement): void {
  writeDurably(pathOf(databasePath), `${JSON.stringify({ replaced })}\n`);
}

/** After a recovery on this host: the cluster that was replaced is no longer this member's. */
export function liftReplacement(databasePath: string): void {
  if (readNote(databasePath)?.replaced !== undefined) rmSync(pathOf(databasePath));
}

function readNote(databasePath: string): Note | null {
  try {
    return parseJson(readFileSync(pathOf(databasePath), "utf8")) as Note | null;
  } catch {
    // No file, or an incomplete one.
    return null;
  }
}

/** False also for a former member of a recovery, whose state is the way back. */
export function wasRemoved(databasePath: string): boolean {
  return typeof readNote(databasePath)?.removedAtIndex === "number";
}

/** Why this member may not start. Null: it may. */
export function whyRemoved(databasePath: string): string | null {
  const note = readNote(databasePath);
  if (note === null) return null;
  const { removedAtIndex: index, replaced } = note;
  if (replaced != null) return replacementMessage(replaced, databasePath);
  return removalMessage(typeof index === "number" ? index : 0, dirname(databasePath));
}

export function replacementMessage({ by, address, recoveredAt }: Replacement, databasePath: string): string {
  return `this member's cluster was replaced by a recovery at ${recoveredAt} (cluster ${by}, reported by ${address}), so PostgreSQL is stopped here. Its data is kept. To use this host in the recovered cluster, run 'guacamole member add' there, empty ${dirname(databasePath)} here (not PostgreSQL's data), start guacamole, and run the 'guacamole join' command that was printed: commits that only this host has are rewound then. To go on with the old cluster instead, stop the recovered one for good, delete ${pathOf(databasePath)} on each old member, and start guacamole`;
}

export function removalMessage(index: number, dataDirectory: string): string {
  return `this member was removed from its cluster (at Raft log entry ${index}). To use this host again, empty ${dataDirectory} and join as a new member with the command that 'guacamole member add' prints on another member`;
}

/** Why a host that was copied, or set back to a snapshot, takes no part. */
export function otherDiskMessage(
  { hadIndex }: OtherDisk,
  { name, dataDirectory }: { readonly name: string; readonly dataDirectory: string },
): string {
  return hadIndex === null
    ? `${name} already runs on another host, and this host is a copy of it, so PostgreSQL is stopped here. To use it as a new member, empty ${dataDirectory}, change 'name' in guacamole.toml, and join with the command that 'guacamole member add' prints on another member`
    : `this host was restored from a snapshot or an older copy: ${name} has lost Raft log entries that it had acknowledged to the others (up to entry ${hadIndex}). To use this host again, run 'guacamole member replace ${name}' on another member, empty ${dataDirectory} here, and run the 'guacamole join' command that it prints`;
}
