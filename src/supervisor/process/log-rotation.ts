import { appendFileSync, readSync, rmSync, statSync, truncateSync } from "node:fs";
import { copyFile, rm } from "node:fs/promises";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { withFile } from "../../disk/with-file.ts";
import { PeriodicTask } from "./periodic-task.ts";

/** The size above which a log file is rotated. */
export const LOG_BYTES_MAX = 16 * 1024 * 1024;
const CHECK_INTERVAL_MS = 10_000;
const CHUNK_BYTES = 1024 * 1024;

/**
 * Limits the size of log files that a process keeps open for appending its output. A large file is copied to
 * `<path>.1`, which replaces the previous copy, and is then truncated. Whatever is written in the
 * microseconds between the last read and the truncation is lost.
 */
export class LogRotation {
  readonly #paths: readonly string[];
  readonly #maxBytes: number;
  readonly #log: Log;
  #periodicTask: PeriodicTask | null = null;
  #currentRotation: Promise<void> = Promise.resolve();

  constructor(paths: readonly string[], maxBytes: number, log: Log) {
    this.#paths = paths;
    this.#maxBytes = maxBytes;
    this.#log = log;
  }

  start(clock: Clock): void {
    this.#periodicTask ??= new PeriodicTask(CHECK_INTERVAL_MS, clock, () => {
      this.#currentRotation = this.#currentRotation.then(() => this.rotate());
    });
    this.#periodicTask.start();
  }

  /** Checks the sizes of the log files if that is due. See `PeriodicTask`. */
  runIfDue(): void {
    this.#periodicTask?.runIfDue();
  }

  async stop(): Promise<void> {
    this.#periodicTask?.stop();
    await this.#currentRotation;
  }

  /**
   * Rotates each log file that is too large. A file that cannot be rotated now, as on a full disk, is tried
   * again at the next call. The promise never rejects.
   */
  async rotate(): Promise<void> {
    for (const path of this.#paths) {
      try {
        if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) > this.#maxBytes)
          await copyAndTruncate(path);
      } catch (error) {
        // If the failed copy cannot be removed, the next attempt fails for that reason, and logs it.
        await rm(`${path}.1`, { force: true }).catch(() => undefined);
        this.#log.warn("supervisor.log.not-rotated", { path, error: String(error) });
      }
    }
  }
}

async function copyAndTruncate(path: string): Promise<void> {
  const copy = `${path}.1`;
  // The previous copy is removed first, to free the disk space that the new copy needs.
  rmSync(copy, { force: true });
  await copyFile(path, copy);
  appendNewLogOutput(path, copy);
  truncateSync(path, 0);
}

/** Appends to the copy whatever was written to the log while it was being copied. */
function appendNewLogOutput(path: string, copy: string): void {
  withFile(path, (file) => {
    const chunk = Buffer.alloc(CHUNK_BYTES);
    for (let offset = statSync(copy).size; ;) {
      const count = readSync(file, chunk, 0, chunk.length, offset);
      if (count === 0) return;
      appendFileSync(copy, chunk.subarray(0, count));
      offset += count;
    }
  });
}
