/**
 * Finds blocks of relations in the kernel's cache, and reads them into it. The supervisor does so because the cache is charged to the reader's
 * control group, which must be PostgreSQL's. Whatever may wait for a disk is asynchronous, and no file stays open after a request.
 */
import { constants, type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import { type FilePart, PART_BLOCKS, type Run, type SeenPart } from "../../cluster/replication/hot-blocks.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { areCached, stopReadAhead } from "../process/libc.ts";

/** Null: the relation was dropped or rewritten, is unlogged, or is not replayed yet. A new access time would make a mapping wait for the disk. */
function openRelation(dataDirectory: string, path: string): Promise<FileHandle | null> {
  return unlessMissing(open(join(dataDirectory, path), constants.O_RDONLY | constants.O_NOATIME));
}

/** The answer has an entry for each part, in the same order. */
export async function findCached(dataDirectory: string, parts: readonly FilePart[]): Promise<SeenPart[]> {
  const found: SeenPart[] = [];
  for (const { path, offset, blockBytes } of parts) {
    await using file = await openRelation(dataDirectory, path);
    const bytes = Math.max(0, ((await file?.stat())?.size ?? 0) - offset);
    const blockCount = Math.min(PART_BLOCKS, Math.floor(bytes / blockBytes));
    const cached =
      file === null || blockCount === 0 ? [] : areCached(file.fd, offset, blockCount, blockBytes);
    found.push({ blockCount, cached: BigInt(`0b0${cached.map(Number).reverse().join("")}`).toString(16) });
  }
  return found;
}

/** A run beyond the end of a truncated file reads nothing. */
export async function readRuns(dataDirectory: string, path: string, runs: readonly Run[]): Promise<void> {
  await using file = await openRelation(dataDirectory, path);
  if (file === null) return;
  stopReadAhead(file.fd);
  const buffer = Buffer.allocUnsafe(Math.max(0, ...runs.map(({ bytes }) => bytes)));
  for (const { offset, bytes } of runs) await file.read(buffer, 0, bytes, offset);
}
