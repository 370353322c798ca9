/**
 * The bundle is what a standby needs to reproduce the data that `pg_upgrade --link` has created on the
 * primary. It has a list of the files that the standby links from its own old data, and the contents of all
 * other files.
 *
 * The bundle is a sequence of compressed frames, each preceded by its length. The first frame is the
 * `Manifest`.
 */
import { existsSync, readdirSync } from "node:fs";
import { open } from "node:fs/promises";
import { basename, join } from "node:path";
import { syncPath } from "../../disk/durable-file.ts";
import type { ControlData } from "../control-data.ts";
import { majorOfData } from "../data-directory.ts";
import { tablespaceLinksOf, versionDirectoriesOf } from "../tablespaces.ts";
import { segmentName } from "../wal/wal-segments.ts";
import { isPostgresDataEntry } from "./carried-over-entries.ts";
import {
  type FileTree,
  forEachConcurrently,
  initForkOf,
  isFsmOrVmFork,
  listFileTree,
  relationFingerprintOf,
} from "./relation-files.ts";

export interface Manifest {
  /**
   * The directories to create, parents first. `pg_wal` and the links to tablespaces are left out, because
   * each host has its own.
   */
  readonly directories: readonly string[];
  /**
   * The files to link, with `from` as the path in the old data. `mark` is the fingerprint from
   * `relationFingerprintOf` that the standby's file must match. It is null for a free space map or visibility
   * map, of which each server has its own.
   */
  readonly links: readonly { readonly path: string; readonly from: string; readonly mark: string | null }[];
  /**
   * The files whose contents are in the bundle, in the order of those contents. A file is padded with zeros
   * from `bytes` to `size`.
   */
  readonly copies: readonly { readonly path: string; readonly bytes: number; readonly size: number }[];
}

const FRAME_BYTES = 4 * 2 ** 20;
const FRAME_HEADER_BYTES = 4;
/**
 * The contents of these directories belong to one server, and are left out of the bundle as they are left out
 * of a base backup.
 */
const EXCLUDED_DIRECTORIES = /^(?:pg_wal|pg_replslot|pg_stat|pg_stat_tmp|pg_dynshmem)\//;

/**
 * Lists the files in the wanted subdirectories of the data directory, and in this major version's directory
 * of each tablespace.
 */
function listDataFiles(dataDirectory: string, isWanted: (name: string) => boolean): Promise<FileTree> {
  const major = majorOfData(dataDirectory);
  const topDirectories = readdirSync(dataDirectory, { withFileTypes: true })
    .filter((entry) => isWanted(entry.name) && (entry.isDirectory() || entry.name === "pg_wal"))
    .map(({ name }) => name);
  const tablespaces = tablespaceLinksOf(dataDirectory).flatMap((link) =>
    versionDirectoriesOf(link, major).map((each) => join("pg_tblspc", basename(link), basename(each))),
  );
  return listFileTree(dataDirectory, [...topDirectories, ...tablespaces]);
}

/**
 * The fingerprint of a file that was written after the primary's shutdown. No standby's file matches it, so
 * standbys copy the file from the primary.
 */
const WRITTEN_AFTER_SHUTDOWN = "written since";

/**
 * Builds the manifest by comparing the inodes in the old and the new data directory, and starts syncing the
 * new directory to disk.
 *
 * @param shutdownAtNs the modification time of the old control file after the shutdown whose checkpoint the
 * standbys have replayed.
 */
export async function buildManifest(
  oldDirectory: string,
  newDirectory: string,
  control: ControlData,
  shutdownAtNs: bigint,
): Promise<{ readonly manifest: Manifest; readonly synced: Promise<void> }> {
  const [oldTree, newTree] = await Promise.all([
    // Only relation files are linked, so the old WAL directory is not listed. It may contain the new WAL
    // directory, and a `lost+found`.
    listDataFiles(oldDirectory, (name) => name === "base"),
    listDataFiles(newDirectory, isPostgresDataEntry),
  ]);
  const oldPathsByInode = new Map(oldTree.files.map(({ inode, path }) => [inode, path]));
  const newPaths = new Set(newTree.files.map(({ path }) => path));
  const newFiles = newTree.files.filter(({ inode }) => !oldPathsByInode.has(inode));
  const links: Manifest["links"][number][] = [];
  await forEachConcurrently(newTree.files, async ({ path, inode, writtenAtNs }) => {
    const from = oldPathsByInode.get(inode);
    // Skip the new files, and the files of unlogged tables, of which a standby has no rows.
    if (from === undefined || newPaths.has(initForkOf(path))) return;
    if (writtenAtNs > shutdownAtNs) links.push({ path, from, mark: WRITTEN_AFTER_SHUTDOWN });
    else
      links.push({
        path,
        from,
        mark: isFsmOrVmFork(path) ? null : await relationFingerprintOf(join(newDirectory, path)),
      });
  });
  const copies = newFiles
    .filter(({ path }) => !EXCLUDED_DIRECTORIES.test(path))
    .map(({ path, bytes }) => ({ path, bytes, size: bytes }));
  const version = { path: "PG_VERSION", bytes: Bun.file(join(newDirectory, "PG_VERSION")).size };
  const directories = newTree.directories.filter(
    (path) => path !== "pg_wal" && !path.startsWith("pg_replslot/"),
  );
  return {
    manifest: {
      directories,
      links,
      copies: [...copies, { ...version, size: version.bytes }, ...checkpointWalOf(newDirectory, control)],
    },
    synced: syncAll(newDirectory, [...newFiles.map(({ path }) => path), ...newTree.directories]),
  };
}

/**
 * Syncs the given paths to disk. It also syncs the data directory itself with its top-level files and its
 * parent, and the directories of its tablespaces.
 */
export function syncAll(dataDirectory: string, paths: readonly string[]): Promise<void> {
  const topLevelFiles = readdirSync(dataDirectory, { withFileTypes: true }).filter((entry) => entry.isFile());
  const all = [...paths, ...topLevelFiles.map(({ name }) => name), ".", ".."].map((path) =>
    join(dataDirectory, path),
  );
  return forEachConcurrently([...all, ...tablespaceLinksOf(dataDirectory)], syncPath);
}

/**
 * Returns the WAL that a standby needs to start. It reaches up to the end of the page after the shutdown
 * checkpoint's page, because the checkpoint record may end in the next segment.
 */
function checkpointWalOf(dataDirectory: string, control: ControlData): Manifest["copies"] {
  const { timeline, checkpointLsn, walSegmentBytes: size, walPageBytes } = control;
  const endLsn = (Math.floor(checkpointLsn / walPageBytes) + 2) * walPageBytes;
  const segmentStartLsn = checkpointLsn - (checkpointLsn % size);
  return [segmentStartLsn, segmentStartLsn + size]
    .map((start) => ({
      path: join("pg_wal", segmentName(timeline, start as ControlData["checkpointLsn"], size)),
      bytes: Math.min(size, endLsn - start),
      size,
    }))
    .filter(({ path, bytes }) => bytes > 0 && existsSync(join(dataDirectory, path)));
}

/** Writes the bundle to `file`. @returns the bundle's SHA-256. */
export async function writeBundle(file: string, newDirectory: string, manifest: Manifest): Promise<string> {
  await using output = await open(file, "w", 0o600);
  const hash = new Bun.CryptoHasher("sha256");
  const writeFrame = async (contents: Uint8Array) => {
    const packed = await Bun.zstdCompress(contents, { level: 1 });
    const frame = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), packed]);
    frame.writeUInt32BE(packed.length);
    hash.update(frame);
    await output.writeFile(frame);
  };
  await writeFrame(Buffer.from(JSON.stringify(manifest)));
  for (const parts of framesOf(manifest)) {
    const block = Buffer.alloc(FRAME_BYTES);
    await forEachConcurrently(parts, async ({ path, offset, bytes, at }) => {
      await using input = await open(join(newDirectory, path), "r");
      if ((await input.read(block, at, bytes, offset)).bytesRead !== bytes)
        throw new Error(`${path} has changed`);
    });
    await writeFrame(block);
  }
  return hash.digest("hex");
}

/**
 * A range of a file in the bundle. It has `bytes` bytes from the file's `offset`, and starts at the position
 * `at` in its frame.
 */
export interface BundledFileRange {
  readonly path: string;
  readonly size: number;
  readonly offset: number;
  readonly bytes: number;
  readonly at: number;
}

/** Returns the file ranges that each frame after the manifest contains. */
export function framesOf({ copies }: Manifest): readonly (readonly BundledFileRange[])[] {
  const frames: BundledFileRange[][] = [];
  let at = FRAME_BYTES;
  for (const { path, bytes: totalBytes, size } of copies) {
    let offset = 0;
    do {
      if (at === FRAME_BYTES) at = 0;
      if (at === 0 && frames.at(-1)?.every(({ bytes }) => bytes === 0) !== true) frames.push([]);
      const bytes = Math.min(totalBytes - offset, FRAME_BYTES - at);
      frames.at(-1)?.push({ path, size, offset, bytes, at });
      offset += bytes;
      at += bytes;
    } while (offset < totalBytes);
  }
  return frames;
}

/**
 * Yields the decompressed contents of each frame.
 * @throws {Error} after the last frame, if the bundle does not have the given hash.
 */
export async function* readBundle(pieces: AsyncIterable<Buffer>, sha256: string): AsyncGenerator<Buffer> {
  const hash = new Bun.CryptoHasher("sha256");
  let unparsed = Buffer.alloc(0);
  for await (const piece of pieces) {
    hash.update(piece);
    unparsed = Buffer.concat([unparsed, piece]);
    while (
      unparsed.length >= FRAME_HEADER_BYTES &&
      unparsed.length >= FRAME_HEADER_BYTES + unparsed.readUInt32BE()
    ) {
      const end = FRAME_HEADER_BYTES + unparsed.readUInt32BE();
      yield await Bun.zstdDecompress(unparsed.subarray(FRAME_HEADER_BYTES, end));
      unparsed = unparsed.subarray(end);
    }
  }
  if (hash.digest("hex") !== sha256) throw new Error("the files from the primary have a wrong checksum");
}
