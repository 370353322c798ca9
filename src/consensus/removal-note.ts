/**
 * A file beside the database that says that this member was removed from its cluster. The next start reads it and reports it, instead
 * of trying to take part.
 */

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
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

/** Why this member may not start. Null: it may. */
export function whyRemoved(databasePath: string): string | null {
  let index: unknown;
  try {
    index = (parseJson(readFileSync(pathOf(databasePath), "utf8")) as { removedAtIndex?: unknown })
      .removedAtIndex;
  } catch {
    // No file, or an incomplete one.
    return null;
  }
  return removalMessage(typeof index === "number" ? index : 0, dirname(databasePath));
}

export function removalMessage(index: number, dataDirectory: string): string {
  return `this member was removed from its cluster (at log entry ${index}). To use this host again, empty ${dataDirectory} and join as a new member`;
}

/** Why a host that was copied, or set back to a snapshot, takes no part. */
export function otherDiskMessage(
  { hadIndex }: OtherDisk,
  { name, dataDirectory }: { readonly name: string; readonly dataDirectory: string },
): string {
  return hadIndex === null
    ? `${name} already runs on another host, and this host is a copy of it, so PostgreSQL is stopped here. To use it as a new member, empty ${dataDirectory}, change 'name' in guacamole.toml, and join`
    : `this host was set back to an older state, by a snapshot or a backup: ${name} has lost log entries that it had confirmed to the others (up to entry ${hadIndex}). To use this host again, run 'guacamole member replace ${name}' on another member, empty ${dataDirectory} here, and run the 'guacamole join' command that it prints`;
}
