/**
 * Makes segment files harmless that are shorter than a segment. An interrupted `pg_rewind` leaves such files,
 * a rewind copies those of its source, and a data directory may still have empty ones from past rewinds.
 *
 * PostgreSQL archives and recycles a file without checking its size. A standby cannot replay from a recycled
 * short file, because it reads whole pages, and its WAL receiver writes only the bytes that have arrived.
 */
import { closeSync, fstatSync, ftruncateSync, statSync, unlinkSync } from "node:fs";
import { basename, join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { withFile } from "../../disk/with-file.ts";
import { readArchiveStatusFiles, setArchiveStatusFile } from "../backup/archive-status.ts";
import { endOfWalPages, segmentsIn } from "./wal-pages.ts";
import { hasPageAt, openIfExists, parseWalSegment, type WalSizes } from "./wal-segments.ts";

/**
 * Checks that a file has the size of a segment, and begins with the WAL that its name denotes. Whoever
 * rewrites a segment file begins with its first page.
 */
export function isIntactSegment(path: string, segmentBytes: number): boolean {
  const segment = parseWalSegment(basename(path), segmentBytes);
  if (segment === null) return false;
  return withFile(
    path,
    (file) => fstatSync(file).size === segmentBytes && hasPageAt(file, 0, segment.startLsn),
  );
}

/**
 * Removes the short segments that no recovery can use, and extends those that PostgreSQL has yet to fill. A
 * server may be running, because an extension changes no byte that is written. Nothing is synced: after a
 * power failure this function runs again before PostgreSQL starts.
 *
 * @param neededFromLsn the position from which on recovery needs the WAL in this directory.
 * @returns the names of the files that were removed or extended.
 */
export function repairShortSegments(
  walDirectory: string,
  sizes: WalSizes,
  neededFromLsn: number,
): readonly string[] {
  const sizeOf = (name: string) => statSync(join(walDirectory, name), { throwIfNoEntry: false })?.size ?? 0;
  const short = segmentsIn(walDirectory, sizes).filter(
    ({ name }) => !name.endsWith(".partial") && sizeOf(name) < sizes.segmentBytes,
  );
  if (short.length === 0) return [];
  const statuses = readArchiveStatusFiles(walDirectory);
  const endLsn = endOfWalPages(walDirectory, sizes, neededFromLsn as Lsn) ?? 0;
  return short.flatMap(({ name, startLsn }) => {
    const file = openIfExists(join(walDirectory, name), "r+");
    if (file === null) return [];
    try {
      const isOld = startLsn + sizes.segmentBytes <= neededFromLsn;
      const isFinished = statuses.has(name) || startLsn + sizes.segmentBytes < endLsn;
      // A finished segment that was cut may have the only copy of its first records. Zeros in place of the
      // rest would pass for WAL at a standby and in the archive, whereas a short file causes an error.
      if (!isOld && isFinished && hasPageAt(file, 0, startLsn)) return [];
      // If the file has lost its name since it was opened, a checkpoint has recycled it, and it is extended.
      const isRemoved =
        (isOld || isFinished) && unlessMissingSync(() => unlinkSync(join(walDirectory, name))) !== null;
      if (isRemoved) setArchiveStatusFile(walDirectory, name, null);
      else ftruncateSync(file, sizes.segmentBytes);
      return [name];
    } finally {
      closeSync(file);
    }
  });
}
