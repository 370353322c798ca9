/**
 * Detects WAL that another server has archived under timeline numbers that this cluster uses or will use.
 * `decision/backup/foreign-timeline.ts` chooses the file to look up. The lookup runs in the background,
 * because the archive may hang.
 */
import type { Clock } from "../../base/clock.ts";
import type { TimelineId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ArchiveComparison, type ArchiverReport, timelineOfWal } from "../../cluster/backup/archive.ts";
import { type FetchedFile, fileToFetch } from "../../decision/backup/foreign-timeline.ts";

export interface ForeignTimelineOptions {
  /** Fetches a WAL file from the archive, and compares it with the local file. */
  readonly compareWithArchive: (wal: string, restoreCommand: string) => Promise<ArchiveComparison>;
  /** Creates the `.done` file of a WAL file, so that PostgreSQL's archiver skips it. */
  readonly markAsArchived: (wal: string) => Promise<unknown>;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Log;
}

export class ForeignTimelineWatch {
  readonly #options: ForeignTimelineOptions;
  #lastLookup: FetchedFile | null = null;
  #isLookupRunning = false;

  constructor(options: ForeignTimelineOptions) {
    this.#options = options;
  }

  /**
   * Starts a lookup in the archive if one is due, and does not wait for it.
   * @returns the name of a WAL file that another server has archived, according to the last lookup
   * (`ArchiveStatus.foreignFrom`). Null if no such file is known.
   */
  check(
    timeline: TimelineId,
    archiver: Pick<ArchiverReport, "failedWal" | "waiting">,
    restoreCommand: string | null,
  ): string | null {
    if (restoreCommand === null) return null;
    const lastLookup = this.#lastLookup;
    const wal = this.#isLookupRunning
      ? null
      : fileToFetch(timeline, archiver, lastLookup, this.#options.clock.nowMs());
    if (wal !== null) void this.#lookUpInArchive(wal, timeline, restoreCommand);
    if (lastLookup?.answer !== "other") return null;
    // Once the archive has accepted the primary's own file of that name, no warning may advise removing the
    // file.
    const isStillForeign = timelineOfWal(lastLookup.wal) > timeline || lastLookup.wal === archiver.failedWal;
    return isStillForeign ? lastLookup.wal : null;
  }

  async #lookUpInArchive(wal: string, timeline: TimelineId, restoreCommand: string): Promise<void> {
    const { compareWithArchive: ask, markAsArchived, clock, log } = this.#options;
    this.#isLookupRunning = true;
    try {
      const answer = await ask(wal, restoreCommand);
      // Two servers that were promoted at the same LSN write identical history files, and many archive
      // commands still refuse the second copy.
      if (answer === "same" && timelineOfWal(wal) === timeline) await markAsArchived(wal);
      const hasAnswerChanged = this.#lastLookup?.wal !== wal || this.#lastLookup.answer !== answer;
      if (answer === "other" && hasAnswerChanged) log.warn("archive.foreign", { wal });
      this.#lastLookup = { wal, answer, atMs: clock.nowMs() };
    } catch (error) {
      log.info("archive.look-failed", { error: messageOf(error) });
      this.#lastLookup = { wal, answer: "absent", atMs: clock.nowMs() };
    } finally {
      this.#isLookupRunning = false;
    }
  }
}
