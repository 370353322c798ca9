/**
 * Writes a log to standard output without blocking. The output's reader may be slow or stopped, and no thread
 * waits for that reader.
 */
import { fstatSync, writeSync } from "node:fs";
import { isWritable } from "../supervisor/process/libc.ts";

const STANDARD_OUTPUT = 1;
/**
 * The maximum size of the queue of unwritten lines. Beyond this size lines are dropped, except for the newest
 * lines, which say why a process exits.
 */
const UNWRITTEN_BYTES_MAX = 1024 * 1024;
const NEWEST_LINES_MAX = 20;
/**
 * The value of `PIPE_BUF`. A writable pipe or socket accepts this number of bytes without blocking, even if
 * its file descriptor is in blocking mode.
 */
const PIPE_BUF_BYTES = 4_096;
const RETRY_MS = { first: 2, last: 500 };
/** How long an exiting process waits for the reader to accept all remaining lines. */
const EXIT_WAIT_MS_MAX = 2_000;

/**
 * A line is written immediately if the output can accept it, so the line that says why a process exits is
 * written before the exit.
 */
export class LogOutput {
  readonly #onDropped: (lines: number) => void;
  /**
   * A line is written to a regular file in one piece, because another process may append to the same file,
   * and must not write between two pieces of the line.
   */
  readonly #writeBytesMax = fstatSync(STANDARD_OUTPUT).isFile() ? Number.POSITIVE_INFINITY : PIPE_BUF_BYTES;
  readonly #unwritten: Buffer[] = [];
  #unwrittenBytes = 0;
  /**
   * The newest lines that arrived while the queue was full. They are written after the notice about the
   * dropped lines.
   */
  readonly #newestLines: string[] = [];
  #droppedCount = 0;
  #retryTimer: Timer | null = null;
  #retryMs = RETRY_MS.first;
  /** Called when lines had to wait for the reader, and all of them have been written. */
  onCaughtUp = (): void => undefined;

  /**
   * @param onDropped called with the number of dropped lines when the queue has free space again, so that a
   * notice can be logged in their place.
   */
  constructor(onDropped: (lines: number) => void) {
    this.#onDropped = onDropped;
  }

  /** Whether any lines are waiting for the reader. */
  get isBehind(): boolean {
    return this.#unwritten.length > 0;
  }

  write(line: string): void {
    // Flush here too, because the retry timer does not fire while the thread is busy logging.
    this.#flush();
    if (this.#newestLines.length > 0 || this.#unwrittenBytes >= UNWRITTEN_BYTES_MAX) {
      this.#newestLines.push(line);
      this.#droppedCount += this.#newestLines.splice(0, this.#newestLines.length - NEWEST_LINES_MAX).length;
      return;
    }
    const bytes = Buffer.from(line);
    this.#unwritten.push(bytes);
    this.#unwrittenBytes += bytes.length;
    this.#flush();
    this.#retryLater();
  }

  /** Waits briefly for the reader to accept the remaining lines. Call it when the process exits. */
  finish(): void {
    const untilMs = performance.now() + EXIT_WAIT_MS_MAX;
    // A signal interrupts the wait early, so the wait is repeated. If the output is writable and accepts
    // nothing, its disk is full or its reader is gone.
    while (this.isBehind && performance.now() < untilMs)
      if (isWritable(STANDARD_OUTPUT, RETRY_MS.last) && !this.#flush()) return;
  }

  #retryLater(): void {
    if (!this.isBehind) return;
    this.#retryTimer ??= setTimeout(() => {
      this.#retryTimer = null;
      this.#retryMs = Math.min(RETRY_MS.last, 2 * this.#retryMs);
      this.#flush();
      if (this.isBehind) this.#retryLater();
      else this.onCaughtUp();
    }, this.#retryMs).unref();
  }

  /**
   * Writes as much of the queue as the output accepts without blocking.
   * @returns whether anything was written.
   */
  #flush(): boolean {
    const bytesBefore = this.#unwrittenBytes;
    for (let [bytes] = this.#unwritten; bytes !== undefined; [bytes] = this.#unwritten) {
      const count = this.#writePiece(bytes);
      if (count === 0) break;
      this.#retryMs = RETRY_MS.first;
      this.#unwrittenBytes -= count;
      if (count === bytes.length) this.#unwritten.shift();
      else this.#unwritten[0] = bytes.subarray(count);
    }
    const hasWritten = this.#unwrittenBytes < bytesBefore;
    if (this.#newestLines.length > 0 && this.#unwrittenBytes <= UNWRITTEN_BYTES_MAX / 2) {
      const [dropped, newest] = [this.#droppedCount, this.#newestLines.splice(0)];
      this.#droppedCount = 0;
      if (dropped > 0) this.#onDropped(dropped);
      for (const line of newest) this.write(line);
    }
    return hasWritten;
  }

  #writePiece(bytes: Buffer): number {
    if (!isWritable(STANDARD_OUTPUT, 0)) return 0;
    try {
      return writeSync(STANDARD_OUTPUT, bytes, 0, Math.min(bytes.length, this.#writeBytesMax));
    } catch {
      // A full disk or a reader that is gone must not stop the work that is being logged. The line stays in
      // the queue, as it does for a slow reader.
      return 0;
    }
  }
}
