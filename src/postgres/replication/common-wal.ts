/**
 * Preserves, during a rewind, the WAL that a diverged server and its source have in common.
 *
 * `pg_rewind` removes the segments that the source has already removed, except those after the last common
 * checkpoint record. But recovery starts earlier, at that checkpoint's redo point, and needs all WAL from
 * there to the point of divergence. Hard links preserve these segments at no cost in space or time.
 *
 * A hard link protects only against removal. `pg_rewind` empties each file that the source has, and removes it
 * if the source loses it before it is copied. Its crash recovery may also recycle a file, and write other WAL
 * into it. So a preserved file is checked before it gets its name back.
 *
 * Unused spare segments that were renamed with the prefix `MOVED_SPARE_PREFIX` are linked in the same way.
 * `pg_rewind` then removes only their names, and their blocks are freed later.
 */
import { existsSync, linkSync, mkdirSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { createDataDirectory } from "../data-files.ts";
import { isIntactSegment } from "../wal/short-segments.ts";
import { MOVED_SPARE_PREFIX } from "../wal/spare-segments.ts";
import { parseWalSegment } from "../wal/wal-segments.ts";

export interface CommonWal {
  readonly dataDirectory: string;
  /** The directory for the hard links. It is on the WAL's file system, but outside the data directory. */
  readonly hardLinkDirectory: string;
  readonly segmentBytes: number;
  /** The timeline on which the server diverged from its source. */
  readonly forkTimeline: TimelineId;
  /** The LSN at which the server diverged from its source. */
  readonly forkLsn: Lsn;
}

const ARCHIVE_STATUS_DIRECTORY = "archive_status";

/**
 * Hard-links every segment that ends before the point of divergence into the directory for the links, with
 * its archive status file.
 *
 * @throws errors of the file system, for example if that directory and the WAL are on different file systems,
 * and an error if that directory is inside `pg_wal`. Then no link remains.
 */
export function preserveCommonWal({
  dataDirectory,
  hardLinkDirectory: keptDirectory,
  ...divergence
}: CommonWal): void {
  rmSync(keptDirectory, { recursive: true, force: true });
  const walDirectory = realpathSync(join(dataDirectory, "pg_wal"));
  if (keptDirectory.startsWith(`${walDirectory}/`))
    throw new Error(
      `pg_rewind empties ${walDirectory}, which is a mount point or has a parent that is not writable, so this member may need a clone`,
    );
  mkdirSync(join(keptDirectory, ARCHIVE_STATUS_DIRECTORY), { recursive: true, mode: 0o700 });
  try {
    for (const name of readdirSync(walDirectory))
      if (isSegmentBeforeDivergence(name, divergence) || name.startsWith(MOVED_SPARE_PREFIX))
        linkSync(join(walDirectory, name), join(keptDirectory, name));
    const statusDirectory = join(walDirectory, ARCHIVE_STATUS_DIRECTORY);
    if (!existsSync(statusDirectory)) return;
    for (const name of readdirSync(statusDirectory)) {
      if (!isSegmentBeforeDivergence(name.replace(/\.(ready|done)$/, ""), divergence)) continue;
      linkSync(join(statusDirectory, name), join(keptDirectory, ARCHIVE_STATUS_DIRECTORY, name));
    }
  } catch (error) {
    rmSync(keptDirectory, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Links the preserved segments that are intact, and are missing from `pg_wal`, back into it, with their
 * archive status files. The caller syncs the directories.
 * @returns the number of restored segments, without the spare ones.
 */
export function restoreCommonWal({
  dataDirectory,
  hardLinkDirectory: keptDirectory,
  segmentBytes,
}: Pick<CommonWal, "dataDirectory" | "hardLinkDirectory" | "segmentBytes">): number {
  if (!existsSync(keptDirectory)) return 0;
  const walDirectory = realpathSync(join(dataDirectory, "pg_wal"));
  const missingNames = readdirSync(keptDirectory).filter(
    (name) =>
      !existsSync(join(walDirectory, name)) &&
      (name.startsWith(MOVED_SPARE_PREFIX) || isIntactSegment(join(keptDirectory, name), segmentBytes)),
  );
  for (const name of missingNames) linkSync(join(keptDirectory, name), join(walDirectory, name));
  const statusDirectory = join(walDirectory, ARCHIVE_STATUS_DIRECTORY);
  if (!existsSync(statusDirectory)) createDataDirectory(statusDirectory, walDirectory);
  for (const name of missingNames)
    for (const status of [`${name}.done`, `${name}.ready`]) {
      const preservedFile = join(keptDirectory, ARCHIVE_STATUS_DIRECTORY, status);
      if (existsSync(preservedFile) && !existsSync(join(statusDirectory, status)))
        linkSync(preservedFile, join(statusDirectory, status));
    }
  return missingNames.filter((name) => !name.startsWith(MOVED_SPARE_PREFIX)).length;
}

/** Removes the hard links, once the preserved segments are not needed. */
export function removeCommonWalLinks(keptDirectory: string): void {
  rmSync(keptDirectory, { recursive: true, force: true });
}

/**
 * Checks whether a file is a WAL segment of the common history that ends at or before the point of
 * divergence.
 */
function isSegmentBeforeDivergence(
  name: string,
  { segmentBytes, forkTimeline, forkLsn }: DivergencePoint,
): boolean {
  const segment = parseWalSegment(name, segmentBytes);
  return segment !== null && segment.timeline <= forkTimeline && segment.startLsn + segmentBytes <= forkLsn;
}

type DivergencePoint = Pick<CommonWal, "segmentBytes" | "forkTimeline" | "forkLsn">;
