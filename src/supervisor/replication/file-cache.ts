/**
 * Finds which blocks of relations are in the kernel's page cache, and reads blocks into that cache. The
 * supervisor does this work because the cache is charged to the reader's control group, which must be
 * PostgreSQL's. Every call that may wait for a disk is asynchronous, and no file stays open after a request.
 */
import { constants, type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import {
  type AdjacentBlocks,
  BLOCKS_PER_FILE_RANGE,
  type FileRange,
  type ObservedFileRange,
} from "../../cluster/replication/hot-blocks.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { areBlocksCached, stopReadAhead } from "../process/libc.ts";

/**
 * Opens a relation's file. Returns null if the file is missing, because the relation was dropped or
 * rewritten, is unlogged, or is not replayed yet. `O_NOATIME` is needed because updating the access time
 * would make `mmap` wait for the disk.
 */
function openRelation(dataDirectory: string, path: string): Promise<FileHandle | null> {
  return unlessMissing(open(join(dataDirectory, path), constants.O_RDONLY | constants.O_NOATIME));
}

/** Returns which blocks of each of the given file ranges are in the page cache, in the same order. */
export async function findCachedBlocks(
  dataDirectory: string,
  parts: readonly FileRange[],
): Promise<ObservedFileRange[]> {
  const cachedParts: ObservedFileRange[] = [];
  for (const { path, offset, blockBytes } of parts) {
    await using file = await openRelation(dataDirectory, path);
    const bytes = Math.max(0, ((await file?.stat())?.size ?? 0) - offset);
    const blockCount = Math.min(BLOCKS_PER_FILE_RANGE, Math.floor(bytes / blockBytes));
    const cached =
      file === null || blockCount === 0 ? [] : areBlocksCached(file.fd, offset, blockCount, blockBytes);
    cachedParts.push({
      blockCount,
      cached: BigInt(`0b0${cached.map(Number).reverse().join("")}`).toString(16),
    });
  }
  return cachedParts;
}

/**
 * Reads runs of adjacent blocks of one file into the page cache. A run beyond the end of a truncated file
 * reads nothing.
 */
export async function readBlocksIntoCache(
  dataDirectory: string,
  path: string,
  runs: readonly AdjacentBlocks[],
): Promise<void> {
  await using file = await openRelation(dataDirectory, path);
  if (file === null) return;
  stopReadAhead(file.fd);
  const buffer = Buffer.allocUnsafe(Math.max(0, ...runs.map(({ bytes }) => bytes)));
  for (const { offset, bytes } of runs) await file.read(buffer, 0, bytes, offset);
}
