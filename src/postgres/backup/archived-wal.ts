/** WAL files from the archive: which ones a standby needs, and whether a file is one of them. */
import { closeSync, readSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import { readHead } from "../../disk/read-part.ts";
import { RecoveryPages } from "../wal/recovery-pages.ts";
import { firstRecordFrom, readChain } from "../wal/replay-end.ts";
import { isUnwritten } from "../wal/wal-pages.ts";
import { endsWithSwitch } from "../wal/wal-records.ts";
import { hasPageAt, openIfThere, segmentName, type WalForm, type WalSegment } from "../wal/wal-segments.ts";

/** The history of a primary. */
export interface ArchivedTimelines {
  readonly timeline: TimelineId;
  /** Oldest first. */
  readonly ancestors: readonly Ancestor[];
}

/**
 * The segments from `fromLsn` until `toLsn`, under the names that PostgreSQL looks for: a segment in which a timeline began has its
 * name, and begins with the end of its parent.
 */
export function segmentsBetween(
  { timeline, ancestors }: ArchivedTimelines,
  fromLsn: Lsn,
  toLsn: Lsn,
  segmentBytes: number,
): readonly WalSegment[] {
  const segments: WalSegment[] = [];
  for (let at = fromLsn - (fromLsn % segmentBytes); at < toLsn; at += segmentBytes) {
    const left = ancestors.find(({ endLsn }) => endLsn >= at + segmentBytes);
    const startLsn = at as Lsn;
    const own = left?.timeline ?? timeline;
    segments.push({ name: segmentName(own, startLsn, segmentBytes), timeline: own, startLsn });
  }
  return segments;
}

/** XLogLongPageHeaderData of a segment's first page: the timeline, the position, the system's identifier. */
const LONG_HEADER = { bytes: 40, timelineAt: 4, systemAt: 24 } as const;

/**
 * What is wrong with a file that came from the archive. Null: it is this complete segment, of this system.
 *
 * @param own the part of the same segment that is here already, which must be the same WAL. Null: there is none.
 */
export function whyNotSegment(
  file: string,
  { timeline, startLsn }: WalSegment,
  systemIdentifier: string,
  own: string | null,
  form: WalForm,
): string | null {
  const { segmentBytes, pageBytes } = form;
  if (statSync(file).size !== segmentBytes) return `its size is not ${segmentBytes} bytes`;
  const fetched = openIfThere(file);
  const present = own === null ? null : openIfThere(own);
  try {
    if (fetched === null) return "it is gone";
    const header = Buffer.alloc(LONG_HEADER.bytes);
    readSync(fetched, header, 0, header.length, 0);
    const numbers = new DataView(header.buffer, header.byteOffset);
    if (String(numbers.getBigUint64(LONG_HEADER.systemAt, IS_LITTLE)) !== systemIdentifier)
      return "it is WAL of another cluster";
    if (!hasPageAt(fetched, 0, startLsn) || numbers.getUint32(LONG_HEADER.timelineAt, IS_LITTLE) > timeline)
      return "its contents do not match its name";
    if (!hasPageAt(fetched, segmentBytes - pageBytes, startLsn) && !endsWithSwitch(fetched, startLsn, form))
      return "it is not complete";
    return present === null || isContinued(present, fetched, startLsn, form)
      ? null
      : "its beginning differs from this member's WAL";
  } finally {
    for (const each of [fetched, present]) if (each !== null) closeSync(each);
  }
}

const IS_LITTLE = new Uint8Array(new Uint16Array([1]).buffer)[0] === 1;

/** The last page that was written may be written further. */
function isContinued(present: number, fetched: number, startLsn: Lsn, form: WalForm): boolean {
  const { segmentBytes, pageBytes } = form;
  const [one, other] = [Buffer.alloc(pageBytes), Buffer.alloc(pageBytes)];
  for (let at = 0; at + pageBytes < segmentBytes; at += pageBytes) {
    if (!hasPageAt(present, at, startLsn) || !hasPageAt(present, at + pageBytes, startLsn)) return true;
    readSync(present, one, 0, pageBytes, at);
    readSync(fetched, other, 0, pageBytes, at);
    if (!one.equals(other)) return false;
  }
  return true;
}

/** Whether a segment's file in `directory` has every whole record of the file in `ownDirectory` that it is about to replace. */
export async function hasAllRecordsOf(
  directory: string,
  ownDirectory: string,
  segment: WalSegment,
  form: WalForm,
): Promise<boolean> {
  const { name, timeline, startLsn } = segment;
  if (isUnwritten(ownDirectory, segment, form)) return true;
  await using pages = new RecoveryPages(ownDirectory, { timeline, ancestors: [] }, form);
  const nextLsn = startLsn + form.segmentBytes;
  const first = await firstRecordFrom(pages, startLsn);
  const endLsn = first === null ? null : await readChain(pages, first, ({ end }) => end < nextLsn);
  if (endLsn === null) return true;
  const headIn = (each: string) => readHead(join(each, name), Math.min(endLsn, nextLsn) - startLsn);
  return Bun.deepEquals(await headIn(directory), await headIn(ownDirectory));
}
