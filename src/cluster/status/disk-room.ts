/** When a disk has little room left, and what a member reports of such a disk. */

/** What a member keeps on a disk. `member`: guacamole's `data-dir`. `state`: the supervisor's directory. */
export type DiskPlace = "data" | "wal" | "tablespace" | "state" | "member" | "backups";

/** `kept`: data beside the data directory, of clones, rewinds and restores. `other`: whatever was not found in any place. */
export type RoomTaker = "tables" | "temporary" | "wal" | "logs" | "kept" | "backups" | "own" | "other";

/** A file system, by `statfs(2)`. */
export interface Room {
  /** For users other than root. */
  readonly freeBytes: number;
  readonly usedBytes: number;
  readonly freeInodes: number;
  /** 0: the file system has no such limit. */
  readonly totalInodes: number;
}

/** One file system that a member uses. */
export interface SeenDisk extends Room {
  /** The directory of the first place. */
  readonly path: string;
  readonly places: readonly DiskPlace[];
}

/** One that is full, or nearly so. */
export interface LowDisk extends SeenDisk {
  readonly lacks: "bytes" | "inodes";
  /** The largest first. Absent: not measured yet. */
  readonly takers?: readonly Taken[];
}

export interface Taken {
  readonly by: RoomTaker;
  /** The directory or file that takes most of it. Null: not known. */
  readonly path: string | null;
  /** Bytes or inodes: what the disk lacks. */
  readonly amount: number;
}

const MB = 2 ** 20;
const GB = 2 ** 30;
/** A disk at its limit would otherwise be reported and forgotten by turns. */
const RELIEF = 1.25;

/** What a disk is about to run out of. Null: nothing. */
export function lackOf(room: Room, wasLow: boolean): LowDisk["lacks"] | null {
  const factor = wasLow ? RELIEF : 1;
  const lacksBytes = room.freeBytes < factor * wantedBytes(room.freeBytes + room.usedBytes);
  const lacksInodes = room.freeInodes < factor * Math.min(room.totalInodes / 20, 100_000);
  if (lacksInodes && (!lacksBytes || room.freeInodes === 0)) return "inodes";
  return lacksBytes ? "bytes" : null;
}

/** With this much free space a disk of that size is not low, also if it was. */
export function reserveOf(sizeBytes: number): number {
  return RELIEF * wantedBytes(sizeBytes);
}

/** A tenth of a huge disk lasts for months, and a tenth of a tiny one is less than a file of WAL. */
function wantedBytes(sizeBytes: number): number {
  const ofTiny = Math.min(sizeBytes / 4, 64 * MB);
  const ofHuge = Math.max(sizeBytes / 50, 10 * GB);
  return Math.max(ofTiny, Math.min(sizeBytes / 10, ofHuge));
}

/** Writes fail before the very last block is taken. */
export function isFull({ lacks, freeBytes, freeInodes }: LowDisk): boolean {
  return lacks === "bytes" ? freeBytes < MB : freeInodes === 0;
}
