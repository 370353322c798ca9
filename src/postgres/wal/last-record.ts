import { closeSync } from "node:fs";
import { join } from "node:path";
import type { Lsn, Position } from "../../base/lsn.ts";
import {
  afterPageHeader,
  aligned,
  firstRecordStart,
  kindOf,
  lengthOf,
  RECORD_HEADER_BYTES,
  readRecordBytes,
} from "./wal-records.ts";
import { hasPageAt, openIfThere, segmentName, type WalForm } from "./wal-segments.ts";

const XLOG_CHECKPOINT_SHUTDOWN = 0x00;

/**
 * Whether the record that ends exactly at this position is the checkpoint of a shutdown. Such a record is short, so it begins on the last
 * page or on the one before. False also where the files do not show it.
 */
export function endsWithShutdown(walDirectory: string, end: Position, form: WalForm): boolean {
  const lastPage = Math.floor((end.lsn - 1) / form.pageBytes) * form.pageBytes;
  const last = readPage(walDirectory, end, lastPage, form);
  if (last === null) return false;
  if (last.firstAt < last.bytes.length) return isLastShutdown(last.bytes.subarray(last.firstAt));
  const before = readPage(walDirectory, end, lastPage - form.pageBytes, form);
  if (before === null || before.firstAt >= before.bytes.length) return false;
  return isLastShutdown(Buffer.concat([before.bytes.subarray(before.firstAt), last.bytes]));
}

/** A page without its header, up to `end`, and where in that the first record begins. Null: it is not there. */
function readPage(
  walDirectory: string,
  end: Position,
  pageLsn: number,
  form: WalForm,
): { readonly bytes: Buffer; readonly firstAt: number } | null {
  if (pageLsn < 0) return null;
  const file = openIfThere(join(walDirectory, segmentName(end.timeline, pageLsn as Lsn, form.segmentBytes)));
  if (file === null) return null;
  try {
    const at = pageLsn % form.segmentBytes;
    if (!hasPageAt(file, at, pageLsn - at)) return null;
    const from = afterPageHeader(at, form);
    const bytes = readRecordBytes(file, from, at + Math.min(form.pageBytes, end.lsn - pageLsn) - from, form);
    return bytes === null ? null : { bytes, firstAt: firstRecordStart(file, at, form) - from };
  } finally {
    closeSync(file);
  }
}

/** @param records begins with one. */
function isLastShutdown(records: Buffer): boolean {
  let rest = records;
  while (rest.length >= RECORD_HEADER_BYTES && lengthOf(rest) >= RECORD_HEADER_BYTES) {
    const bytes = aligned(lengthOf(rest));
    if (bytes === rest.length) return kindOf(rest) === XLOG_CHECKPOINT_SHUTDOWN;
    rest = rest.subarray(bytes);
  }
  return false;
}
