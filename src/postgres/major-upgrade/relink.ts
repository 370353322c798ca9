/**
 * Builds a standby's new data directory from the primary's bundle, and from hard links to the standby's own
 * files. A file whose fingerprint differs from the primary's is copied from the primary instead.
 */

import { constants, existsSync, realpathSync } from "node:fs";
import { link, mkdir, open, symlink } from "node:fs/promises";
import { basename, join } from "node:path";
import { parseJson } from "../../base/nesting.ts";
import { tablespaceLinksOf } from "../tablespaces.ts";
import { type BundledFileRange, framesOf, type Manifest, readBundle, syncAll } from "./bundle.ts";
import { forEachConcurrently, permissionModesOf, relationFingerprintOf } from "./relation-files.ts";

export interface RelinkOptions {
  readonly oldDirectory: string;
  /** The new data directory, which does not exist yet. */
  readonly newDirectory: string;
  /** The target of the new data's `pg_wal` link. Null if `pg_wal` is to be a plain directory. */
  readonly walDirectory: string | null;
  readonly bundleHash: string;
  /** Reads a file of the primary's new data. An empty path reads the bundle. */
  readonly read: (path: string) => AsyncIterable<Buffer>;
  readonly signal: AbortSignal;
}

/**
 * @returns the number of files that were linked, and the number that differed from the primary's files and
 * were fetched from the primary.
 */
export async function relink(
  options: RelinkOptions,
): Promise<{ readonly linked: number; readonly fetched: number }> {
  const { oldDirectory, newDirectory, signal } = options;
  const frames = readBundle(options.read(""), options.bundleHash);
  const manifest = parseJson(String((await frames.next()).value)) as Manifest;
  const { file: mode } = permissionModesOf(oldDirectory);
  await createDirectories(options, manifest);
  const parts = framesOf(manifest).values();
  for await (const block of frames)
    await forEachConcurrently(parts.next().value ?? [], (part) =>
      writeFileRange(newDirectory, mode, part, block),
    );
  if (parts.next().done !== true) throw new Error("the upgraded files from the primary are incomplete");

  const differing: string[] = [];
  let linked = 0;
  await forEachConcurrently(manifest.links, async ({ path, from, mark }) => {
    signal.throwIfAborted();
    const oldFile = join(oldDirectory, from);
    if (mark === null ? existsSync(oldFile) : (await relationFingerprintOf(oldFile)) === mark) {
      await link(oldFile, join(newDirectory, path));
      linked += 1;
    } else if (mark !== null) differing.push(path);
  });
  for (const path of differing) {
    await using file = await open(join(newDirectory, path), "wx", mode);
    for await (const piece of options.read(path)) await file.writeFile(piece);
  }
  const written = manifest.copies.map(({ path }) => path);
  await syncAll(newDirectory, [...written, ...differing, ...manifest.directories, "pg_wal"]);
  return { linked, fetched: differing.length };
}

async function createDirectories(
  { oldDirectory, newDirectory, walDirectory }: RelinkOptions,
  manifest: Manifest,
): Promise<void> {
  const createDirectory = (path: string) =>
    mkdir(path, { recursive: true, mode: permissionModesOf(oldDirectory).directory });
  await createDirectory(join(newDirectory, "pg_tblspc"));
  await createDirectory(walDirectory ?? join(newDirectory, "pg_wal"));
  if (walDirectory !== null) await symlink(walDirectory, join(newDirectory, "pg_wal"));
  // Tablespaces keep their OIDs, and each host keeps its own locations for them.
  for (const tablespaceLink of tablespaceLinksOf(oldDirectory))
    await symlink(realpathSync(tablespaceLink), join(newDirectory, "pg_tblspc", basename(tablespaceLink)));
  for (const directory of manifest.directories) await createDirectory(join(newDirectory, directory));
}

async function writeFileRange(
  directory: string,
  mode: number,
  { path, size, offset, bytes, at }: BundledFileRange,
  block: Buffer,
) {
  await using file = await open(join(directory, path), constants.O_WRONLY | constants.O_CREAT, mode);
  if ((await file.write(block, at, bytes, offset)).bytesWritten !== bytes)
    throw new Error(`${path} was not written in full: is the disk full?`);
  if (offset === 0 && size > bytes) await file.truncate(size);
}
