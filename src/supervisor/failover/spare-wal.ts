/** Moves spare WAL aside before a change of timeline, and deletes it after the pause (`postgres/wal/spare-segments.ts`). */
import { existsSync } from "node:fs";
import { rmdir, statfs } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { formOf } from "../../postgres/control-data.ts";
import { asideOf, moveAside, removeAside, segmentsAside } from "../../postgres/wal/spare-segments.ts";
import { sortWal } from "../../postgres/wal/wal-pages.ts";
import type { Parts } from "../parts.ts";

export interface SpareWalOptions extends Pick<Parts, "paths" | "data" | "task" | "clock" | "log"> {
  /** PostgreSQL or a program may write into the directory of the WAL. */
  readonly mayWriteWal: () => boolean;
}

/** How long a WAL receiver is given to end, between two tries. The promotion tries once more. */
const TRIES_MS = [1, 2, 4, 8, 16, 32, 64];
/** The first commits and the standbys' connections have the disk to themselves. */
const FIRST_PAUSE_MS = 2_000;
/** Files go faster than PostgreSQL can fill new ones, and commits get their turn at the file system's journal. */
const PAUSE_MS_PER_MB = 1;

/** A failure costs time, never a promotion or a start: PostgreSQL then removes the files itself. */
export class SpareWal {
  readonly #options: SpareWalOptions;
  readonly #walDirectory: string;
  readonly #closing = new AbortController();
  #removing: Promise<void> = Promise.resolve();

  constructor(options: SpareWalOptions) {
    this.#options = options;
    this.#walDirectory = join(options.paths.dataDirectory, "pg_wal");
  }

  /** Does nothing while anybody may write WAL. */
  async putAside(): Promise<void> {
    await this.#told(() => this.#putAside([]));
  }

  /** As soon as the WAL receiver has ended. */
  putAsideSoon(): void {
    void this.#told(() => this.#putAside(TRIES_MS));
  }

  /** Also what an earlier supervisor has left. */
  removeAside(): void {
    this.#removing = this.#removing.then(() => this.#told(() => this.#remove()));
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#removing;
  }

  async #putAside(triesMs: readonly number[]): Promise<void> {
    const { data, clock, log, mayWriteWal } = this.#options;
    const control = await data.readControl();
    if (control === null) return;
    const findSpare = () => sortWal(this.#walDirectory, formOf(control)).spare;
    if (findSpare().length === 0) return;
    for (const pauseMs of triesMs) {
      await clock.sleep(pauseMs, this.#closing.signal);
      if (!mayWriteWal()) break;
    }
    // One step from here on: no request can let a writer in.
    if (mayWriteWal()) return;
    const startMs = clock.nowMs();
    const spare = findSpare();
    if (spare.length === 0) return;
    this.removeAside();
    moveAside(this.#walDirectory, spare);
    log.info("supervisor.wal.spare-put-aside", {
      files: spare.length,
      ms: Math.round(clock.nowMs() - startMs),
    });
  }

  async #remove(): Promise<void> {
    const { data, task, clock, log } = this.#options;
    const aside = asideOf(this.#walDirectory);
    const control = existsSync(aside) ? await data.readControl() : null;
    if (control === null) return;
    const form = formOf(control);
    const segments = segmentsAside(this.#walDirectory, form);
    const { bavail, bsize } = await statfs(aside);
    // PostgreSQL would have had this room at once.
    const isUrgent = bavail * bsize < segments.length * form.segmentBytes;
    const pause = (ms: number) => clock.sleep(isUrgent ? 0 : ms, this.#closing.signal);
    await pause(FIRST_PAUSE_MS);
    const written: string[] = [];
    for (const segment of segments) {
      // `pg_rewind` removes these files, too, and fails at one that has gone.
      while (task.isReplacingData) await clock.sleep(FIRST_PAUSE_MS, this.#closing.signal);
      if ((await removeAside(this.#walDirectory, segment, form)) === "written") written.push(segment.name);
      await pause((PAUSE_MS_PER_MB * form.segmentBytes) / 2 ** 20);
    }
    if (written.length > 0) log.error("supervisor.wal.spare-was-written", { aside, written });
    const isEmpty = segmentsAside(this.#walDirectory, form).length === 0;
    if (isEmpty && !task.isReplacingData) await unlessMissing(rmdir(aside));
  }

  async #told(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!this.#closing.signal.aborted)
        this.#options.log.warn("supervisor.wal.spare-left", { why: messageOf(error) });
    }
  }
}
