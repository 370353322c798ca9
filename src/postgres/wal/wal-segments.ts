import { openSync, readSync } from "node:fs";
import type { TimelineId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";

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

/** The segments of `timeline` and of later ones that hold WAL at or after `fromLsn`: what a fork wrote on its own. */
export function segmentsFrom(
  names: readonly string[],
  timeline: TimelineId,
  fromLsn: Lsn,
  segmentBytes: number,
): readonly WalSegment[] {
  const firstStart = fromLsn === LSN_ZERO ? 0 : fromLsn - (fromLsn % segmentBytes);
  return names
    .map((name) => parseWalSegment(name, segmentBytes))
    .filter((segment) => segment !== null)
    .filter((segment) => segment.timeline >= timeline && segment.startLsn >= firstStart)
    .sort((a, b) => a.startLsn - b.startLsn);
}

/** As `initdb` made it. */
export interface WalForm {
  readonly segmentBytes: number;
  readonly pageBytes: number;
}

/** Null: a segment is removed, or gets another name, as soon as a checkpoint needs it no more. */
export function openIfThere(path: string, flags: "r" | "r+" = "r"): number | null {
  try {
    return openSync(path, flags);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
    throw error;
  }
}

/**
 * Whether the page at `at` of a segment's file has been written. Segments are used again under a new name: until they are written anew,
 * their pages say where they stood before.
 */
export function hasPageAt(file: number, at: number, startLsn: number): boolean {
  // XLogPageHeaderData: magic, flags, timeline, then the page's own position, in the byte order of the machine.
  const header = new BigUint64Array(2);
  const length = readSync(file, new Uint8Array(header.buffer), 0, header.byteLength, at);
  return length === header.byteLength && header[1] === BigInt(startLsn + at);
}
