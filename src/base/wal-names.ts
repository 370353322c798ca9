/** Parses and builds the file names of WAL segments. */
import type { TimelineId } from "./ids.ts";
import type { Lsn } from "./lsn.ts";

/**
 * A WAL segment in `pg_wal`. Its name has 24 hexadecimal digits, of which the first 8 are the timeline and
 * the other 16 the position.
 */
export interface WalSegment {
  readonly name: string;
  readonly timeline: TimelineId;
  /** The LSN at which the segment starts. */
  readonly startLsn: Lsn;
}

/**
 * Parses the file name of a WAL segment, or returns null if the name is not a segment's. A `.partial` segment
 * is accepted, because it contains WAL too.
 */
export function parseWalSegment(name: string, segmentBytes: number): WalSegment | null {
  const match = /^([0-9A-F]{8})([0-9A-F]{8})([0-9A-F]{8})(\.partial)?$/.exec(name);
  if (match === null) return null;
  const high = Number.parseInt(match[2] ?? "", 16);
  const low = Number.parseInt(match[3] ?? "", 16);
  const startLsn = (high * 2 ** 32 + low * segmentBytes) as Lsn;
  return { name, timeline: Number.parseInt(match[1] ?? "", 16) as TimelineId, startLsn };
}

/** Returns the name of the segment that contains the WAL at `lsn`. */
export function segmentName(timeline: TimelineId, lsn: Lsn, segmentBytes: number): string {
  const high = Math.floor(lsn / 2 ** 32);
  const low = Math.floor((lsn % 2 ** 32) / segmentBytes);
  return [timeline, high, low].map((part) => part.toString(16).toUpperCase().padStart(8, "0")).join("");
}

/**
 * Returns the 16 digits of a WAL file's name that encode where the segment starts, without the timeline. Two
 * results can be compared as text.
 */
export function segmentPositionDigitsOf(walFileName: string): string {
  return walFileName.slice(8, 24);
}
