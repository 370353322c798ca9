/** Defines when a disk is low on space, and what a member reports about a low disk. */

/**
 * What a member stores on a disk. `member` is guacamole's `data-dir`, and `state` is the supervisor's
 * directory.
 */
export type DiskRole = "data" | "wal" | "tablespace" | "state" | "member" | "backups";

/**
 * A category of files that use disk space. `kept` is data that clones, rewinds and restores have left beside
 * the data directory. `own` is guacamole's files. `other` is all space that was not found in any of the
 * member's directories.
 */
export type SpaceCategory = "tables" | "temporary" | "wal" | "logs" | "kept" | "backups" | "own" | "other";

/** The free and used space of a file system, from `statfs(2)`. */
export interface DiskSpace {
  /** The space that is available to users other than root. */
  readonly freeBytes: number;
  readonly usedBytes: number;
  readonly freeInodes: number;
  /** Zero if the file system has no limit on inodes. */
  readonly totalInodes: number;
}

/** One file system that a member uses. */
export interface ObservedDisk extends DiskSpace {
  /** The directory of the first entry in `places`. */
  readonly path: string;
  /** What the member stores on this disk. */
  readonly places: readonly DiskRole[];
}

/** A file system that is full, or nearly full. */
export interface LowDisk extends ObservedDisk {
  readonly lacks: "bytes" | "inodes";
  /** The categories of files that use the disk, largest first. Absent until they have been measured. */
  readonly takers?: readonly SpaceUsage[];
}

/** How much of a disk one category of files uses. */
export interface SpaceUsage {
  readonly by: SpaceCategory;
  /** The largest directory or file of the category. Null if it is unknown. */
  readonly path: string | null;
  /** The amount in bytes or in inodes, whichever the disk lacks. */
  readonly amount: number;
}

const MB = 2 ** 20;
const GB = 2 ** 30;
/**
 * A disk that was low needs this factor more free space to recover. Otherwise the warning for a disk at its
 * limit would come and go.
 */
const HYSTERESIS_FACTOR = 1.25;

/** Returns what a disk is about to run out of, or null if it has enough of both bytes and inodes. */
export function diskShortageOf(space: DiskSpace, wasLow: boolean): LowDisk["lacks"] | null {
  return shortageOf(space, wasLow ? HYSTERESIS_FACTOR : 1);
}

/**
 * Checks whether a disk has less than half of the room at which it became low. Somebody is woken then, while
 * there is still time to act.
 */
export function isCriticallyLow(space: DiskSpace, wasCriticallyLow: boolean): boolean {
  return shortageOf(space, (wasCriticallyLow ? HYSTERESIS_FACTOR : 1) / 2) !== null;
}

function shortageOf(space: DiskSpace, factor: number): LowDisk["lacks"] | null {
  const lacksBytes = space.freeBytes < factor * lowThresholdBytes(space.freeBytes + space.usedBytes);
  const lacksInodes = space.freeInodes < factor * Math.min(space.totalInodes / 20, 100_000);
  if (lacksInodes && (!lacksBytes || space.freeInodes === 0)) return "inodes";
  return lacksBytes ? "bytes" : null;
}

/** Returns the free space with which a disk of this size is not low, even if it was low before. */
export function safeFreeBytesOf(sizeBytes: number): number {
  return HYSTERESIS_FACTOR * lowThresholdBytes(sizeBytes);
}

/**
 * Returns the free space below which a disk is low: normally a tenth of its size. The limit is lower for a
 * huge disk, where a tenth lasts for months, and higher for a tiny disk, where a tenth is less than one WAL
 * segment.
 */
function lowThresholdBytes(sizeBytes: number): number {
  const floorBytes = Math.min(sizeBytes / 4, 64 * MB);
  const ceilingBytes = Math.max(sizeBytes / 50, 10 * GB);
  return Math.max(floorBytes, Math.min(sizeBytes / 10, ceilingBytes));
}

/**
 * Checks whether a low disk is full. Less than a megabyte is taken as full, because writes fail before the
 * very last block is used.
 */
export function isFull({ lacks, freeBytes, freeInodes }: LowDisk): boolean {
  return lacks === "bytes" ? freeBytes < MB : freeInodes === 0;
}
