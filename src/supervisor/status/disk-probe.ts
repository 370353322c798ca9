/**
 * Tests whether the disk of one directory still accepts writes, by writing and syncing a small file.
 *
 * A quick test overwrites one sector of the existing file. A thorough test also checks that the directory may
 * be written to, creates the file, and allocates space, which reveals a full disk or an exhausted quota.
 */
import { access, appendFile, chmod, stat, statfs, truncate } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import { fileModeIn } from "../../postgres/data-conventions.ts";
import { FirstSector } from "./sector.ts";

/** A directory whose disk is tested. */
export interface ProbedDirectory {
  readonly place: DiskStatus["place"];
  readonly directory: string;
  /**
   * Returns whether the directory may be tested. It is called before the test file is created, because
   * nothing may be written into a directory that is not guacamole's, or that must appear empty.
   */
  readonly shouldTest: () => Promise<boolean>;
  /** Called when the disk becomes full or starts to refuse writes, and when it recovers. */
  readonly onChange?: () => void;
}

/**
 * The test file. Its name begins like PostgreSQL's own temporary files, which base backups and pg_rewind
 * skip.
 */
export const PROBE_FILE = "pgsql_tmp.guacamole-probe";

const PROBE_TEXT = "guacamole probes this disk\n";
/**
 * The size of the test file. It is a complete block, because truncating the file in the middle of a block
 * would write that block.
 */
const PROBE_FILE_BYTES = 4_096;
/**
 * The data that a thorough test appends when space is short. It is more than one block, but so little that a
 * disk without space for it is full.
 */
const LARGE_ALLOCATION = Buffer.alloc(32 * 1024, PROBE_TEXT);
/**
 * The data that a thorough test appends when there seems to be enough space. One PostgreSQL page is enough to
 * hit a quota.
 */
const SMALL_ALLOCATION = LARGE_ALLOCATION.subarray(0, 8 * 1024);
/** With less free space than this, a file system may refuse a write that seems to fit. */
const LOW_SPACE_BYTES = 16 * 1024 * 1024;
/**
 * The interval of thorough tests while nothing is in doubt. Only a user's quota needs them, because `statfs`
 * shows every other limit.
 */
const THOROUGH_INTERVAL_MS = 20_000;
/**
 * A test is reported as pending only after this time, because the request that reads the status may itself
 * have started the test.
 */
const PENDING_MS_MIN = 100;
const NO_SPACE_CODES: ReadonlySet<unknown> = new Set(["ENOSPC", "EDQUOT"]);
/** The errors for a path that is missing, or that this process may not access. */
const INACCESSIBLE_CODES: ReadonlySet<unknown> = new Set(["ENOENT", "ENOTDIR", "EACCES", "EPERM"]);

/** Checks whether a file exists and is accessible. @throws {Error} if the disk cannot even answer that. */
export async function exists(path: string): Promise<boolean> {
  try {
    await access(path);
    return true;
  } catch (error) {
    if (error instanceof Error && "code" in error && INACCESSIBLE_CODES.has(error.code)) return false;
    throw error;
  }
}

/**
 * Overwrites and syncs one sector again and again, and measures the duration. All calls are asynchronous, and
 * only one test runs at a time. So a disk that hangs delays only its own test.
 */
export class DiskProbe {
  readonly #target: ProbedDirectory;
  readonly #clock: Clock;
  readonly #shareableProbes: readonly DiskProbe[];
  readonly #sector: FirstSector;
  #startedAtMs: number | null = null;
  #runningTest: Promise<void> = Promise.resolve();
  #lastSyncMs: number | null = null;
  #space: Pick<DiskStatus, "freeBytes" | "totalBytes"> | null = null;
  /**
   * Identifies the disk by its device and its size, because a directory with a separate quota has another
   * size than its device. Null if the directory is not tested.
   */
  #device: string | null = null;
  #isFull = false;
  /** Since when every write has failed, for another reason than a full disk. */
  #writesFailingSinceMs: number | null = null;
  #thoroughTestAtMs = Number.NEGATIVE_INFINITY;
  #hasFile = false;

  /**
   * @param shareableProbes the probes whose results may be shared. If one of them tests the same device, its
   * results are reported for this directory too.
   */
  constructor(place: ProbedDirectory, clock: Clock, shareableProbes: readonly DiskProbe[] = []) {
    this.#target = place;
    this.#clock = clock;
    this.#shareableProbes = shareableProbes;
    this.#sector = new FirstSector(join(place.directory, PROBE_FILE));
  }

  /** The result of the tests. Null if there is nothing to test, or no result yet. */
  get status(): DiskStatus | null {
    const { place } = this.#target;
    const sharedStatus = this.#sameDeviceProbe?.status;
    if (sharedStatus != null) return { ...sharedStatus, place };
    if (this.#space === null) return null;
    const nowMs = this.#clock.nowMs();
    const waitedMs = Math.round(nowMs - (this.#writesFailingSinceMs ?? this.#startedAtMs ?? nowMs));
    const pendingMs = this.#writesFailingSinceMs === null && waitedMs < PENDING_MS_MIN ? null : waitedMs;
    const refusal = this.#writesFailingSinceMs === null ? {} : ({ isRefusing: true } as const);
    return {
      place,
      lastSyncMs: this.#lastSyncMs,
      pendingMs,
      ...this.#space,
      isFull: this.#isFull,
      ...refusal,
    };
  }

  /** Makes the next test a thorough one, which inspects the directory anew and allocates space. */
  requestThoroughTest(): void {
    this.#thoroughTestAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Starts a test, unless one is running. */
  startTest(): void {
    if (this.#startedAtMs !== null) return;
    this.#startedAtMs = this.#clock.nowMs();
    const [wasFull, refusedSinceMs] = [this.#isFull, this.#writesFailingSinceMs];
    this.#runningTest = this.#probe(this.#startedAtMs).finally(() => {
      this.#startedAtMs = null;
      if (wasFull !== this.#isFull || refusedSinceMs !== this.#writesFailingSinceMs)
        this.#target.onChange?.();
    });
  }

  /** Resolves when no test is running. On a disk that hangs, it may never resolve. */
  awaitRunningTest(): Promise<void> {
    return this.#runningTest;
  }

  get #sameDeviceProbe(): DiskProbe | undefined {
    return this.#device === null
      ? undefined
      : this.#shareableProbes.find((other) => other.#device === this.#device);
  }

  get #hasLittleSpace(): boolean {
    return this.#space !== null && this.#space.freeBytes < LOW_SPACE_BYTES;
  }

  async #probe(startedAtMs: number): Promise<void> {
    try {
      const isThoroughDue = startedAtMs - this.#thoroughTestAtMs >= THOROUGH_INTERVAL_MS;
      if (!isThoroughDue && (this.#device === null || this.#sameDeviceProbe !== undefined)) return;
      const hasPassedQuickly =
        !isThoroughDue && this.#hasFile && !this.#hasLittleSpace && (await this.#probeQuickly());
      if (!hasPassedQuickly) await this.#probeThoroughly(startedAtMs);
      this.#isFull = false;
      this.#writesFailingSinceMs = null;
      this.#lastSyncMs = Math.round(this.#clock.nowMs() - startedAtMs);
    } catch (error) {
      const code = error instanceof Error && "code" in error ? error.code : null;
      // If the directory was renamed or removed, or is not writable, there is no result.
      if (INACCESSIBLE_CODES.has(code)) this.#clearResult();
      else if (NO_SPACE_CODES.has(code)) this.#isFull = true;
      else this.#writesFailingSinceMs ??= startedAtMs;
      this.requestThoroughTest();
    }
  }

  /**
   * Overwrites the existing test file. It creates no file, so it cannot write into another directory that has
   * replaced the tested one.
   * @returns false if a thorough test is needed.
   */
  async #probeQuickly(): Promise<boolean> {
    const results = await Promise.allSettled([this.#sector.overwrite(PROBE_TEXT), this.#measureSpace()]);
    this.#hasFile = results.every(({ status }) => status === "fulfilled");
    return this.#hasFile && !this.#hasLittleSpace;
  }

  async #probeThoroughly(startedAtMs: number): Promise<void> {
    const { directory, shouldTest } = this.#target;
    const path = join(directory, PROBE_FILE);
    this.#thoroughTestAtMs = startedAtMs;
    if (!(await shouldTest())) return this.#clearResult();
    const [directoryStat, totalBytes] = await Promise.all([stat(directory), this.#measureSpace()]);
    this.#device = `${directoryStat.dev} ${totalBytes}`;
    if (this.#sameDeviceProbe !== undefined) return;
    const mode = fileModeIn(directoryStat);
    // The appended data is not synced. A file system reserves the space at once, and need not write data that
    // is truncated again so soon.
    await appendFile(path, this.#hasLittleSpace || this.#isFull ? LARGE_ALLOCATION : SMALL_ALLOCATION, {
      mode,
    }).finally(() =>
      // After a failed append the file may be missing. An error of the truncation is ignored, so that the
      // append's error is reported.
      Promise.allSettled([truncate(path, PROBE_FILE_BYTES)]),
    );
    if (mode !== 0o600) await chmod(path, mode);
    await this.#sector.overwrite(PROBE_TEXT);
    this.#hasFile = true;
  }

  /** Records the disk's free and total space. @returns the total size in bytes. */
  async #measureSpace(): Promise<number> {
    const { bavail, blocks, bsize } = await statfs(this.#target.directory);
    this.#space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    return this.#space.totalBytes;
  }

  #clearResult(): void {
    this.#space = null;
    this.#device = null;
    this.#hasFile = false;
    this.#lastSyncMs = null;
    this.#isFull = false;
    this.#writesFailingSinceMs = null;
  }
}
