/**
 * Renames spare WAL segments (recycled files without WAL) before a change of timeline, so that PostgreSQL
 * need not remove them during the downtime. They are deleted after the downtime
 * (`postgres/wal/spare-segments.ts`).
 */
import { statfs } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { messageOf } from "../../base/message-of.ts";
import { type ControlData, readCheckpointLsn, walSizesOf } from "../../postgres/control-data.ts";
import {
  movedSpareSegmentNames,
  moveSpareSegmentsAside,
  removeMovedSpareSegment,
} from "../../postgres/wal/spare-segments.ts";
import { requireKnownFormat } from "../../postgres/wal/wal-format.ts";
import { classifySegments, isUnwritten } from "../../postgres/wal/wal-pages.ts";
import type { SupervisorComponents } from "../components.ts";

export interface SpareWalOptions
  extends Pick<SupervisorComponents, "paths" | "data" | "task" | "postmaster" | "clock" | "log"> {
  /**
   * Returns true if a standby runs that has no source of WAL in its settings, and was not asked to promote.
   */
  readonly isCutOff: () => boolean;
}

/**
 * The successive pauses between the checks of whether the WAL receiver has exited. If it still runs after the
 * last pause, no file is moved.
 */
const RECEIVER_EXIT_PAUSES_MS = [1, 2, 4, 8, 16, 32];
/**
 * How many files are renamed in one batch. Requests are answered between batches, so that the leader receives
 * the pledge and appoints a primary meanwhile.
 */
const FILES_PER_BATCH = 32;
/**
 * The wait before the first file is deleted, so that the first commits and the standbys' connections have the
 * disk to themselves.
 */
const REMOVAL_DELAY_MS = 2_000;
/**
 * The pause after each deletion, per megabyte. Files are still deleted faster than PostgreSQL can fill new
 * ones, and commits get access to the file system's journal in between.
 */
const PAUSE_MS_PER_MB = 1;

/**
 * Moves spare WAL aside and deletes it later. A failure only costs time, and never prevents a promotion,
 * because PostgreSQL then removes the files itself.
 */
export class SpareWal {
  readonly #options: SpareWalOptions;
  readonly #walDirectory: string;
  readonly #closing = new AbortController();
  #moving: Promise<void> | null = null;
  #removing: Promise<void> = Promise.resolve();

  constructor(options: SpareWalOptions) {
    this.#options = options;
    this.#walDirectory = join(options.paths.dataDirectory, "pg_wal");
  }

  /**
   * Moves a running standby's spare WAL aside. It does nothing while any process may write WAL, and never
   * rejects.
   */
  putAside(): Promise<void> {
    this.#moving ??= this.#logFailureOf(() => this.#moveSpareSegments()).finally(() => {
      this.#moving = null;
    });
    return this.#moving;
  }

  /**
   * Moves spare WAL aside before a rewind, because `pg_rewind` would delete the files one by one while the
   * cluster waits for this member. Files that were moved aside survive the rewind
   * (`postgres/replication/common-wal.ts`). It never rejects.
   */
  putAsideForRewind(control: ControlData): Promise<void> {
    return this.#logFailureOf(async () => {
      // Files are moved only after a clean shutdown. The control file then shows where the WAL ends, so
      // `pg_rewind` would notice a missing segment before it changes any file.
      if (!control.state.startsWith("shut down")) return;
      const { begun, spare } = classifySegments(
        this.#walDirectory,
        walSizesOf(control),
        control.checkpointLsn,
      );
      if (spare.length === 0) return;
      for (const { name } of begun.slice(-1)) requireKnownFormat(join(this.#walDirectory, name));
      moveSpareSegmentsAside(this.#walDirectory, spare);
    });
  }

  /**
   * Deletes, in the background, all files that were moved aside. That includes files that an earlier
   * supervisor left behind, or that came back with their data directory or their disk.
   */
  deleteMovedSegments(): void {
    this.#removing = this.#removing.then(() => this.#logFailureOf(() => this.#removeMovedSegments()));
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#moving;
    await this.#removing;
  }

  async #moveSpareSegments(): Promise<void> {
    const { paths, data, postmaster, clock, log, isCutOff: isStandbyWithoutSource } = this.#options;
    const control = isStandbyWithoutSource() ? await data.readControl() : null;
    if (control === null) return;
    const sort = () =>
      classifySegments(this.#walDirectory, walSizesOf(control), readCheckpointLsn(paths.dataDirectory));
    const { begun, spare: spareAtFirst } = sort();
    // Most clusters have no spare WAL, and then the process table need not be read.
    const [firstSpare] = spareAtFirst;
    if (firstSpare === undefined) return;
    for (const { name } of begun.slice(-1)) requireKnownFormat(join(this.#walDirectory, name));
    const pid = postmaster.running?.pid;
    const remainingPausesMs = [...RECEIVER_EXIT_PAUSES_MS];
    while (postmaster.walReceiverStatus() !== null) {
      const pauseMs = remainingPausesMs.shift();
      if (pauseMs === undefined) return;
      await clock.sleep(pauseMs, this.#closing.signal);
    }
    const startMs = clock.nowMs();
    // The WAL receiver may have written more WAL meanwhile. It fills the files in order, so checking the
    // first spare file is enough.
    const spare = isUnwritten(this.#walDirectory, firstSpare, walSizesOf(control))
      ? spareAtFirst
      : sort().spare;
    let files = 0;
    try {
      while (files < spare.length && postmaster.running?.pid === pid && isStandbyWithoutSource()) {
        const batch = spare.slice(files, files + FILES_PER_BATCH);
        moveSpareSegmentsAside(this.#walDirectory, batch);
        files += batch.length;
        await nextTurn();
      }
    } finally {
      this.deleteMovedSegments();
    }
    log.info("supervisor.wal.spare-put-aside", { files, ms: Math.round(clock.nowMs() - startMs) });
  }

  async #removeMovedSegments(): Promise<void> {
    const { data, task, clock, log } = this.#options;
    const names = movedSpareSegmentNames(this.#walDirectory);
    const control = names.length === 0 ? null : await data.readControl();
    if (control === null) return;
    const form = walSizesOf(control);
    const { bavail, bsize } = await statfs(this.#walDirectory);
    // If free space is short, the files are deleted without pauses, because PostgreSQL would have freed this
    // space at once.
    const isUrgent = bavail * bsize < names.length * form.segmentBytes;
    const pause = (ms: number) => clock.sleep(isUrgent ? 0 : ms, this.#closing.signal);
    await pause(REMOVAL_DELAY_MS);
    const kept: string[] = [];
    for (const name of names) {
      // The deletion waits while the data is being replaced. `pg_rewind` removes these files too, and fails
      // if one of them disappears meanwhile.
      while (task.isReplacingData) await clock.sleep(REMOVAL_DELAY_MS, this.#closing.signal);
      if ((await removeMovedSpareSegment(this.#walDirectory, name, form)) === "kept") kept.push(name);
      await pause((PAUSE_MS_PER_MB * form.segmentBytes) / 2 ** 20);
    }
    if (kept.length > 0) log.error("supervisor.wal.spare-was-written", { kept });
  }

  async #logFailureOf(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!this.#closing.signal.aborted)
        this.#options.log.warn("supervisor.wal.spare-left", { why: messageOf(error) });
    }
  }
}
