/** Spare WAL files, as a burst of writes leaves them, without writing their gigabytes. */
import { dlopen } from "bun:ffi";
import {
  closeSync,
  existsSync,
  fchownSync,
  linkSync,
  openSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { parseWalSegment, segmentName } from "../../../../src/base/wal-names.ts";

export interface SpareWal {
  /** The name of the file that the primary writes. */
  readonly current: string;
  /** Of a real file. It names a position before every spare file's own, as the first page of a recycled file does. */
  readonly firstPage: Uint8Array;
  readonly segmentBytes: number;
  readonly count: number;
  /** Every page, and not the first alone: a disk that discards takes longer to free blocks that were written. */
  readonly isWritten: boolean;
}

/** PostgreSQL makes the next files itself, so that no commit before the failure goes into a block that was never written. */
const SEGMENTS_AHEAD = 3;

/** Lays down those of the `count` files that are missing. It replaces none, and syncs nothing. */
export function laySpareWal(
  dataDirectory: string,
  { current, firstPage, segmentBytes, count, isWritten }: SpareWal,
): void {
  const segment = parseWalSegment(current, segmentBytes);
  if (segment === null) throw new Error(`${current} is not the name of a WAL file`);
  const { uid, gid } = statSync(dataDirectory);
  const unfinished = join(dirname(dataDirectory), "spare-wal");
  const content = isWritten ? Buffer.alloc(segmentBytes, firstPage) : firstPage;
  const libc = dlopen("libc.so.6", { posix_fallocate: { args: ["i32", "i64", "i64"], returns: "i32" } });
  try {
    for (let ahead = SEGMENTS_AHEAD; ahead < SEGMENTS_AHEAD + count; ahead += 1) {
      const startLsn = (segment.startLsn + ahead * segmentBytes) as Lsn;
      const path = join(dataDirectory, "pg_wal", segmentName(segment.timeline, startLsn, segmentBytes));
      if (existsSync(path)) continue;
      const file = openSync(unfinished, "wx", 0o600);
      try {
        const errno = libc.symbols.posix_fallocate(file, 0, segmentBytes);
        if (errno !== 0) throw new Error(`no blocks for ${path}: errno ${errno}`);
        writeFileSync(file, content);
        fchownSync(file, uid, gid);
        // The server sees a whole file or none; unlike a rename, a link cannot replace one of its own.
        linkSync(unfinished, path);
      } finally {
        closeSync(file);
        unlinkSync(unfinished);
      }
    }
  } finally {
    libc.close();
  }
}
