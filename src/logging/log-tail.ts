/** One log that another process writes, read message by message through its rotations. Unread messages wait in the file. */
import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { nullIfAbsent } from "../postgres/log-ends.ts";

/** Of a longer message only the beginning is passed on: the cost of masking grows faster than the length. */
export const MESSAGE_BYTES_MAX = 16 * 1024;
const READ_BYTES = 4 * MESSAGE_BYTES_MAX;
const SKIPPED_BYTES = 1024 * 1024;
/** The first line's time and process tell a file from what it had before it was emptied. */
const HEAD_BYTES = 128;
/** Of a file that is older than its reader, and has no position. */
const EARLIER_BYTES = 64 * 1024;
const NEWLINE = 10;

/** PostgreSQL and pgBackRest indent the further lines of a message. In `csvlog` each record begins with its time. */
const MESSAGE_END = { plain: /\n(?![\t ])/g, csv: /\n(?=\d{4}-\d\d-\d\d [\d:.]+ [^\s,]+,|$)/g };

/** Where the next reader goes on. */
export interface TailPosition {
  readonly path: string;
  readonly head: string;
  readonly offset: number;
  /** The offset is in a message whose beginning was cut off or dropped. */
  readonly isInside: boolean;
}

/** A message without its last newline. Bytes that are not UTF-8 have become U+FFFD. */
export interface TailMessage {
  readonly path: string;
  readonly text: string;
  readonly isCut: boolean;
}

/** An open file stays readable when it is removed, as a rehearsal's log is right after its last line. */
interface Part {
  readonly file: FileHandle;
  readonly inode: number;
  size: number;
  isRemoved: boolean;
  at: TailPosition;
}

/** Its calls must not overlap. */
export class LogTail {
  /** The oldest first. Only the last one still grows. */
  readonly #parts: Part[] = [];
  readonly #sinceMs: number;
  #kept: TailPosition | null;

  /** @param sinceMs a file that was made after this wall time is read from its beginning. */
  constructor(kept: TailPosition | null, sinceMs: number) {
    this.#kept = kept;
    this.#sinceMs = sinceMs;
  }

  get position(): TailPosition | null {
    return this.#parts[0]?.at ?? this.#kept;
  }

  /** Of the file that grows, at the last look. */
  get size(): number {
    return this.#parts.at(-1)?.size ?? 0;
  }

  /** Finds out what is new. @param path where the log is written now. While there is no such file, the former one counts. */
  async look(path: string): Promise<void> {
    if (this.#kept !== null) await this.#add(this.#kept.path, this.#kept);
    this.#kept = null;
    await this.#add(path, null);
    for (const part of [...this.#parts]) {
      if (await isAsBefore(part)) continue;
      // `LogRotation` has copied it, and emptied it.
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

  /** Drops the oldest unread lines, until at most so many bytes are left. @returns their number. */
  async dropBeyond(bytesMax: number): Promise<number> {
    let excess = this.#parts.reduce((sum, { size, at }) => sum + size - at.offset, -bytesMax);
    let lines = 0;
    for (const part of this.#parts) {
      while (excess > 0 && part.at.offset < part.size) {
        const bytes = await bytesOf(part, part.at.offset, Math.min(excess, SKIPPED_BYTES) + READ_BYTES);
        if (bytes.length === 0) return lines;
        // Without its beginning, the rest of a message could not be masked.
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
   * Passes on some of the unread messages.
   *
   * @param take false: not now, and the message stays unread.
   * @param isLast nothing more will be written, so a line needs no end.
   * @returns whether it has got further.
   */
  async read(take: (message: TailMessage) => boolean, isLast: boolean): Promise<boolean> {
    const part = this.#parts.find(({ at, size }) => at.offset < size);
    if (part === undefined) return false;
    const { path, offset } = part.at;
    const bytes = await bytesOf(part, offset, READ_BYTES);
    const isAtEnd = bytes.length < READ_BYTES;
    const ends = messageEnds(part, bytes, 0);
    // What comes next may continue that message.
    if (!isAtEnd && ends.at(-1) === bytes.length) ends.pop();
    const isWhole = isAtEnd && (isLast || part.isRemoved || part !== this.#parts.at(-1));
    const isHuge = !isAtEnd && ends.length === 0;
    // Its last byte is read again, since it may be the newline that ends it.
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
    // A rewind or a clone puts a copy of the collector's file in its place.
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
  // `log_filename` may name a pipe, or a link such as /dev/stdout, which would be this process's own output.
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(
    (error: NodeJS.ErrnoException) => (error.code === "ELOOP" ? null : nullIfAbsent(error)),
  );
  if (file === null) return null;
  const found = await file.stat();
  if (found.isFile()) return { file, inode: found.ino, size: found.size, isRemoved: false, at };
  await file.close();
  return null;
}

/** The offsets after the messages that end at `from` or later. */
function messageEnds({ at }: Part, bytes: Buffer, from: number): number[] {
  const form = at.path.endsWith(".csv") ? MESSAGE_END.csv : MESSAGE_END.plain;
  return [...bytes.toString("latin1", from).matchAll(form)].map(({ index }) => from + index + 1);
}

/** Notes its size and its head. False: it was emptied. */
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
