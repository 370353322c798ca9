import { closeSync, openSync, readFileSync, readSync } from "node:fs";
import { hasPageAt, parseWalSegment, type WalForm } from "./wal-segments.ts";

/**
 * Whether two files hold the same WAL. A page that was never written may hold anything: files are used again, and the rest of a segment that
 * was ended early is never read.
 *
 * @param name of a segment, or of a timeline's history.
 */
export function compareWalFiles(one: string, other: string, name: string, form: WalForm): boolean {
  const segment = parseWalSegment(name, form.segmentBytes);
  if (segment === null) return readFileSync(one).equals(readFileSync(other));
  const files = [openSync(one, "r"), openSync(other, "r")] as const;
  try {
    for (let at = 0; at < form.segmentBytes; at += form.pageBytes) {
      const [isHere, isThere] = files.map((file) => hasPageAt(file, at, segment.startLsn));
      if (isHere !== isThere) return false;
      if (isHere && !readPage(files[0], at, form).equals(readPage(files[1], at, form))) return false;
    }
    return true;
  } finally {
    for (const file of files) closeSync(file);
  }
}

function readPage(file: number, at: number, { pageBytes }: WalForm): Buffer {
  const page = Buffer.alloc(pageBytes);
  return page.subarray(0, readSync(file, page, 0, pageBytes, at));
}
