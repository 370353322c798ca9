/**
 * Moves unused recycled ("spare") segments aside, so that a promotion is faster. At a timeline switch
 * PostgreSQL removes the old timeline's spare segments, each with two syncs (`RemoveNonParentXlogFiles`), and
 * the promotion waits for that. A rename takes a hundredth of the time.
 *
 * The renames are not synced: after a power cut a file has one of its two names, and holds no WAL under
 * either. A file is deleted only after its pages have shown that it holds no WAL, so no mistake in choosing
 * the files can destroy WAL (invariant F21 in `roadmap/0002-failover.md`).
 */
import { existsSync, linkSync, readdirSync, renameSync } from "node:fs";
import { unlink } from "node:fs/promises";
import { join } from "node:path";
import { syncDirectory } from "../../disk/durable-file.ts";
import { unlessMissing, unlessMissingSync } from "../../disk/missing.ts";
import { isUnwritten } from "./wal-pages.ts";
import { parseWalSegment, type WalSegment, type WalSizes } from "./wal-segments.ts";

/**
 * The prefix of a segment that was moved aside. `pg_rewind` skips files with this prefix. The file stays in
 * its directory, because renames between directories block each other.
 */
export const MOVED_SPARE_PREFIX = "pgsql_tmp_spare.";

/**
 * Renames the spare segments. No process may write WAL meanwhile.
 * @param spare the segments that `classifySegments` classifies as spare.
 */
export function moveSpareSegmentsAside(walDirectory: string, spare: readonly WalSegment[]): void {
  for (const { name } of spare)
    renameSync(`${walDirectory}/${name}`, `${walDirectory}/${MOVED_SPARE_PREFIX}${name}`);
}

/** Returns the original names of the files that `moveSpareSegmentsAside` has renamed, sorted. */
export function movedSpareSegmentNames(walDirectory: string): readonly string[] {
  const names = unlessMissingSync(() => readdirSync(walDirectory)) ?? [];
  return names
    .flatMap((name) => (name.startsWith(MOVED_SPARE_PREFIX) ? name.slice(MOVED_SPARE_PREFIX.length) : []))
    .sort();
}

/**
 * Deletes a segment that was moved aside. A file that turns out to hold WAL is not deleted, and gets its name
 * back unless PostgreSQL has created another file of that name.
 */
export async function removeMovedSpareSegment(
  walDirectory: string,
  name: string,
  sizes: WalSizes,
): Promise<"removed" | "kept"> {
  const path = join(walDirectory, `${MOVED_SPARE_PREFIX}${name}`);
  const segment = parseWalSegment(name, sizes.segmentBytes);
  if (segment === null) return "kept";
  if (
    !isUnwritten(walDirectory, { ...segment, name: `${MOVED_SPARE_PREFIX}${name}` }, sizes) &&
    existsSync(path)
  ) {
    const originalPath = join(walDirectory, name);
    if (existsSync(originalPath)) return "kept";
    linkSync(path, originalPath);
    syncDirectory(walDirectory);
    // The second hard link would keep the disk space in use after PostgreSQL has removed the first.
    await unlink(path);
    return "kept";
  }
  await unlessMissing(unlink(path));
  return "removed";
}
