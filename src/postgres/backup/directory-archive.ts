/**
 * A WAL archive in a directory, which several hosts may write at once. A file appears under its name whole and synced, or not at all.
 * The directory itself is never made, and an empty one is no archive: its disk may not be mounted.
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
import { unlessMissing, unlessMissingSync } from "../../disk/missing.ts";
import { readHead } from "../../disk/read-part.ts";

/** Files are written here first. It is a directory of its own, so that leftovers are found without a list of the whole archive. */
export const INCOMING = ".incoming";
/** The ending of a copy that another program has left incomplete. */
const INCOMPLETE = ".incomplete";
/** A copy that has not grown for this long is removed. If its writer lives, that one fails, and PostgreSQL tries again. */
const ABANDONED_MS = 60_000;
const SEGMENT = /^[0-9A-F]{24}$/;
/** In XLogLongPageHeaderData, with which a segment begins. */
const SYSTEM_AT = 24;
const SEGMENT_BYTES_AT = 32;
const HEAD_BYTES = 40;
const CHUNK_BYTES = 256 * 1024;
/** As `link` fails on file systems without hard links, such as FAT, SMB and object stores. */
const NO_LINKS = ["EPERM", "ENOSYS", "ENOTSUP", "EOPNOTSUPP", "EMLINK", "EXDEV", "EACCES"];

/** What the archive has under a file's name. `torn`: a beginning of that file, as an interrupted `cp` or a power cut leaves it. */
type Found = "absent" | "same" | "torn" | "other";

/**
 * On return the archive has the file, also after a power cut.
 *
 * @returns where a torn copy was moved to. Null: there was none, or it was empty.
 * @throws {Error} if it has other contents under that name, is another cluster's, or cannot be written.
 */
export function archiveFile(file: string, directory: string): { readonly aside: string | null } {
  requireArchive(directory);
  requireNotForeign(file, directory);
  const target = join(directory, basename(file));
  let aside: string | null = null;
  if (!isArchived(compare(file, target), target)) aside = bringIn(file, directory, target);
  // Whoever wrote it may have synced nothing.
  withFile(target, fsyncSync);
  syncNames(directory);
  return { aside };
}

/** @returns false if the archive is there, and lacks the file. @throws {Error} if that is not known, or the copy fails. */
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

const TRIAL_MARK = ".dry-run-";

/** @param trial the number of a dry run, whose mark counts for nobody else. */
function markIn(directory: string, trial: number | undefined): string {
  return join(directory, trial === undefined ? INCOMING : `${TRIAL_MARK}${trial}`);
}

/** Whether the directory has nothing that tells it from a mount point without its disk. */
export function isUnmarked(directory: string, trial?: number): boolean {
  return (
    !existsSync(markIn(directory, trial)) &&
    readdirSync(directory).every((name) => name.startsWith(TRIAL_MARK))
  );
}

/** Makes an archive of an empty directory. */
export function markArchive(directory: string, trial?: number): void {
  failsWith(["EEXIST"], () => mkdirSync(markIn(directory, trial)));
  syncNames(directory);
}

/** Undoes `markArchive`, unless the directory has been used since. */
export function unmarkArchive(directory: string, trial?: number): void {
  if (trial === undefined && readdirSync(directory).length > 1) return;
  failsWith(["ENOENT", "ENOTEMPTY"], () => rmdirSync(markIn(directory, trial)));
  syncNames(directory);
}

/** @throws {Error} if the archive's disk may not be mounted. */
export function requireArchive(directory: string): void {
  const found = statSync(directory, { throwIfNoEntry: false });
  if (found === undefined) throw new Error(`${directory} does not exist. Is its disk mounted?`);
  if (!found.isDirectory()) throw new Error(`${directory} is not a directory`);
  if (isUnmarked(directory) && found.dev === statSync(`${directory}/..`).dev)
    throw new Error(
      `${directory} is empty. Is its disk mounted? If a new archive is to begin there, make the directory ${join(directory, INCOMING)} as PostgreSQL's system user`,
    );
}

/**
 * Two clusters have the same names for their WAL, so each would keep the other from archiving.
 *
 * @param system the cluster's system identifier. Null: it has no WAL yet.
 * @returns a segment of another cluster, if the directory has none of this one.
 */
export function foreignSegmentIn(directory: string, system: string | null): string | null {
  let foreign: string | null = null;
  for (const name of readdirSync(directory).filter((each) => SEGMENT.test(each))) {
    const theirs = systemOf(join(directory, name));
    if (theirs === null) continue;
    if (theirs === system) return null;
    foreign ??= name;
  }
  return foreign;
}

/** The same among these names of the directory, for a caller that storage must not block. */
export async function foreignSegmentAmong(
  directory: string,
  names: readonly string[],
  system: string,
): Promise<string | null> {
  let foreign: string | null = null;
  for (const name of names.filter((each) => SEGMENT.test(each))) {
    const path = join(directory, name);
    const [head, found] = [await readHead(path, HEAD_BYTES), await unlessMissing(stat(path))];
    const theirs = head?.length === HEAD_BYTES && found !== null ? systemIn(head, found.size) : null;
    if (theirs === system) return null;
    if (theirs !== null) foreign ??= name;
  }
  return foreign;
}

function requireNotForeign(file: string, directory: string): void {
  const name = basename(file);
  const system = SEGMENT.test(name) ? systemOf(file) : null;
  if (system === null) return;
  // The segment before usually spares the list of the whole archive.
  const before = (BigInt(`0x${name}`) - 1n).toString(16).toUpperCase().padStart(name.length, "0");
  if (systemOf(join(directory, before)) === system) return;
  const foreign = foreignSegmentIn(directory, system);
  if (foreign !== null)
    throw new Error(`${directory} is the archive of another cluster: it contains that cluster's ${foreign}`);
}

/** The system identifier in a segment. Null: the file is missing, or is no whole segment. */
function systemOf(path: string): string | null {
  return unlessMissingSync(() =>
    withFile(path, (file) => {
      const { size } = fstatSync(file);
      if (size < HEAD_BYTES) return null;
      return systemIn(readAt(file, Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES), size);
    }),
  );
}

function systemIn(bytes: Buffer, size: number): string | null {
  const head = new DataView(bytes.buffer, bytes.byteOffset);
  const isLittle = endianness() === "LE";
  const isWhole = head.getUint32(SEGMENT_BYTES_AT, isLittle) === size;
  return isWhole ? String(head.getBigUint64(SYSTEM_AT, isLittle)) : null;
}

function isArchived(found: Found, target: string): boolean {
  if (found === "other") throw new Error(`${target} exists with other contents, and is never overwritten`);
  return found === "same";
}

/** @returns as `aside` of `archiveFile`. */
function bringIn(file: string, directory: string, target: string): string | null {
  const incoming = join(directory, INCOMING);
  failsWith(["EEXIST"], () => mkdirSync(incoming));
  const own = join(incoming, `${basename(file)}-${crypto.randomUUID()}`);
  try {
    withFile(file, (source) => {
      const copy = openSync(own, "wx", modeOf(source));
      try {
        // First, since they may have taken the room.
        removeAbandoned(incoming, own);
        copyAll(source, copy, { isSparse: true });
        fsyncSync(copy);
      } finally {
        closeSync(copy);
      }
    });
    // Unlike a rename, a link replaces nothing.
    if (!failsWith(["EEXIST", ...NO_LINKS], () => linkSync(own, target))) return null;
    return renameAlone(own, incoming, target);
  } finally {
    rmSync(own, { force: true });
  }
}

/** Each writer has its copy in `incoming` before it looks for others. So of two at most one goes on, and the name cannot change under it. */
function renameAlone(own: string, incoming: string, target: string): string | null {
  if (isArchived(compare(own, target), target)) return null;
  const rival = readdirSync(incoming).find(
    (name) => name.startsWith(`${basename(target)}-`) && name !== basename(own),
  );
  if (rival !== undefined)
    throw new Error(`another process writes ${join(incoming, rival)}, or did so less than a minute ago`);
  const found = compare(own, target);
  if (isArchived(found, target)) return null;
  const aside = found === "torn" && statSync(target).size > 0 ? target + INCOMPLETE : null;
  if (aside !== null) renameSync(target, aside);
  renameSync(own, target);
  return aside;
}

/** Ages are by the clock of the storage, which may differ from this host's. */
function removeAbandoned(incoming: string, own: string): void {
  const nowMs = statSync(own).mtimeMs;
  for (const path of readdirSync(incoming).map((name) => join(incoming, name))) {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found?.isFile() && Math.abs(nowMs - found.mtimeMs) > ABANDONED_MS) rmSync(path, { force: true });
  }
}

function compare(file: string, target: string): Found {
  const theirs = unlessMissingSync(() => openSync(target, "r"));
  if (theirs === null) return "absent";
  try {
    return withFile(file, (ours) => compareOpen(ours, theirs, target.endsWith(".history")));
  } finally {
    closeSync(theirs);
  }
}

/** After a power cut a file may have its length, and zeros where its end was not written. */
function compareOpen(ours: number, theirs: number, isHistory: boolean): Found {
  const [ourSize, theirSize] = [fstatSync(ours).size, fstatSync(theirs).size];
  if (theirSize > ourSize) return "other";
  const [ourChunk, theirChunk] = [Buffer.alloc(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)];
  let hasParted = false;
  for (let at = 0; at < theirSize; at += CHUNK_BYTES) {
    const length = Math.min(CHUNK_BYTES, theirSize - at);
    const [our, their] = [readAt(ours, ourChunk, at, length), readAt(theirs, theirChunk, at, length)];
    // Whole lines may be all of another server's history.
    if (isHistory && theirSize < ourSize && their.at(-1) === "\n".charCodeAt(0)) return "other";
    if (!hasParted && our.equals(their)) continue;
    const rest = their.subarray(hasParted ? 0 : their.findIndex((byte, index) => byte !== our[index]));
    if (!rest.equals(Buffer.alloc(rest.length))) return "other";
    hasParted = true;
  }
  return hasParted || theirSize < ourSize ? "torn" : "same";
}

function readAt(file: number, chunk: Buffer, position: number, length: number): Buffer {
  for (let done = 0; done < length; ) {
    const count = readSync(file, chunk, done, length - done, position + done);
    if (count === 0) throw new Error("a file became shorter while it was read");
    done += count;
  }
  return chunk.subarray(0, length);
}

/** A segment that `archive_timeout` has closed is mostly zeros. They take no room in a sparse copy. */
function copyAll(source: number, copy: number, { isSparse }: { readonly isSparse: boolean }): void {
  const { size } = fstatSync(source);
  const [chunk, zeros] = [Buffer.allocUnsafe(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)];
  for (let at = 0; at < size; at += CHUNK_BYTES) {
    const bytes = readAt(source, chunk, at, Math.min(CHUNK_BYTES, size - at));
    // The last byte gives the copy its length.
    const holeBytes = at + CHUNK_BYTES < size ? CHUNK_BYTES : CHUNK_BYTES - 1;
    for (let done = isSparse && bytes.equals(zeros) ? holeBytes : 0; done < bytes.length; )
      done += writeSync(copy, bytes, done, bytes.length - done, at + done);
  }
}

/** As `cp` makes it, so that a group that may read the data may read the archive. */
function modeOf(source: number): number {
  return (fstatSync(source).mode & 0o666) | 0o600;
}

/** Some file systems cannot sync a directory. PostgreSQL passes over the same errors. */
function syncNames(directory: string): void {
  withFile(directory, (opened) => failsWith(["EINVAL", "EBADF"], () => fsyncSync(opened)));
}

function withFile<T>(path: string, use: (file: number) => T): T {
  const file = openSync(path, "r");
  try {
    return use(file);
  } finally {
    closeSync(file);
  }
}

/** @throws {Error} with any other code. */
function failsWith(codes: readonly string[], act: () => void): boolean {
  try {
    act();
    return false;
  } catch (error) {
    if (error instanceof Error && "code" in error && codes.includes(String(error.code))) return true;
    throw error;
  }
}
