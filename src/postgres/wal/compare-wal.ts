/** Compares two copies of a WAL file, such as the one in `pg_wal` and the one in the archive. */
import { closeSync, fstatSync, openSync, readFileSync, readSync } from "node:fs";
import { hasPageAt, parseWalSegment, type WalSizes } from "./wal-segments.ts";

/**
 * Checks whether two files hold the same WAL. Pages that were never written are ignored, because they may
 * hold anything: PostgreSQL recycles segments, and never reads the rest of a segment after a WAL switch.
 *
 * @param name the file name of a segment, or of a timeline history file.
 */
export function haveSameWal(onePath: string, otherPath: string, name: string, sizes: WalSizes): boolean {
  const segment = parseWalSegment(name, sizes.segmentBytes);
  if (segment === null) return readFileSync(onePath).equals(readFileSync(otherPath));
  using cleanup = new DisposableStack();
  const files = [openFile(onePath, cleanup), openFile(otherPath, cleanup)] as const;
  for (let offset = 0; offset < sizes.segmentBytes; offset += sizes.pageBytes) {
    const [isWrittenInOne, isWrittenInOther] = files.map((file) => hasPageAt(file, offset, segment.startLsn));
    if (isWrittenInOne !== isWrittenInOther) return false;
    if (isWrittenInOne && !readPage(files[0], offset, sizes).equals(readPage(files[1], offset, sizes)))
      return false;
  }
  return true;
}

/**
 * Checks whether the first file is a truncated copy of the second: it may end early, or end in zeros where a
 * power cut has lost its last blocks. An identical copy passes too.
 */
export function isTruncatedCopyOf(copyPath: string, originalPath: string): boolean {
  using cleanup = new DisposableStack();
  const files = [openFile(copyPath, cleanup), openFile(originalPath, cleanup)] as const;
  const { size } = fstatSync(files[0]);
  if (size > fstatSync(files[1]).size) return false;
  let isInZeroTail = false;
  for (let offset = 0; offset < size; offset += COMPARED_CHUNK.pageBytes) {
    const [copyBytes, originalBytes] = [
      readPage(files[0], offset, COMPARED_CHUNK),
      readPage(files[1], offset, COMPARED_CHUNK),
    ];
    if (!isInZeroTail && copyBytes.equals(originalBytes.subarray(0, copyBytes.length))) continue;
    const rest = copyBytes.subarray(
      isInZeroTail ? 0 : copyBytes.findIndex((byte, index) => byte !== originalBytes[index]),
    );
    if (!rest.equals(Buffer.alloc(rest.length))) return false;
    isInZeroTail = true;
  }
  return true;
}

const COMPARED_CHUNK = { pageBytes: 2 ** 16 };

function openFile(path: string, cleanup: DisposableStack): number {
  return cleanup.adopt(openSync(path, "r"), closeSync);
}

function readPage(file: number, offset: number, { pageBytes }: Pick<WalSizes, "pageBytes">): Buffer {
  const page = Buffer.alloc(pageBytes);
  return page.subarray(0, readSync(file, page, 0, pageBytes, offset));
}
