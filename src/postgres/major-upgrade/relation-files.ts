/** The files of a data directory, and what shows that two servers have the same one. */
import { statSync } from "node:fs";
import { lstat, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { unlessMissing } from "../../disk/missing.ts";

const AT_ONCE = 16;
/** PostgreSQL's default. With larger pages the mark is only coarser or finer on both sides. */
const PAGE_BYTES = 8_192;
const EMPTY_PAGE = Buffer.alloc(PAGE_BYTES);
const LSN_BYTES = 8;

export interface FoundFile {
  /** Relative to the data directory. */
  readonly path: string;
  readonly bytes: number;
  /** The same for all hard links of a file. */
  readonly inode: string;
  readonly writtenAtNs: bigint;
}

export interface FileTree {
  /** Parents first. */
  readonly directories: string[];
  readonly files: FoundFile[];
}

/** Some at once, so that a thousand small files do not take a thousand waits for the disk. */
export async function eachOf<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const lanes = Array.from({ length: AT_ONCE }, async () => {
    for (const item of queue) await work(item);
  });
  // All lanes end before the failure is told: the caller removes their files.
  for (const ended of await Promise.allSettled(lanes)) if (ended.status === "rejected") throw ended.reason;
}

/** All that is below these relative paths. Links below them are not followed, and what a running server removes meanwhile is left out. */
export async function walk(root: string, starts: readonly string[]): Promise<FileTree> {
  const tree: FileTree = { directories: [...starts], files: [] };
  for (const directory of tree.directories) {
    const entries = await unlessMissing(readdir(join(root, directory), { withFileTypes: true }));
    await eachOf(entries ?? [], async (entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) tree.directories.push(path);
      const found = entry.isFile() ? await unlessMissing(lstat(join(root, path), { bigint: true })) : null;
      if (found === null) return;
      const { size, dev, ino, mtimeNs: writtenAtNs } = found;
      tree.files.push({ path, bytes: Number(size), inode: `${dev}:${ino}`, writtenAtNs });
    });
  }
  return tree;
}

/** Of new entries: as PostgreSQL does, the group may read them if it may enter the data directory. */
export function modesOf(dataDirectory: string): { readonly directory: number; readonly file: number } {
  const isForGroup = (statSync(dataDirectory).mode & 0o050) === 0o050;
  return isForGroup ? { directory: 0o750, file: 0o640 } : { directory: 0o700, file: 0o600 };
}

/** Maps of free space and visibility differ between servers that have replayed the same WAL, and may be missing. */
export function isMap(path: string): boolean {
  return /_(?:fsm|vm)(?:\.\d+)?$/.test(path);
}

/** The name of the fork that only an unlogged relation has. */
export function initForkOf(path: string): string {
  return path.replace(/(?:_(?:fsm|vm))?(?:\.\d+)?$/, "_init");
}

/**
 * The number of pages in use, and the LSNs of the first and the last one. Empty pages at the end do not count, since PostgreSQL adds them
 * without WAL. Null: there is no such file.
 */
export async function markOfRelation(file: string): Promise<string | null> {
  const opened = await unlessMissing(open(file, "r"));
  if (opened === null) return null;
  await using handle = opened;
  const page = Buffer.alloc(PAGE_BYTES);
  for (let pages = Math.floor((await handle.stat()).size / PAGE_BYTES); pages > 0; pages -= 1) {
    await handle.read(page, 0, PAGE_BYTES, (pages - 1) * PAGE_BYTES);
    if (page.equals(EMPTY_PAGE)) continue;
    const last = page.toString("hex", 0, LSN_BYTES);
    await handle.read(page, 0, LSN_BYTES, 0);
    return `${pages} ${page.toString("hex", 0, LSN_BYTES)} ${last}`;
  }
  return "0";
}
