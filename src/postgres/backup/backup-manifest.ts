/**
 * Reads the WAL ranges in the manifest of a base backup.
 *
 * @see https://www.postgresql.org/docs/current/backup-manifest-wal-ranges.html
 */
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { comparePositions, type Position, parseLsn } from "../../base/lsn.ts";
import { readHead, readTail } from "../../disk/read-part.ts";

/** How much of the end of a manifest is read. The WAL ranges come last, after one line for each file. */
const TAIL_BYTES = 8_192;
const WAL_RANGE_PATTERN = /"Timeline": (\d+), "Start-LSN": "[^"]+", "End-LSN": "([^"]+)"/g;

/**
 * Checks whether the manifest in a backup's directory describes this very backup. A copy of a server may
 * contain the manifest of the older backup from which that server was created.
 */
export async function hasMatchingManifest(directory: string): Promise<boolean> {
  const label = (await readHead(join(directory, "backup_label"), TAIL_BYTES))?.toString() ?? "";
  const start = /^START WAL LOCATION: (\S+)/m.exec(label)?.[1];
  const tail = await readTail(join(directory, "backup_manifest"), TAIL_BYTES);
  return start !== undefined && tail?.includes(`"Start-LSN": "${start}"`) === true;
}

/**
 * Returns the position from which a backup of `pg_basebackup` is consistent, or null if the backup has no
 * complete manifest.
 */
export async function readBackupEnd(directory: string): Promise<Position | null> {
  const tail = (await readTail(join(directory, "backup_manifest"), TAIL_BYTES))?.toString() ?? "";
  const ends = [...tail.matchAll(WAL_RANGE_PATTERN)].flatMap(([, timeline, end = ""]) => {
    const lsn = parseLsn(end);
    return lsn.ok ? [{ timeline: Number(timeline) as TimelineId, lsn: lsn.value }] : [];
  });
  return ends.sort(comparePositions).at(-1) ?? null;
}
