import { constants } from "node:fs";
import { access, chmod, stat, statfs, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import { fileModeIn } from "../../postgres/data-conventions.ts";

/** A directory whose disk is tested. */
export interface ProbedPlace {
  readonly place: DiskStatus["place"];
  readonly directory: string;
  /** Called before each test: nothing is written into a foreign directory, or into one that must look empty. */
  readonly isWanted: () => Promise<boolean>;
}

/**
 * The test file. Its name begins like PostgreSQL's own temporary files, which base backups and pg_rewind skip. It is empty between two
 * tests.
 */
export const PROBE_FILE = "pgsql_tmp.guacamole-probe";

/** More than one block, but little. */
const PROBE_BYTES = Buffer.alloc(32 * 1024, "guacamole probes this disk\n");
const NO_ROOM: ReadonlySet<unknown> = new Set(["ENOSPC", "EDQUOT"]);
const NOT_OURS: ReadonlySet<unknown> = new Set(["ENOENT", "ENOTDIR", "EACCES", "EPERM"]);

/** Whether the file exists. @throws {Error} if the disk does not even answer that. */
export async function exists(path: string): Promise<boolean> {
  try {
    await access(path);
    return true;
  } catch (error) {
    if (error instanceof Error && "code" in error && NOT_OURS.has(error.code)) return false;
    throw error;
  }
}

/**
 * Writes and syncs a small file again and again, and measures the duration. Everything is asynchronous, one test at a time: a disk that
 * hangs delays only its own test.
 */
export class DiskProbe {
  readonly #place: ProbedPlace;
  readonly #clock: Clock;
  #startedAtMs: number | null = null;
  #under: Promise<void> = Promise.resolve();
  #lastSyncMs: number | null = null;
  #room: Pick<DiskStatus, "freeBytes" | "totalBytes"> | null = null;
  #isFull = false;
  /** Since when every write fails, for another reason than a full disk. */
  #refusedSinceMs: number | null = null;

  constructor(place: ProbedPlace, clock: Clock) {
    this.#place = place;
    this.#clock = clock;
  }

  /** Null: there is nothing to test, or no result yet. */
  get status(): DiskStatus | null {
    if (this.#room === null) return null;
    const sinceMs = this.#refusedSinceMs ?? this.#startedAtMs;
    const pendingMs = sinceMs === null ? null : Math.round(this.#clock.nowMs() - sinceMs);
    const { place } = this.#place;
    return { place, lastSyncMs: this.#lastSyncMs, pendingMs, ...this.#room, isFull: this.#isFull };
  }

  /** Starts a test, unless one runs. */
  begin(): void {
    if (this.#startedAtMs !== null) return;
    this.#startedAtMs = this.#clock.nowMs();
    this.#under = this.#probe(this.#startedAtMs).finally(() => {
      this.#startedAtMs = null;
    });
  }

  /** Resolves when no test runs. On a disk that hangs that may be never. */
  idle(): Promise<void> {
    return this.#under;
  }

  async #probe(startedAtMs: number): Promise<void> {
    const { directory, isWanted } = this.#place;
    try {
      if (!(await isWanted())) return this.#forget();
      const { bavail, blocks, bsize } = await statfs(directory);
      this.#room = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
      await writeAndSync(directory);
      this.#isFull = false;
      this.#refusedSinceMs = null;
      this.#lastSyncMs = Math.round(this.#clock.nowMs() - startedAtMs);
    } catch (error) {
      const code = error instanceof Error && "code" in error ? error.code : null;
      // The directory was renamed or removed, or is not writable: then there is no result.
      if (NOT_OURS.has(code)) this.#forget();
      else if (NO_ROOM.has(code)) this.#isFull = true;
      else this.#refusedSinceMs ??= startedAtMs;
    }
  }

  #forget(): void {
    this.#room = null;
    this.#lastSyncMs = null;
    this.#isFull = false;
    this.#refusedSinceMs = null;
  }
}

/** Allocates space each time, so that a full disk is noticed, and frees it again. In few calls, because each wakes two threads. */
async function writeAndSync(directory: string): Promise<void> {
  const path = join(directory, PROBE_FILE);
  const flag = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_DSYNC;
  const [found] = await Promise.all([stat(directory), writeFile(path, PROBE_BYTES, { flag, mode: 0o600 })]);
  const mode = fileModeIn(found);
  await Promise.all([mode === 0o600 || chmod(path, mode), truncate(path)]);
}
