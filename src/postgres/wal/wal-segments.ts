import { openSync, readSync } from "node:fs";
import type { TimelineId } from "../../base/ids.ts";
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import { parseWalSegment, segmentName, type WalSegment } from "../../base/wal-names.ts";
import { unlessMissingSync } from "../../disk/missing.ts";

export { parseWalSegment, segmentName, type WalSegment };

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
  return unlessMissingSync(() => openSync(path, flags));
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
