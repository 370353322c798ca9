/** Compares two copies of a WAL file, such as the one in `pg_wal` and the one in the archive. */
import { closeSync, fstatSync, openSync, readFileSync, readSync } from "node:fs";
import { hasPageAt, parseWalSegment, type WalForm } from "./wal-segments.ts";

/**
 * Checks whether two files hold the same WAL. Pages that were never written are ignored, because they may
 * hold anything: PostgreSQL recycles segments, and never reads the rest of a segment after a WAL switch.
 *
 * @param name the file name of a segment, or of a timeline history file.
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

/**
 * Checks whether the first file is a truncated copy of the second: it may end early, or end in zeros where a
 * power cut has lost its last blocks. An identical copy passes too.
 */
export function isBeginningOf(part: string, whole: string): boolean {
  const files = [openSync(part, "r"), openSync(whole, "r")] as const;
  try {
    const { size } = fstatSync(files[0]);
    if (size > fstatSync(files[1]).size) return false;
    let hasEnded = false;
    for (let at = 0; at < size; at += CHUNK.pageBytes) {
      const [bytes, right] = [readPage(files[0], at, CHUNK), readPage(files[1], at, CHUNK)];
      if (!hasEnded && bytes.equals(right.subarray(0, bytes.length))) continue;
      const rest = bytes.subarray(hasEnded ? 0 : bytes.findIndex((byte, index) => byte !== right[index]));
      if (!rest.equals(Buffer.alloc(rest.length))) return false;
      hasEnded = true;
    }
    return true;
  } finally {
    for (const file of files) closeSync(file);
  }
}

const CHUNK = { pageBytes: 2 ** 16 };

function readPage(file: number, at: number, { pageBytes }: Pick<WalForm, "pageBytes">): Buffer {
  const page = Buffer.alloc(pageBytes);
  return page.subarray(0, readSync(file, page, 0, pageBytes, at));
}
