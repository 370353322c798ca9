/**
 * Reads a log that another process writes, message by message, and follows the log through its rotations.
 * Unread messages stay in the file, and are not buffered in memory.
 */
import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { nullIfAbsent } from "../postgres/log-ends.ts";

/**
 * A longer message is truncated to this size, because the cost of masking secrets grows faster than the
 * message's length.
 */
export const MESSAGE_BYTES_MAX = 16 * 1024;
const READ_BYTES = 4 * MESSAGE_BYTES_MAX;
const SKIPPED_BYTES = 1024 * 1024;
/**
 * The number of bytes at the start of a file that identify its contents. The time and process id in the first
 * line distinguish the file from what it held before it was truncated.
 */
const HEAD_BYTES = 128;
/**
 * How many bytes are read from the end of a file that is older than its reader, and for which no position was
 * saved.
 */
const EARLIER_BYTES = 64 * 1024;
const NEWLINE = 10;

/**
 * Patterns for the newline that ends a message. PostgreSQL and pgBackRest indent the continuation lines of a
 * message. In `csvlog`, each record starts with its timestamp.
 */
const MESSAGE_END = { plain: /\n(?![\t ])/g, csv: /\n(?=\d{4}-\d\d-\d\d [\d:.]+ [^\s,]+,|$)/g };

/** The position in a log at which reading continues, also in the next process. */
export interface TailPosition {
  readonly path: string;
  /** The first bytes of the file in hexadecimal, by which a truncation is detected. */
  readonly head: string;
  readonly offset: number;
  /**
   * True if the offset is in the middle of a message that was truncated, or whose beginning was dropped. The
   * rest of that message is skipped.
   */
  readonly isInside: boolean;
}

/** One message, without its final newline. Bytes that are not valid UTF-8 are replaced by U+FFFD. */
export interface TailMessage {
  readonly path: string;
  readonly text: string;
  readonly isCut: boolean;
}

/**
 * One file of the log. The file is held open, because an open file stays readable after it is removed, and a
 * restore test's log is removed right after its last line.
 */
interface Part {
  readonly file: FileHandle;
  readonly inode: number;
  size: number;
  isRemoved: boolean;
  at: TailPosition;
}

/** Calls of this class's methods must not overlap. */
export class LogTail {
  /** The open files of the log, oldest first. Only the last file still grows. */
  readonly #parts: Part[] = [];
  readonly #sinceMs: number;
  #kept: TailPosition | null;

  /**
   * @param kept the position that an earlier reader has saved, or null.
   * @param sinceMs a file that was created after this wall-clock time is read from its beginning.
   */
  constructor(kept: TailPosition | null, sinceMs: number) {
    this.#kept = kept;
    this.#sinceMs = sinceMs;
  }

  get position(): TailPosition | null {
    return this.#parts[0]?.at ?? this.#kept;
  }

  /** The size of the file that still grows, as of the last poll. */
  get size(): number {
    return this.#parts.at(-1)?.size ?? 0;
  }

  /**
   * Checks for new contents and for rotations.
   * @param path the file to which the log is currently written. While that file does not exist, the previous
   * file is still followed.
   */
  async look(path: string): Promise<void> {
    if (this.#kept !== null) await this.#add(this.#kept.path, this.#kept);
    this.#kept = null;
    await this.#add(path, null);
    for (const part of [...this.#parts]) {
      if (await isAsBefore(part)) continue;
      // `LogRotation` has copied the file to `<path>.1`, and truncated the original. The unread rest is in
      // the copy.
      const copy = await openPart(`${part.at.path}.1`, part.at);
      if (copy !== null && (await isAsBefore(copy))) this.#parts.splice(this.#parts.indexOf(part), 0, copy);
      else await copy?.file.close();
      part.at = { ...part.at, head: "", offset: 0, isInside: false };
      await isAsBefore(part);
    }
    for (let [part] = this.#parts; part !== undefined && part.at.offset === part.size; [part] = this.#parts) {
      if (this.#parts.length === 1 && !part.isRemoved) break;
      await this.#parts.shift()?.file.close();
    }
  }

  /**
   * Drops the oldest unread lines, until at most `bytesMax` unread bytes remain.
   * @returns the number of dropped lines.
   */
  async dropBeyond(bytesMax: number): Promise<number> {
    let excess = this.#parts.reduce((sum, { size, at }) => sum + size - at.offset, -bytesMax);
    let lines = 0;
    for (const part of this.#parts) {
      while (excess > 0 && part.at.offset < part.size) {
        const bytes = await bytesOf(part, part.at.offset, Math.min(excess, SKIPPED_BYTES) + READ_BYTES);
        if (bytes.length === 0) return lines;
        // Drop up to the end of a message, because the rest of a message could not be masked without its
        // beginning.
        const [end] = messageEnds(part, bytes, excess - 1);
        const dropped = bytes.subarray(0, end);
        for (let at = dropped.indexOf(NEWLINE); at !== -1; at = dropped.indexOf(NEWLINE, at + 1)) lines += 1;
        part.at = { ...part.at, offset: part.at.offset + dropped.length, isInside: end === undefined };
        excess -= dropped.length;
      }
    }
    return lines;
  }

  /**
   * Passes a batch of unread messages to `take`.
   *
   * @param take returns false if it cannot accept the message now. The message then stays unread.
   * @param isLast true if nothing more will be written, so that the last line needs no newline.
   * @returns whether the read position has advanced.
   */
  async read(take: (message: TailMessage) => boolean, isLast: boolean): Promise<boolean> {
    const part = this.#parts.find(({ at, size }) => at.offset < size);
    if (part === undefined) return false;
    const { path, offset } = part.at;
    const bytes = await bytesOf(part, offset, READ_BYTES);
    const isAtEnd = bytes.length < READ_BYTES;
    const ends = messageEnds(part, bytes, 0);
    // The bytes after this buffer may continue the buffer's last message.
    if (!isAtEnd && ends.at(-1) === bytes.length) ends.pop();
    const isWhole = isAtEnd && (isLast || part.isRemoved || part !== this.#parts.at(-1));
    const isHuge = !isAtEnd && ends.length === 0;
    // The message is larger than the buffer. The buffer's last byte is read again, because it may be the
    // newline that ends the message.
    if (isHuge) ends.push(bytes.length - 1);
    else if (isWhole && (ends.at(-1) ?? 0) < bytes.length) ends.push(bytes.length);
    let from = 0;
    for (const end of ends) {
      const message = bytes.subarray(from, bytes[end - 1] === NEWLINE ? end - 1 : end);
      const text = message.toString("utf8", 0, MESSAGE_BYTES_MAX);
      const isPassed = part.at.isInside || text === "";
      if (!isPassed && !take({ path, text, isCut: message.length > MESSAGE_BYTES_MAX })) break;
      part.at = { ...part.at, offset: offset + end, isInside: isHuge };
      from = end;
    }
    return from > 0;
  }

  async close(): Promise<void> {
    this.#kept = this.position;
    for (const { file } of this.#parts.splice(0)) await file.close();
  }

  async #add(path: string, kept: TailPosition | null): Promise<void> {
    const part = await openPart(path, kept ?? { path, head: "", offset: 0, isInside: false });
    if (part === null) return;
    const last = this.#parts.at(-1);
    if (part.inode === last?.inode) return part.file.close();
    // A rewind or a clone replaces the logging collector's file with a copy. Reading continues at the same
    // position in that copy.
    if (last?.at.path === path && last.at.head !== "" && (await isAsBefore({ ...part, at: last.at }))) {
      this.#parts.splice(-1, 1, { ...part, at: last.at });
      return last.file.close();
    }
    const offset = part.size - EARLIER_BYTES;
    if (kept === null && offset > 0 && (await part.file.stat()).birthtimeMs < this.#sinceMs)
      part.at = { ...part.at, offset, isInside: true };
    this.#parts.push(part);
  }
}

async function openPart(path: string, at: TailPosition): Promise<Part | null> {
  // `log_filename` may name a pipe, or a symbolic link such as /dev/stdout, which would be this process's own
  // output. Neither is read.
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
    (error: NodeJS.ErrnoException) => (error.code === "ELOOP" ? null : nullIfAbsent(error)),
  );
  if (file === null) return null;
  const found = await file.stat();
  if (found.isFile()) return { file, inode: found.ino, size: found.size, isRemoved: false, at };
  await file.close();
  return null;
}

/** Returns the offset in `bytes` after each message that ends at `from` or later. */
function messageEnds({ at }: Part, bytes: Buffer, from: number): number[] {
  const form = at.path.endsWith(".csv") ? MESSAGE_END.csv : MESSAGE_END.plain;
  return [...bytes.toString("latin1", from).matchAll(form)].map(({ index }) => from + index + 1);
}

/**
 * Updates the file's recorded size and first bytes.
 * @returns false if the file was truncated since the last check.
 */
async function isAsBefore(part: Part): Promise<boolean> {
  const { size, nlink } = await part.file.stat();
  part.size = size;
  part.isRemoved = nlink === 0;
  const head = (await bytesOf(part, 0, HEAD_BYTES)).toString("hex");
  if (part.size < part.at.offset || !head.startsWith(part.at.head)) return false;
  part.at = { ...part.at, head };
  return true;
}

async function bytesOf({ file, size }: Part, offset: number, lengthMax: number): Promise<Buffer> {
  const length = Math.min(lengthMax, size - offset);
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset);
  return buffer.subarray(0, bytesRead);
}
