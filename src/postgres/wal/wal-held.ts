/** From where to where a directory has WAL. */
import { closeSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Lsn, parseLsn } from "../../base/lsn.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { endsWithSwitch } from "./wal-records.ts";
import { hasPageAt, openIfThere, parseWalSegment, type WalForm } from "./wal-segments.ts";

/** Where the oldest WAL begins that a directory holds; null: it holds none. Whatever begins earlier can be had elsewhere only. */
export function oldestWal(walDirectory: string, segmentBytes: number): Lsn | null {
  let oldest: Lsn | null = null;
  for (const name of namesIn(walDirectory)) {
    const segment = parseWalSegment(name, segmentBytes);
    if (segment !== null && (oldest === null || segment.startLsn < oldest)) oldest = segment.startLsn;
  }
  return oldest;
}

/**
 * How far a directory holds all WAL from `fromLsn` on, in whole segments: where the first segment begins that is not there, or
 * not to its end. A server that has replayed everything here asks its upstream for that segment.
 */
export function completeWalUntil(walDirectory: string, fromLsn: Lsn, form: WalForm): Lsn {
  const paths = new Map<number, string[]>();
  for (const name of namesIn(walDirectory)) {
    const segment = parseWalSegment(name, form.segmentBytes);
    if (segment === null) continue;
    const path = join(walDirectory, name);
    paths.set(segment.startLsn, [...(paths.get(segment.startLsn) ?? []), path]);
  }
  let startLsn = fromLsn - (fromLsn % form.segmentBytes);
  const isComplete = (path: string) => isWhole(path, startLsn, form);
  while (paths.get(startLsn)?.some(isComplete) === true) startLsn += form.segmentBytes;
  return startLsn as Lsn;
}

/** None of a directory that is being replaced just now. */
function namesIn(directory: string): readonly string[] {
  return unlessMissingSync(() => readdirSync(directory)) ?? [];
}

/** To its last page, or to where it was ended before that. */
function isWhole(path: string, startLsn: number, form: WalForm): boolean {
  const file = openIfThere(path);
  if (file === null) return false;
  try {
    const lastPageAt = form.segmentBytes - form.pageBytes;
    return hasPageAt(file, lastPageAt, startLsn) || endsWithSwitch(file, startLsn, form);
  } finally {
    closeSync(file);
  }
}

/** Where the recovery of a backup, or of a rewound directory, begins, by its label; null where there is no label. */
export function backupStart(dataDirectory: string): Lsn | null {
  const path = join(dataDirectory, "backup_label");
  if (!existsSync(path)) return null;
  const found = /^START WAL LOCATION: (?<lsn>[0-9A-F]+\/[0-9A-F]+) /m.exec(readFileSync(path, "utf8"));
  const lsn = parseLsn(found?.groups?.["lsn"] ?? "");
  return lsn.ok ? lsn.value : null;
}
