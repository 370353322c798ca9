/** The names of WAL segments. */
import type { TimelineId } from "./ids.ts";
import type { Lsn } from "./lsn.ts";

/** A file of `pg_wal`, by its name of 24 hexadecimal digits: timeline, then position. */
export interface WalSegment {
  readonly name: string;
  readonly timeline: TimelineId;
  /** Where the segment begins. */
  readonly startLsn: Lsn;
}

/** Null for a name that is not a segment's. A `.partial` segment counts: it is WAL too. */
export function parseWalSegment(name: string, segmentBytes: number): WalSegment | null {
  const match = /^([0-9A-F]{8})([0-9A-F]{8})([0-9A-F]{8})(\.partial)?$/.exec(name);
  if (match === null) return null;
  const high = Number.parseInt(match[2] ?? "", 16);
  const low = Number.parseInt(match[3] ?? "", 16);
  const startLsn = (high * 2 ** 32 + low * segmentBytes) as Lsn;
  return { name, timeline: Number.parseInt(match[1] ?? "", 16) as TimelineId, startLsn };
}

/** The name of the segment that holds the WAL at `lsn`. */
export function segmentName(timeline: TimelineId, lsn: Lsn, segmentBytes: number): string {
  const high = Math.floor(lsn / 2 ** 32);
  const low = Math.floor((lsn % 2 ** 32) / segmentBytes);
  return [timeline, high, low].map((part) => part.toString(16).toUpperCase().padStart(8, "0")).join("");
}

/** The 16 digits of a WAL file's name that say where it begins. They compare as text. */
export function positionInName(wal: string): string {
  return wal.slice(8, 24);
}
