/** Standard output for a log. Its reader may be slow or stopped, and no thread waits for it. */
import { fstatSync, writeSync } from "node:fs";
import { isWritable } from "../supervisor/process/libc.ts";

const STANDARD_OUTPUT = 1;
/** Beyond this size lines are dropped, except the newest: those say why a process ends. */
const UNWRITTEN_BYTES_MAX = 1024 * 1024;
const NEWEST_LINES = 20;
/** `PIPE_BUF`: a pipe or a socket that is writable takes so much without waiting, even if its descriptor is a blocking one. */
const PIECE_BYTES = 4_096;
const RETRY_MS = { first: 2, last: 500 };
/** At the end of the process, for all that is left. */
const LAST_MS_MAX = 2_000;

/** A line is written at once if there is room, so the one that says why a process ends is there before it does. */
export class LogOutput {
  readonly #onDropped: (lines: number) => void;
  /** Another process may append to the same file, and must not come between two pieces of a line. */
  readonly #pieceBytes = fstatSync(STANDARD_OUTPUT).isFile() ? Number.POSITIVE_INFINITY : PIECE_BYTES;
  readonly #unwritten: Buffer[] = [];
  #unwrittenBytes = 0;
  /** They come after the dropped ones. */
  readonly #newest: string[] = [];
  #dropped = 0;
  #retry: Timer | null = null;
  #retryMs = RETRY_MS.first;
  /** Called when lines had to wait, and none does any more. */
  onCaughtUp = (): void => undefined;

  /** @param onDropped called in the place of the dropped lines, when there is room again. */
  constructor(onDropped: (lines: number) => void) {
    this.#onDropped = onDropped;
  }

  /** Lines wait for the reader. */
  get isBehind(): boolean {
    return this.#unwritten.length > 0;
  }

  write(line: string): void {
    // A thread that is busy logging runs no timer.
    this.#flush();
    if (this.#newest.length > 0 || this.#unwrittenBytes >= UNWRITTEN_BYTES_MAX) {
      this.#newest.push(line);
      this.#dropped += this.#newest.splice(0, this.#newest.length - NEWEST_LINES).length;
      return;
    }
    const bytes = Buffer.from(line);
    this.#unwritten.push(bytes);
    this.#unwrittenBytes += bytes.length;
    this.#flush();
    this.#retryLater();
  }

  /** For the end of the process: waits briefly for the reader. */
  finish(): void {
    const untilMs = performance.now() + LAST_MS_MAX;
    // A signal ends a wait early. What is writable and takes nothing is full or gone.
    while (this.isBehind && performance.now() < untilMs)
      if (isWritable(STANDARD_OUTPUT, RETRY_MS.last) && !this.#flush()) return;
  }

  #retryLater(): void {
    if (!this.isBehind) return;
    this.#retry ??= setTimeout(() => {
      this.#retry = null;
      this.#retryMs = Math.min(RETRY_MS.last, 2 * this.#retryMs);
      this.#flush();
      if (this.isBehind) this.#retryLater();
      else this.onCaughtUp();
    }, this.#retryMs).unref();
  }

  /** @returns whether anything was written. */
  #flush(): boolean {
    const before = this.#unwrittenBytes;
    for (let [bytes] = this.#unwritten; bytes !== undefined; [bytes] = this.#unwritten) {
      const count = this.#writePiece(bytes);
      if (count === 0) break;
      this.#retryMs = RETRY_MS.first;
      this.#unwrittenBytes -= count;
      if (count === bytes.length) this.#unwritten.shift();
      else this.#unwritten[0] = bytes.subarray(count);
    }
    const hasWritten = this.#unwrittenBytes < before;
    if (this.#newest.length > 0 && this.#unwrittenBytes <= UNWRITTEN_BYTES_MAX / 2) {
      const [dropped, newest] = [this.#dropped, this.#newest.splice(0)];
      this.#dropped = 0;
      if (dropped > 0) this.#onDropped(dropped);
      for (const line of newest) this.write(line);
    }
    return hasWritten;
  }

  #writePiece(bytes: Buffer): number {
    if (!isWritable(STANDARD_OUTPUT, 0)) return 0;
    try {
      return writeSync(STANDARD_OUTPUT, bytes, 0, Math.min(bytes.length, this.#pieceBytes));
    } catch {
      // A full disk, or a reader that is gone, must not stop the work that the line is about. The line waits, as for a slow reader.
      return 0;
    }
  }
}
