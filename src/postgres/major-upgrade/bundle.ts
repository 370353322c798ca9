/**
 * What a standby needs to have the data that `pg_upgrade --link` has made: a list of the files that it links from its own old data, and the
 * contents of all others. The bundle is a row of compressed frames, each after its length. The first is the list.
 */
import { existsSync, readdirSync } from "node:fs";
import { open } from "node:fs/promises";
import { basename, join } from "node:path";
import { syncPath } from "../../disk/durable-file.ts";
import type { ControlData } from "../control-data.ts";
import { majorOfData } from "../data-directory.ts";
import { linksOf, versionDirectoriesOf } from "../tablespaces.ts";
import { segmentName } from "../wal/wal-segments.ts";
import { isPostgresOwn } from "./own-entries.ts";
import { eachOf, type FileTree, initForkOf, isMap, markOfRelation, walk } from "./relation-files.ts";

export interface Manifest {
  /** Parents first. `pg_wal` and the links to tablespaces are each host's own. */
  readonly directories: readonly string[];
  /** `mark` as of `markOfRelation`. Null: a map, which each server has for itself. */
  readonly links: readonly { readonly path: string; readonly from: string; readonly mark: string | null }[];
  /** In the order of their contents. A file is filled with zeros from `bytes` to `size`. */
  readonly copies: readonly { readonly path: string; readonly bytes: number; readonly size: number }[];
}

const FRAME_BYTES = 4 * 2 ** 20;
const LENGTH_BYTES = 4;
/** Their contents are one server's own, as in a base backup. */
const NOT_COPIED = /^(?:pg_wal|pg_replslot|pg_stat|pg_stat_tmp|pg_dynshmem)\//;

/** These directories of the data, with this major's part of each tablespace. */
function treeOf(dataDirectory: string, isWanted: (name: string) => boolean): Promise<FileTree> {
  const major = majorOfData(dataDirectory);
  const own = readdirSync(dataDirectory, { withFileTypes: true })
    .filter((entry) => isWanted(entry.name) && (entry.isDirectory() || entry.name === "pg_wal"))
    .map(({ name }) => name);
  const tablespaces = linksOf(dataDirectory).flatMap((link) =>
    versionDirectoriesOf(link, major).map((each) => join("pg_tblspc", basename(link), basename(each))),
  );
  return walk(dataDirectory, [...own, ...tablespaces]);
}

/** No standby's file has this mark. */
const WRITTEN_SINCE = "written since";

/**
 * Compares the two directories by their inodes, and syncs the new one.
 *
 * @param endedAtNs the last write to the old control file at the shutdown that the standbys have replayed.
 */
export async function describeUpgraded(
  oldDirectory: string,
  newDirectory: string,
  control: ControlData,
  endedAtNs: bigint,
): Promise<{ readonly manifest: Manifest; readonly synced: Promise<void> }> {
  const [old, made] = await Promise.all([
    // Only relations are linked. The old WAL directory may have the new one inside, and a `lost+found`.
    treeOf(oldDirectory, (name) => name === "base"),
    treeOf(newDirectory, isPostgresOwn),
  ]);
  const origins = new Map(old.files.map(({ inode, path }) => [inode, path]));
  const paths = new Set(made.files.map(({ path }) => path));
  const own = made.files.filter(({ inode }) => !origins.has(inode));
  const links: Manifest["links"][number][] = [];
  await eachOf(made.files, async ({ path, inode, writtenAtNs }) => {
    const from = origins.get(inode);
    // A standby has no rows of an unlogged table.
    if (from === undefined || paths.has(initForkOf(path))) return;
    if (writtenAtNs > endedAtNs) links.push({ path, from, mark: WRITTEN_SINCE });
    else
      links.push({ path, from, mark: isMap(path) ? null : await markOfRelation(join(newDirectory, path)) });
  });
  const copies = own
    .filter(({ path }) => !NOT_COPIED.test(path))
    .map(({ path, bytes }) => ({ path, bytes, size: bytes }));
  const version = { path: "PG_VERSION", bytes: Bun.file(join(newDirectory, "PG_VERSION")).size };
  const directories = made.directories.filter(
    (path) => path !== "pg_wal" && !path.startsWith("pg_replslot/"),
  );
  return {
    manifest: {
      directories,
      links,
      copies: [...copies, { ...version, size: version.bytes }, ...lastWal(newDirectory, control)],
    },
    synced: syncAll(newDirectory, [...own.map(({ path }) => path), ...made.directories]),
  };
}

/** With the entries of the directory itself, and of its tablespaces. */
export function syncAll(dataDirectory: string, paths: readonly string[]): Promise<void> {
  const top = readdirSync(dataDirectory, { withFileTypes: true }).filter((entry) => entry.isFile());
  const all = [...paths, ...top.map(({ name }) => name), ".", ".."].map((path) => join(dataDirectory, path));
  return eachOf([...all, ...linksOf(dataDirectory)], syncPath);
}

/** Up to the page after the shutdown checkpoint, which may end in the next file. */
function lastWal(dataDirectory: string, control: ControlData): Manifest["copies"] {
  const { timeline, checkpointLsn, walSegmentBytes: size, walPageBytes } = control;
  const endLsn = (Math.floor(checkpointLsn / walPageBytes) + 2) * walPageBytes;
  const first = checkpointLsn - (checkpointLsn % size);
  return [first, first + size]
    .map((start) => ({
      path: join("pg_wal", segmentName(timeline, start as ControlData["checkpointLsn"], size)),
      bytes: Math.min(size, endLsn - start),
      size,
    }))
    .filter(({ path, bytes }) => bytes > 0 && existsSync(join(dataDirectory, path)));
}

/** @returns its SHA-256. */
export async function writeBundle(file: string, newDirectory: string, manifest: Manifest): Promise<string> {
  await using output = await open(file, "w", 0o600);
  const hash = new Bun.CryptoHasher("sha256");
  const writeFrame = async (contents: Uint8Array) => {
    const packed = await Bun.zstdCompress(contents, { level: 1 });
    const frame = Buffer.concat([Buffer.alloc(LENGTH_BYTES), packed]);
    frame.writeUInt32BE(packed.length);
    hash.update(frame);
    await output.writeFile(frame);
  };
  await writeFrame(Buffer.from(JSON.stringify(manifest)));
  for (const parts of framesOf(manifest)) {
    const block = Buffer.alloc(FRAME_BYTES);
    await eachOf(parts, async ({ path, offset, bytes, at }) => {
      await using input = await open(join(newDirectory, path), "r");
      if ((await input.read(block, at, bytes, offset)).bytesRead !== bytes)
        throw new Error(`${path} has changed`);
    });
    await writeFrame(block);
  }
  return hash.digest("hex");
}

/** Bytes of a file from `offset`, and where they are in their frame. */
export interface FilePart {
  readonly path: string;
  readonly size: number;
  readonly offset: number;
  readonly bytes: number;
  readonly at: number;
}

/** What each frame after the first contains. */
export function framesOf({ copies }: Manifest): readonly (readonly FilePart[])[] {
  const frames: FilePart[][] = [];
  let at = FRAME_BYTES;
  for (const { path, bytes: all, size } of copies) {
    let offset = 0;
    do {
      if (at === FRAME_BYTES) at = 0;
      if (at === 0 && frames.at(-1)?.every(({ bytes }) => bytes === 0) !== true) frames.push([]);
      const bytes = Math.min(all - offset, FRAME_BYTES - at);
      frames.at(-1)?.push({ path, size, offset, bytes, at });
      offset += bytes;
      at += bytes;
    } while (offset < all);
  }
  return frames;
}

/** The contents of each frame. @throws {Error} at the end, if the bytes have another hash. */
export async function* readBundle(pieces: AsyncIterable<Buffer>, sha256: string): AsyncGenerator<Buffer> {
  const hash = new Bun.CryptoHasher("sha256");
  let rest = Buffer.alloc(0);
  for await (const piece of pieces) {
    hash.update(piece);
    rest = Buffer.concat([rest, piece]);
    while (rest.length >= LENGTH_BYTES && rest.length >= LENGTH_BYTES + rest.readUInt32BE()) {
      const end = LENGTH_BYTES + rest.readUInt32BE();
      yield await Bun.zstdDecompress(rest.subarray(LENGTH_BYTES, end));
      rest = rest.subarray(end);
    }
  }
  if (hash.digest("hex") !== sha256) throw new Error("the files from the primary have a wrong checksum");
}
