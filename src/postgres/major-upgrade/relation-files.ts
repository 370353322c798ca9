/**
 * Lists the files of a data directory, and computes the fingerprint that shows whether two servers have the
 * same relation file.
 */
import { statSync } from "node:fs";
import { lstat, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { unlessMissing } from "../../disk/missing.ts";

const CONCURRENCY = 16;
/**
 * PostgreSQL's default page size. With another page size, the fingerprint is only coarser or finer, in the
 * same way on both servers.
 */
const PAGE_BYTES = 8_192;
const EMPTY_PAGE = Buffer.alloc(PAGE_BYTES);
const LSN_BYTES = 8;

export interface FoundFile {
  /** The file's path, relative to the data directory. */
  readonly path: string;
  readonly bytes: number;
  /** The device and inode number, which are the same for all hard links of a file. */
  readonly inode: string;
  readonly writtenAtNs: bigint;
}

export interface FileTree {
  /** The directories' relative paths, parents first. */
  readonly directories: string[];
  readonly files: FoundFile[];
}

/**
 * Processes several items concurrently, so that a thousand small files do not take a thousand consecutive
 * waits for the disk.
 */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const workers = Array.from({ length: CONCURRENCY }, async () => {
    for (const item of queue) await work(item);
  });
  // All workers finish before a failure is thrown, because the caller then removes the files that they work
  // on.
  for (const outcome of await Promise.allSettled(workers))
    if (outcome.status === "rejected") throw outcome.reason;
}

/**
 * Lists everything below the given relative paths. Symbolic links below those paths are not followed, and
 * files that a running server removes meanwhile are left out.
 */
export async function listFileTree(root: string, starts: readonly string[]): Promise<FileTree> {
  const tree: FileTree = { directories: [...starts], files: [] };
  for (const directory of tree.directories) {
    const entries = await unlessMissing(readdir(join(root, directory), { withFileTypes: true }));
    await forEachConcurrently(entries ?? [], async (entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) tree.directories.push(path);
      const stats = entry.isFile() ? await unlessMissing(lstat(join(root, path), { bigint: true })) : null;
      if (stats === null) return;
      const { size, dev, ino, mtimeNs: writtenAtNs } = stats;
      tree.files.push({ path, bytes: Number(size), inode: `${dev}:${ino}`, writtenAtNs });
    });
  }
  return tree;
}

/**
 * Returns the permissions for new files and directories. As in PostgreSQL, the group may read them if the
 * group may enter the data directory.
 */
export function permissionModesOf(dataDirectory: string): {
  readonly directory: number;
  readonly file: number;
} {
  const isForGroup = (statSync(dataDirectory).mode & 0o050) === 0o050;
  return isForGroup ? { directory: 0o750, file: 0o640 } : { directory: 0o700, file: 0o600 };
}

/**
 * Checks whether a file is a free space map or a visibility map. These maps differ between servers that have
 * replayed the same WAL, and may be missing.
 */
export function isFsmOrVmFork(path: string): boolean {
  return /_(?:fsm|vm)(?:\.\d+)?$/.test(path);
}

/** Returns the path of the relation's init fork, which only an unlogged relation has. */
export function initForkOf(path: string): string {
  return path.replace(/(?:_(?:fsm|vm))?(?:\.\d+)?$/, "_init");
}

/**
 * Returns the fingerprint of a relation file: the number of pages in use, and the LSNs of the first and the
 * last of these pages. Empty pages at the end are ignored, because PostgreSQL adds them without writing WAL.
 * Returns null if the file does not exist.
 */
export async function relationFingerprintOf(file: string): Promise<string | null> {
  const opened = await unlessMissing(open(file, "r"));
  if (opened === null) return null;
  await using handle = opened;
  const page = Buffer.alloc(PAGE_BYTES);
  for (let pages = Math.floor((await handle.stat()).size / PAGE_BYTES); pages > 0; pages -= 1) {
    await handle.read(page, 0, PAGE_BYTES, (pages - 1) * PAGE_BYTES);
    if (page.equals(EMPTY_PAGE)) continue;
    const lastPageLsn = page.toString("hex", 0, LSN_BYTES);
    await handle.read(page, 0, LSN_BYTES, 0);
    return `${pages} ${page.toString("hex", 0, LSN_BYTES)} ${lastPageLsn}`;
  }
  return "0";
}
