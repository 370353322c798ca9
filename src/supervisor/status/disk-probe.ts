import { access, appendFile, chmod, stat, statfs, truncate } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import { fileModeIn } from "../../postgres/data-conventions.ts";
import { FirstSector } from "./sector.ts";

/** A directory whose disk is tested. */
export interface ProbedPlace {
  readonly place: DiskStatus["place"];
  readonly directory: string;
  /** Called before the file is made: nothing is written into a foreign directory, or into one that must look empty. */
  readonly isWanted: () => Promise<boolean>;
  /** The disk has become full, or refuses writes, or does so no more. */
  readonly onChange?: () => void;
}

/** The test file. Its name begins like PostgreSQL's own temporary files, which base backups and pg_rewind skip. */
export const PROBE_FILE = "pgsql_tmp.guacamole-probe";

const PROBE_TEXT = "guacamole probes this disk\n";
/** A whole block: cutting one in two would write it. */
const FILE_BYTES = 4_096;
/** More than one block, but little: a disk without room for this is full. */
const ROOM = Buffer.alloc(32 * 1024, PROBE_TEXT);
/** Where there seems to be room, one of PostgreSQL's pages is enough to meet a quota. */
const PAGE = ROOM.subarray(0, 8 * 1024);
/** With less than this, a file system may refuse what it seems to have room for. */
const LITTLE_BYTES = 16 * 1024 * 1024;
/** How often space is allocated without a doubt. Only a user's quota needs that: no other limit is hidden from `statfs`. */
const THOROUGH_MS = 20_000;
/** A test that began with the look that tells of it says nothing yet. */
const PENDING_MS_MIN = 100;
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
 * Overwrites and syncs one sector again and again, and measures the duration. Everything is asynchronous, one test at a time: a disk that
 * hangs delays only its own test.
 */
export class DiskProbe {
  readonly #place: ProbedPlace;
  readonly #clock: Clock;
  readonly #before: readonly DiskProbe[];
  readonly #sector: FirstSector;
  #startedAtMs: number | null = null;
  #under: Promise<void> = Promise.resolve();
  #lastSyncMs: number | null = null;
  #room: Pick<DiskStatus, "freeBytes" | "totalBytes"> | null = null;
  /** A directory with a quota of its own has another size than its device. Null: it is not tested. */
  #device: string | null = null;
  #isFull = false;
  /** Since when every write fails, for another reason than a full disk. */
  #refusedSinceMs: number | null = null;
  #thoroughAtMs = Number.NEGATIVE_INFINITY;
  #hasFile = false;

  /** @param before if one of these tests the same device, its results count for this place, too. */
  constructor(place: ProbedPlace, clock: Clock, before: readonly DiskProbe[] = []) {
    this.#place = place;
    this.#clock = clock;
    this.#before = before;
    this.#sector = new FirstSector(join(place.directory, PROBE_FILE));
  }

  /** Null: there is nothing to test, or no result yet. */
  get status(): DiskStatus | null {
    const { place } = this.#place;
    const shared = this.#twin?.status;
    if (shared != null) return { ...shared, place };
    if (this.#room === null) return null;
    const nowMs = this.#clock.nowMs();
    const waitedMs = Math.round(nowMs - (this.#refusedSinceMs ?? this.#startedAtMs ?? nowMs));
    const pendingMs = this.#refusedSinceMs === null && waitedMs < PENDING_MS_MIN ? null : waitedMs;
    const refusal = this.#refusedSinceMs === null ? {} : ({ isRefusing: true } as const);
    return {
      place,
      lastSyncMs: this.#lastSyncMs,
      pendingMs,
      ...this.#room,
      isFull: this.#isFull,
      ...refusal,
    };
  }

  /** The next test looks at the directory anew, and allocates space. */
  doubt(): void {
    this.#thoroughAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Starts a test, unless one runs. */
  begin(): void {
    if (this.#startedAtMs !== null) return;
    this.#startedAtMs = this.#clock.nowMs();
    const [wasFull, refusedSinceMs] = [this.#isFull, this.#refusedSinceMs];
    this.#under = this.#probe(this.#startedAtMs).finally(() => {
      this.#startedAtMs = null;
      if (wasFull !== this.#isFull || refusedSinceMs !== this.#refusedSinceMs) this.#place.onChange?.();
    });
  }

  /** Resolves when no test runs. On a disk that hangs that may be never. */
  idle(): Promise<void> {
    return this.#under;
  }

  get #twin(): DiskProbe | undefined {
    return this.#device === null ? undefined : this.#before.find((other) => other.#device === this.#device);
  }

  get #hasLittleRoom(): boolean {
    return this.#room !== null && this.#room.freeBytes < LITTLE_BYTES;
  }

  async #probe(startedAtMs: number): Promise<void> {
    try {
      const isDue = startedAtMs - this.#thoroughAtMs >= THOROUGH_MS;
      if (!isDue && (this.#device === null || this.#twin !== undefined)) return;
      const isEnough = !isDue && this.#hasFile && !this.#hasLittleRoom && (await this.#probeQuickly());
      if (!isEnough) await this.#probeThoroughly(startedAtMs);
      this.#isFull = false;
      this.#refusedSinceMs = null;
      this.#lastSyncMs = Math.round(this.#clock.nowMs() - startedAtMs);
    } catch (error) {
      const code = error instanceof Error && "code" in error ? error.code : null;
      // The directory was renamed or removed, or is not writable: then there is no result.
      if (NOT_OURS.has(code)) this.#forget();
      else if (NO_ROOM.has(code)) this.#isFull = true;
      else this.#refusedSinceMs ??= startedAtMs;
      this.doubt();
    }
  }

  /** It makes no file, so it writes into no other directory that has taken this one's place. @returns false on any doubt. */
  async #probeQuickly(): Promise<boolean> {
    const results = await Promise.allSettled([this.#sector.overwrite(PROBE_TEXT), this.#measure()]);
    this.#hasFile = results.every(({ status }) => status === "fulfilled");
    return this.#hasFile && !this.#hasLittleRoom;
  }

  async #probeThoroughly(startedAtMs: number): Promise<void> {
    const { directory, isWanted } = this.#place;
    const path = join(directory, PROBE_FILE);
    this.#thoroughAtMs = startedAtMs;
    if (!(await isWanted())) return this.#forget();
    const [found, totalBytes] = await Promise.all([stat(directory), this.#measure()]);
    this.#device = `${found.dev} ${totalBytes}`;
    if (this.#twin !== undefined) return;
    const mode = fileModeIn(found);
    // Not synced: a file system reserves the space at once, and need not write what is gone again so soon.
    await appendFile(path, this.#hasLittleRoom || this.#isFull ? ROOM : PAGE, { mode }).finally(() =>
      // After a failure the file may be missing, and that failure is the one to tell.
      Promise.allSettled([truncate(path, FILE_BYTES)]),
    );
    if (mode !== 0o600) await chmod(path, mode);
    await this.#sector.overwrite(PROBE_TEXT);
    this.#hasFile = true;
  }

  /** @returns the size of the disk. */
  async #measure(): Promise<number> {
    const { bavail, blocks, bsize } = await statfs(this.#place.directory);
    this.#room = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    return this.#room.totalBytes;
  }

  #forget(): void {
    this.#room = null;
    this.#device = null;
    this.#hasFile = false;
    this.#lastSyncMs = null;
    this.#isFull = false;
    this.#refusedSinceMs = null;
  }
}
