/** @see https://www.postgresql.org/docs/current/backup-manifest-wal-ranges.html */
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { comparePositions, type Position, parseLsn } from "../../base/lsn.ts";
import { readHead, readTail } from "../../disk/read-part.ts";

/** The ranges of WAL come last, after a line for each file. */
const TAIL_BYTES = 8_192;
const RANGE = /"Timeline": (\d+), "Start-LSN": "[^"]+", "End-LSN": "([^"]+)"/g;

/** Whether it has a manifest of its own. A copy of a server may have that of the backup from which the server was made. */
export async function hasOwnManifest(directory: string): Promise<boolean> {
  const label = (await readHead(join(directory, "backup_label"), TAIL_BYTES))?.toString() ?? "";
  const start = /^START WAL LOCATION: (\S+)/m.exec(label)?.[1];
  const tail = await readTail(join(directory, "backup_manifest"), TAIL_BYTES);
  return start !== undefined && tail?.includes(`"Start-LSN": "${start}"`) === true;
}

/** The position from which a backup of `pg_basebackup` is consistent. Null: it has no whole manifest. */
export async function readBackupEnd(directory: string): Promise<Position | null> {
  const tail = (await readTail(join(directory, "backup_manifest"), TAIL_BYTES))?.toString() ?? "";
  const ends = [...tail.matchAll(RANGE)].flatMap(([, timeline, end = ""]) => {
    const lsn = parseLsn(end);
    return lsn.ok ? [{ timeline: Number(timeline) as TimelineId, lsn: lsn.value }] : [];
  });
  return ends.sort(comparePositions).at(-1) ?? null;
}
