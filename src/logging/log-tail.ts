/**
 * Reads a log that another process writes, message by message, and follows the log through its rotations.
 * Unread messages stay in the file, and are not buffered in memory.
 */
import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { nullIfAbsent } from "../postgres/log-file-tails.ts";

/**
 * A longer message is truncated to this size, because the cost of masking secrets grows faster than the
 * message's length.
 */
export const MESSAGE_BYTES_MAX = 16 * 1024;
const READ_BYTES = 4 * MESSAGE_BYTES_MAX;
const SKIP_CHUNK_BYTES = 1024 * 1024;
/**
 * The number of bytes at the start of a file that identify its contents. The time and process id in the first
 * line distinguish the file from what it held before it was truncated.
 */
const FINGERPRINT_BYTES = 128;
/**
 * How many bytes are read from the end of a file that is older than its reader, and for which no position was
 * saved.
 */
const INITIAL_TAIL_BYTES = 64 * 1024;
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
  /** True if the message was truncated to `MESSAGE_BYTES_MAX`. */
  readonly isCut: boolean;
}

/**
 * One file of the log. The file is held open, because an open file stays readable after it is removed, and a
 * restore test's log is removed right after its last line.
 */
interface OpenLogFile {
  readonly file: FileHandle;
  readonly inode: number;
  size: number;
  isRemoved: boolean;
  at: TailPosition;
}

/** Calls of this class's methods must not overlap. */
export class LogTail {
  /** The open files of the log, oldest first. Only the last file still grows. */
  readonly #files: OpenLogFile[] = [];
  readonly #readWholeIfCreatedAfterMs: number;
  #savedPosition: TailPosition | null;

  /**
   * @param savedPosition the position that an earlier reader has saved, or null.
   * @param sinceMs a file that was created after this wall-clock time is read from its beginning.
   */
  constructor(savedPosition: TailPosition | null, sinceMs: number) {
    this.#savedPosition = savedPosition;
    this.#readWholeIfCreatedAfterMs = sinceMs;
  }

  get position(): TailPosition | null {
    return this.#files[0]?.at ?? this.#savedPosition;
  }

  /** The size of the file that still grows, as of the last poll. */
  get size(): number {
    return this.#files.at(-1)?.size ?? 0;
  }

  /**
   * Checks for new contents and for rotations.
   * @param path the file to which the log is currently written. While that file does not exist, the previous
   * file is still followed.
   */
  async poll(path: string): Promise<void> {
    if (this.#savedPosition !== null) await this.#addFile(this.#savedPosition.path, this.#savedPosition);
    this.#savedPosition = null;
    await this.#addFile(path, null);
    for (const logFile of [...this.#files]) {
      if (await isIntactAfterRefresh(logFile)) continue;
      // `LogRotation` has copied the file to `<path>.1`, and truncated the original. The unread rest is in
      // the copy.
      const copy = await openLogFile(`${logFile.at.path}.1`, logFile.at);
      if (copy !== null && (await isIntactAfterRefresh(copy)))
        this.#files.splice(this.#files.indexOf(logFile), 0, copy);
      else await copy?.file.close();
      logFile.at = { ...logFile.at, head: "", offset: 0, isInside: false };
      await isIntactAfterRefresh(logFile);
    }
    for (
      let [logFile] = this.#files;
      logFile !== undefined && logFile.at.offset === logFile.size;
      [logFile] = this.#files
    ) {
      if (this.#files.length === 1 && !logFile.isRemoved) break;
      await this.#files.shift()?.file.close();
    }
  }

  /**
   * Drops the oldest unread lines, until at most `bytesMax` unread bytes remain.
   * @returns the number of dropped lines.
   */
  async dropBacklogBeyond(bytesMax: number): Promise<number> {
    let excessBytes = this.#files.reduce(
      (sum, { size, at: position }) => sum + size - position.offset,
      -bytesMax,
    );
    let lines = 0;
    for (const logFile of this.#files) {
      while (excessBytes > 0 && logFile.at.offset < logFile.size) {
        const bytes = await bytesOf(
          logFile,
          logFile.at.offset,
          Math.min(excessBytes, SKIP_CHUNK_BYTES) + READ_BYTES,
        );
        if (bytes.length === 0) return lines;
        // Drop up to the end of a message, because the rest of a message could not be masked without its
        // beginning.
        const [end] = messageEnds(logFile, bytes, excessBytes - 1);
        const dropped = bytes.subarray(0, end);
        for (
          let position = dropped.indexOf(NEWLINE);
          position !== -1;
          position = dropped.indexOf(NEWLINE, position + 1)
        )
          lines += 1;
        logFile.at = {
          ...logFile.at,
          offset: logFile.at.offset + dropped.length,
          isInside: end === undefined,
        };
        excessBytes -= dropped.length;
      }
    }
    return lines;
  }

  /**
   * Passes a batch of unread messages to `accept`.
   *
   * @param accept returns false if it cannot accept the message now. The message then stays unread.
   * @param isFinalPass true if nothing more will be written, so that the last line needs no newline.
   * @returns whether the read position has advanced.
   */
  async read(accept: (message: TailMessage) => boolean, isFinalPass: boolean): Promise<boolean> {
    const logFile = this.#files.find(({ at: position, size }) => position.offset < size);
    if (logFile === undefined) return false;
    const { path, offset } = logFile.at;
    const bytes = await bytesOf(logFile, offset, READ_BYTES);
    const isAtEnd = bytes.length < READ_BYTES;
    const ends = messageEnds(logFile, bytes, 0);
    // The bytes after this buffer may continue the buffer's last message.
    if (!isAtEnd && ends.at(-1) === bytes.length) ends.pop();
    const isFileComplete = isAtEnd && (isFinalPass || logFile.isRemoved || logFile !== this.#files.at(-1));
    const isLargerThanBuffer = !isAtEnd && ends.length === 0;
    // The message is larger than the buffer. The buffer's last byte is read again, because it may be the
    // newline that ends the message.
    if (isLargerThanBuffer) ends.push(bytes.length - 1);
    else if (isFileComplete && (ends.at(-1) ?? 0) < bytes.length) ends.push(bytes.length);
    let from = 0;
    for (const end of ends) {
      const message = bytes.subarray(from, bytes[end - 1] === NEWLINE ? end - 1 : end);
      const text = message.toString("utf8", 0, MESSAGE_BYTES_MAX);
      const isSkipped = logFile.at.isInside || text === "";
      if (!isSkipped && !accept({ path, text, isCut: message.length > MESSAGE_BYTES_MAX })) break;
      logFile.at = { ...logFile.at, offset: offset + end, isInside: isLargerThanBuffer };
      from = end;
    }
    return from > 0;
  }

  async close(): Promise<void> {
    this.#savedPosition = this.position;
    for (const { file } of this.#files.splice(0)) await file.close();
  }

  async #addFile(path: string, savedPosition: TailPosition | null): Promise<void> {
    const logFile = await openLogFile(path, savedPosition ?? { path, head: "", offset: 0, isInside: false });
    if (logFile === null) return;
    const last = this.#files.at(-1);
    if (logFile.inode === last?.inode) return logFile.file.close();
    // A rewind or a clone replaces the logging collector's file with a copy. Reading continues at the same
    // position in that copy.
    if (
      last?.at.path === path &&
      last.at.head !== "" &&
      (await isIntactAfterRefresh({ ...logFile, at: last.at }))
    ) {
      this.#files.splice(-1, 1, { ...logFile, at: last.at });
      return last.file.close();
    }
    const offset = logFile.size - INITIAL_TAIL_BYTES;
    if (
      savedPosition === null &&
      offset > 0 &&
      (await logFile.file.stat()).birthtimeMs < this.#readWholeIfCreatedAfterMs
    )
      logFile.at = { ...logFile.at, offset, isInside: true };
    this.#files.push(logFile);
  }
}

async function openLogFile(path: string, position: TailPosition): Promise<OpenLogFile | null> {
  // `log_filename` may name a pipe, or a symbolic link such as /dev/stdout, which would be this process's own
  // output. Neither is read.
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
    (error: NodeJS.ErrnoException) => (error.code === "ELOOP" ? null : nullIfAbsent(error)),
  );
  if (file === null) return null;
  const stats = await file.stat();
  if (stats.isFile()) return { file, inode: stats.ino, size: stats.size, isRemoved: false, at: position };
  await file.close();
  return null;
}

/** Returns the offset in `bytes` after each message that ends at `from` or later. */
function messageEnds({ at: position }: OpenLogFile, bytes: Buffer, from: number): number[] {
  const pattern = position.path.endsWith(".csv") ? MESSAGE_END.csv : MESSAGE_END.plain;
  return [...bytes.toString("latin1", from).matchAll(pattern)].map(({ index }) => from + index + 1);
}

/**
 * Updates the file's recorded size and first bytes.
 * @returns false if the file was truncated since the last check.
 */
async function isIntactAfterRefresh(logFile: OpenLogFile): Promise<boolean> {
  const { size, nlink } = await logFile.file.stat();
  logFile.size = size;
  logFile.isRemoved = nlink === 0;
  const head = (await bytesOf(logFile, 0, FINGERPRINT_BYTES)).toString("hex");
  if (logFile.size < logFile.at.offset || !head.startsWith(logFile.at.head)) return false;
  logFile.at = { ...logFile.at, head };
  return true;
}

async function bytesOf({ file, size }: OpenLogFile, offset: number, lengthMax: number): Promise<Buffer> {
  const length = Math.min(lengthMax, size - offset);
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset);
  return buffer.subarray(0, bytesRead);
}
