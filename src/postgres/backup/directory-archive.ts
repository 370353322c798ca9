/**
 * A WAL archive in a directory, to which several hosts may write at the same time.
 *
 * A file appears under its final name complete and synced, or not at all, and different contents are never
 * overwritten. This code never creates the archive directory, and does not accept an empty directory as an
 * archive, because it may be a mount point whose disk is not mounted.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { stat } from "node:fs/promises";
import { endianness } from "node:os";
import { basename, join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import { parseWalSegment, segmentName } from "../../base/wal-names.ts";
import { unlessMissing, unlessMissingSync } from "../../disk/missing.ts";
import { readHead } from "../../disk/read-part.ts";
import { withFile, withFileIfExists } from "../../disk/with-file.ts";

/**
 * The subdirectory into which files are written before they get their final name. Leftover files can be found
 * there without listing the whole archive.
 */
export const INCOMING_DIRECTORY = ".incoming";
/** The suffix under which an incomplete file that another program left in the archive is set aside. */
const INCOMPLETE_SUFFIX = ".incomplete";
/**
 * A file in `INCOMING_DIRECTORY` that has not been modified for this long is removed. If its writer is still
 * running, that writer fails and PostgreSQL tries again.
 */
const ABANDONED_AFTER_MS = 60_000;
const SEGMENT_NAME = /^[0-9A-F]{24}$/;
/** Byte offsets in XLogLongPageHeaderData, the header at the start of each WAL segment. */
const SYSTEM_IDENTIFIER_OFFSET = 24;
const SEGMENT_SIZE_OFFSET = 32;
const HEADER_BYTES = 40;
const CHUNK_BYTES = 256 * 1024;
/**
 * The error codes with which `link` fails on file systems without hard links, such as FAT, SMB and object
 * stores.
 */
const LINK_UNSUPPORTED_CODES = ["EPERM", "ENOSYS", "ENOTSUP", "EOPNOTSUPP", "EMLINK", "EXDEV", "EACCES"];

/**
 * How the archive's file compares with a local file of the same name. `torn` means that the archive has only
 * the first part of the file, as after an interrupted `cp` or a power cut.
 */
type Comparison = "absent" | "same" | "torn" | "other";

/**
 * Copies a file into the archive. When the function returns, the archived file survives a power cut.
 *
 * @returns in `aside`, the path to which a torn file of that name was moved; null if there was no torn file
 * or it was empty.
 * @throws {Error} if the archive has different contents under that name, belongs to another cluster, or
 * cannot be written.
 */
export function archiveFile(file: string, directory: string): { readonly aside: string | null } {
  requireArchive(directory);
  requireArchiveOfSameCluster(file, directory);
  const target = join(directory, basename(file));
  let aside: string | null = null;
  if (!isArchived(compare(file, target), target)) aside = copyIntoArchive(file, directory, target);
  // If the file was already in the archive, its writer may not have synced it.
  withFile(target, fsyncSync);
  syncDirectoryIfSupported(directory);
  return { aside };
}

/**
 * Copies a file from the archive to `target`.
 * @returns false if the archive is available and lacks the file.
 * @throws {Error} if it is unknown whether the archive has the file, or if copying fails.
 */
export function fetchFile(directory: string, name: string, target: string): boolean {
  const source = unlessMissingSync(() => openSync(join(directory, name), "r"));
  if (source === null) {
    requireArchive(directory);
    if (lstatSync(join(directory, name), { throwIfNoEntry: false })?.isSymbolicLink())
      throw new Error(`${join(directory, name)} is a broken symbolic link`);
    return false;
  }
  try {
    const copy = openSync(target, "w", modeOf(source));
    try {
      copyAll(source, copy, { isSparse: false });
    } catch (error) {
      rmSync(target, { force: true });
      throw error;
    } finally {
      closeSync(copy);
    }
    return true;
  } finally {
    closeSync(source);
  }
}

const DRY_RUN_MARKER_PREFIX = ".dry-run-";

/**
 * Returns the path of the marker subdirectory that identifies a directory as an archive.
 * @param dryRunId the number of a dry run. The marker of a dry run applies only to that dry run.
 */
function markerPathIn(directory: string, dryRunId: number | undefined): string {
  return join(directory, dryRunId === undefined ? INCOMING_DIRECTORY : `${DRY_RUN_MARKER_PREFIX}${dryRunId}`);
}

/**
 * Checks whether the directory contains nothing that distinguishes it from a mount point whose disk is not
 * mounted.
 */
export function lacksArchiveMarker(directory: string, dryRunId?: number): boolean {
  return (
    !existsSync(markerPathIn(directory, dryRunId)) &&
    readdirSync(directory).every((name) => name.startsWith(DRY_RUN_MARKER_PREFIX))
  );
}

/** Turns an empty directory into an archive, by creating the marker subdirectory. */
export function createArchiveMarker(directory: string, dryRunId?: number): void {
  failsWith(["EEXIST"], () => mkdirSync(markerPathIn(directory, dryRunId)));
  syncDirectoryIfSupported(directory);
}

/** Undoes `createArchiveMarker`, unless the directory has been used since. */
export function removeArchiveMarker(directory: string, dryRunId?: number): void {
  if (dryRunId === undefined && readdirSync(directory).length > 1) return;
  failsWith(["ENOENT", "ENOTEMPTY"], () => rmdirSync(markerPathIn(directory, dryRunId)));
  syncDirectoryIfSupported(directory);
}

/**
 * Checks that the directory is an available archive.
 * @throws {Error} if it is missing, is no directory, or is empty in a way that suggests an unmounted disk.
 */
export function requireArchive(directory: string): void {
  const stats = statSync(directory, { throwIfNoEntry: false });
  if (stats === undefined) throw new Error(`${directory} does not exist. Is its disk mounted?`);
  if (!stats.isDirectory()) throw new Error(`${directory} is not a directory`);
  if (lacksArchiveMarker(directory) && stats.dev === statSync(`${directory}/..`).dev)
    throw new Error(
      `${directory} is empty. Is its disk mounted? If a new archive is to begin there, make the directory ${join(directory, INCOMING_DIRECTORY)} as PostgreSQL's system user`,
    );
}

/**
 * Looks for WAL of another cluster in the directory. All clusters use the same WAL file names, so two
 * clusters that share a directory would block each other's archiving.
 *
 * @param system this cluster's system identifier, or null if the cluster has no WAL yet.
 * @returns the name of another cluster's segment; null if there is none, or if the directory also has a
 * segment of this cluster.
 */
export function foreignSegmentIn(directory: string, system: string | null): string | null {
  let foreign: string | null = null;
  for (const name of readdirSync(directory).filter((each) => SEGMENT_NAME.test(each))) {
    const segmentSystem = systemIdentifierOf(join(directory, name));
    if (segmentSystem === null) continue;
    if (segmentSystem === system) return null;
    foreign ??= name;
  }
  return foreign;
}

/**
 * Like `foreignSegmentIn`, but checks only the given file names, and reads asynchronously so that hanging
 * storage cannot block the caller.
 */
export async function foreignSegmentAmong(
  directory: string,
  names: readonly string[],
  system: string,
): Promise<string | null> {
  let foreign: string | null = null;
  for (const name of names.filter((each) => SEGMENT_NAME.test(each))) {
    const path = join(directory, name);
    const [header, stats] = [await readHead(path, HEADER_BYTES), await unlessMissing(stat(path))];
    const segmentSystem =
      header?.length === HEADER_BYTES && stats !== null ? systemIdentifierIn(header, stats.size) : null;
    if (segmentSystem === system) return null;
    if (segmentSystem !== null) foreign ??= name;
  }
  return foreign;
}

function requireArchiveOfSameCluster(file: string, directory: string): void {
  const name = basename(file);
  const system = SEGMENT_NAME.test(name) ? systemIdentifierOf(file) : null;
  if (system === null) return;
  // The previous segment is usually in the archive and belongs to this cluster, which saves listing the whole
  // archive.
  const { size } = statSync(file);
  const segment = parseWalSegment(name, size);
  const previous = segment && segmentName(segment.timeline, (segment.startLsn - size) as Lsn, size);
  if (previous !== null && systemIdentifierOf(join(directory, previous)) === system) return;
  const foreign = foreignSegmentIn(directory, system);
  if (foreign !== null)
    throw new Error(`${directory} is the archive of another cluster: it contains that cluster's ${foreign}`);
}

/**
 * Returns the system identifier in a segment's header, or null if the file is missing or is not a complete
 * segment.
 */
function systemIdentifierOf(path: string): string | null {
  return unlessMissingSync(() =>
    withFile(path, (file) => {
      const { size } = fstatSync(file);
      if (size < HEADER_BYTES) return null;
      return systemIdentifierIn(readAt(file, Buffer.alloc(HEADER_BYTES), 0, HEADER_BYTES), size);
    }),
  );
}

function systemIdentifierIn(bytes: Buffer, size: number): string | null {
  const header = new DataView(bytes.buffer, bytes.byteOffset);
  const isLittleEndian = endianness() === "LE";
  const isComplete = header.getUint32(SEGMENT_SIZE_OFFSET, isLittleEndian) === size;
  return isComplete ? String(header.getBigUint64(SYSTEM_IDENTIFIER_OFFSET, isLittleEndian)) : null;
}

function isArchived(comparison: Comparison, target: string): boolean {
  if (comparison === "other")
    throw new Error(`${target} exists with other contents, and is never overwritten`);
  return comparison === "same";
}

/**
 * Copies the file into `INCOMING_DIRECTORY`, and then gives the copy its final name.
 * @returns the path to which a torn file was moved, or null.
 */
function copyIntoArchive(file: string, directory: string, target: string): string | null {
  const incoming = join(directory, INCOMING_DIRECTORY);
  failsWith(["EEXIST"], () => mkdirSync(incoming));
  const temporaryFile = join(incoming, `${basename(file)}-${crypto.randomUUID()}`);
  try {
    withFile(file, (source) => {
      const copy = openSync(temporaryFile, "wx", modeOf(source));
      try {
        // Abandoned files are removed before copying, because they may have used up the free space.
        removeAbandonedFiles(incoming, temporaryFile);
        copyAll(source, copy, { isSparse: true });
        fsyncSync(copy);
      } finally {
        closeSync(copy);
      }
    });
    // Unlike a rename, a hard link never replaces an existing file.
    if (!failsWith(["EEXIST", ...LINK_UNSUPPORTED_CODES], () => linkSync(temporaryFile, target))) return null;
    return renameIfOnlyWriter(temporaryFile, incoming, target);
  } finally {
    rmSync(temporaryFile, { force: true });
  }
}

/**
 * Gives the temporary file its final name by a rename, where a hard link failed because the name exists or
 * links are unsupported. Each writer creates its file in `incoming` before it checks for other writers'
 * files. So of two concurrent writers at most one continues, and the target cannot change between the
 * comparison and the rename.
 */
function renameIfOnlyWriter(temporaryFile: string, incoming: string, target: string): string | null {
  if (isArchived(compare(temporaryFile, target), target)) return null;
  const otherWritersFile = readdirSync(incoming).find(
    (name) => name.startsWith(`${basename(target)}-`) && name !== basename(temporaryFile),
  );
  if (otherWritersFile !== undefined)
    throw new Error(
      `another process writes ${join(incoming, otherWritersFile)}, or did so less than a minute ago`,
    );
  const comparison = compare(temporaryFile, target);
  if (isArchived(comparison, target)) return null;
  const aside = comparison === "torn" && statSync(target).size > 0 ? target + INCOMPLETE_SUFFIX : null;
  if (aside !== null) renameSync(target, aside);
  renameSync(temporaryFile, target);
  return aside;
}

/**
 * Removes files that other writers have abandoned. Their age is measured against the modification time of
 * this writer's new file, because the storage's clock may differ from this host's.
 */
function removeAbandonedFiles(incoming: string, temporaryFile: string): void {
  const nowMs = statSync(temporaryFile).mtimeMs;
  for (const path of readdirSync(incoming).map((name) => join(incoming, name))) {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (stats?.isFile() && Math.abs(nowMs - stats.mtimeMs) > ABANDONED_AFTER_MS)
      rmSync(path, { force: true });
  }
}

function compare(file: string, target: string): Comparison {
  const comparison = withFileIfExists(target, (archivedFile) =>
    withFile(file, (ours) => compareOpenFiles(ours, archivedFile, target.endsWith(".history"))),
  );
  return comparison ?? "absent";
}

/**
 * Compares two open files. After a power cut a file may have its full length with zeros in the part that was
 * not written, so a file with such trailing zeros also counts as incomplete (`torn`).
 */
function compareOpenFiles(ours: number, theirs: number, isHistory: boolean): Comparison {
  const [ourSize, theirSize] = [fstatSync(ours).size, fstatSync(theirs).size];
  if (theirSize > ourSize) return "other";
  const [ourChunk, theirChunk] = [Buffer.alloc(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)];
  let hasDiverged = false;
  for (let at = 0; at < theirSize; at += CHUNK_BYTES) {
    const length = Math.min(CHUNK_BYTES, theirSize - at);
    const [our, their] = [readAt(ours, ourChunk, at, length), readAt(theirs, theirChunk, at, length)];
    // A shorter history file that ends with a complete line may be another server's complete history, so it
    // is not treated as torn.
    if (isHistory && theirSize < ourSize && their.at(-1) === "\n".charCodeAt(0)) return "other";
    if (!hasDiverged && our.equals(their)) continue;
    const rest = their.subarray(hasDiverged ? 0 : their.findIndex((byte, index) => byte !== our[index]));
    if (!rest.equals(Buffer.alloc(rest.length))) return "other";
    hasDiverged = true;
  }
  return hasDiverged || theirSize < ourSize ? "torn" : "same";
}

function readAt(file: number, chunk: Buffer, position: number, length: number): Buffer {
  for (let done = 0; done < length;) {
    const count = readSync(file, chunk, done, length - done, position + done);
    if (count === 0) throw new Error("a file became shorter while it was read");
    done += count;
  }
  return chunk.subarray(0, length);
}

/**
 * Copies one open file to another. A segment that `archive_timeout` has closed is mostly zeros, which take no
 * disk space in a sparse copy.
 */
function copyAll(source: number, copy: number, { isSparse }: { readonly isSparse: boolean }): void {
  const { size } = fstatSync(source);
  const [chunk, zeros] = [Buffer.allocUnsafe(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)];
  for (let at = 0; at < size; at += CHUNK_BYTES) {
    const bytes = readAt(source, chunk, at, Math.min(CHUNK_BYTES, size - at));
    // The last byte is always written, because that gives the copy its full length.
    const holeBytes = at + CHUNK_BYTES < size ? CHUNK_BYTES : CHUNK_BYTES - 1;
    for (let done = isSparse && bytes.equals(zeros) ? holeBytes : 0; done < bytes.length;)
      done += writeSync(copy, bytes, done, bytes.length - done, at + done);
  }
}

/**
 * Returns the mode that `cp` would give a copy, so that a group that may read the data directory may also
 * read the archive.
 */
function modeOf(source: number): number {
  return (fstatSync(source).mode & 0o666) | 0o600;
}

/** Syncs a directory. Some file systems cannot do that, and PostgreSQL ignores the same error codes. */
function syncDirectoryIfSupported(directory: string): void {
  withFile(directory, (opened) => failsWith(["EINVAL", "EBADF"], () => fsyncSync(opened)));
}

/**
 * Runs `act`, and returns whether it failed with one of the given error codes.
 * @throws {Error} if it fails in any other way.
 */
function failsWith(codes: readonly string[], act: () => void): boolean {
  try {
    act();
    return false;
  } catch (error) {
    if (error instanceof Error && "code" in error && codes.includes(String(error.code))) return true;
    throw error;
  }
}
