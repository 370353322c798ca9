/**
 * Determines which WAL files a standby needs from the archive, and checks that a fetched file is the expected
 * segment.
 */
import { closeSync, readSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { readHead } from "../../disk/read-part.ts";
import { isCompleteSegment } from "../wal/last-page.ts";
import { RecoveryPages } from "../wal/recovery-pages.ts";
import { firstRecordFrom, readRecordChain } from "../wal/replay-end.ts";
import { isUnwritten } from "../wal/wal-pages.ts";
import { hasPageAt, openIfExists, segmentName, type WalSegment, type WalSizes } from "../wal/wal-segments.ts";

/**
 * Lists the segments from `fromLsn` up to `toLsn`, under the names that PostgreSQL searches for. A segment in
 * which a timeline started has that timeline's name, and starts with the last WAL of the parent timeline.
 */
export function segmentsBetween(
  { timeline, ancestors }: TimelineLineage,
  fromLsn: Lsn,
  toLsn: Lsn,
  segmentBytes: number,
): readonly WalSegment[] {
  const segments: WalSegment[] = [];
  for (let segmentLsn = fromLsn - (fromLsn % segmentBytes); segmentLsn < toLsn; segmentLsn += segmentBytes) {
    const ancestor = ancestors.find(({ endLsn }) => endLsn >= segmentLsn + segmentBytes);
    const startLsn = segmentLsn as Lsn;
    const segmentTimeline = ancestor?.timeline ?? timeline;
    segments.push({
      name: segmentName(segmentTimeline, startLsn, segmentBytes),
      timeline: segmentTimeline,
      startLsn,
    });
  }
  return segments;
}

/**
 * The size of `XLogLongPageHeaderData` on a segment's first page, and the offsets of the timeline and the
 * system identifier in it.
 */
const LONG_PAGE_HEADER = { bytes: 40, timelineAt: 4, systemAt: 24 } as const;

/**
 * Returns what is wrong with a file from the archive, or null if it is the expected segment, is complete, and
 * belongs to this system.
 *
 * @param localFile the path of the part of the same segment that this member already has, which must contain
 * the same WAL. Null if there is none.
 * @param switchLsn where the archive's history leaves the timeline of `localFile`. From there on the two differ.
 */
export async function whyFetchedSegmentIsInvalid(
  file: string,
  { timeline, startLsn }: WalSegment,
  systemIdentifier: string,
  localFile: string | null,
  form: WalSizes,
  switchLsn = Infinity,
): Promise<string | null> {
  const { segmentBytes } = form;
  if (statSync(file).size !== segmentBytes) return `its size is not ${segmentBytes} bytes`;
  const fetched = openIfExists(file);
  const local = localFile === null ? null : openIfExists(localFile);
  try {
    if (fetched === null) return "it is gone";
    const header = Buffer.alloc(LONG_PAGE_HEADER.bytes);
    readSync(fetched, header, 0, header.length, 0);
    const headerView = new DataView(header.buffer, header.byteOffset);
    if (String(headerView.getBigUint64(LONG_PAGE_HEADER.systemAt, IS_LITTLE_ENDIAN)) !== systemIdentifier)
      return "it is WAL of another cluster";
    if (
      !hasPageAt(fetched, 0, startLsn) ||
      headerView.getUint32(LONG_PAGE_HEADER.timelineAt, IS_LITTLE_ENDIAN) > timeline
    )
      return "its contents do not match its name";
    if (!(await isCompleteSegment({ path: file, timeline, startLsn, isFetched: true }, form)))
      return "it is not complete";
    return local === null || startsWithLocalPages(local, fetched, startLsn, switchLsn, form)
      ? null
      : "its beginning differs from this member's WAL";
  } finally {
    for (const each of [fetched, local]) if (each !== null) closeSync(each);
  }
}

const IS_LITTLE_ENDIAN = new Uint8Array(new Uint16Array([1]).buffer)[0] === 1;

/**
 * Checks whether the fetched file starts with the same pages as the local file. The local file's last written
 * page is not compared, because more WAL may have been added to that page since.
 */
function startsWithLocalPages(
  local: number,
  fetched: number,
  startLsn: Lsn,
  switchLsn: number,
  form: WalSizes,
): boolean {
  const { segmentBytes, pageBytes } = form;
  const [one, other] = [Buffer.alloc(pageBytes), Buffer.alloc(pageBytes)];
  for (let offset = 0; offset + pageBytes < segmentBytes; offset += pageBytes) {
    if (startLsn + offset + pageBytes > switchLsn) return true;
    if (!hasPageAt(local, offset, startLsn) || !hasPageAt(local, offset + pageBytes, startLsn)) return true;
    readSync(local, one, 0, pageBytes, offset);
    readSync(fetched, other, 0, pageBytes, offset);
    if (!one.equals(other)) return false;
  }
  return true;
}

/**
 * Checks whether a segment's file in `directory` has every complete record of the file in `localDirectory`
 * that it is about to replace.
 */
export async function hasAllRecordsOf(
  directory: string,
  localDirectory: string,
  segment: WalSegment,
  form: WalSizes,
): Promise<boolean> {
  const { name, timeline, startLsn } = segment;
  if (isUnwritten(localDirectory, segment, form)) return true;
  await using pages = new RecoveryPages(localDirectory, { timeline, ancestors: [] }, form);
  const nextLsn = startLsn + form.segmentBytes;
  const first = await firstRecordFrom(pages, startLsn);
  const endLsn = first === null ? null : await readRecordChain(pages, first, ({ end }) => end < nextLsn);
  if (endLsn === null) return true;
  const readPrefixIn = (each: string) => readHead(join(each, name), Math.min(endLsn, nextLsn) - startLsn);
  return Bun.deepEquals(await readPrefixIn(directory), await readPrefixIn(localDirectory));
}
