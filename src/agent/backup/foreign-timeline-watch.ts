/** Asks the archive what `decision/backup/foreign-timeline.ts` wants to know, beside the primary's other work: the archive may hang. */
import type { Clock } from "../../base/clock.ts";
import type { TimelineId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ArchiveAnswer, type ArchiverReport, timelineOfWal } from "../../cluster/backup/archive.ts";
import { type AskedFile, fileToAsk } from "../../decision/backup/foreign-timeline.ts";

export interface ForeignTimelineOptions {
  readonly ask: (wal: string, restoreCommand: string) => Promise<ArchiveAnswer>;
  readonly countAsArchived: (wal: string) => Promise<unknown>;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Log;
}

export class ForeignTimelineWatch {
  readonly #options: ForeignTimelineOptions;
  #asked: AskedFile | null = null;
  #isAsking = false;

  constructor(options: ForeignTimelineOptions) {
    this.#options = options;
  }

  /** @returns `foreignFrom` of `ArchiveStatus`, by the last answer. Null: none is known. */
  look(
    timeline: TimelineId,
    archiver: Pick<ArchiverReport, "failedWal" | "waiting">,
    restoreCommand: string | null,
  ): string | null {
    if (restoreCommand === null) return null;
    const asked = this.#asked;
    const wal = this.#isAsking ? null : fileToAsk(timeline, archiver, asked, this.#options.clock.nowMs());
    if (wal !== null) void this.#ask(wal, timeline, restoreCommand);
    if (asked?.answer !== "other") return null;
    // Once the archive has taken the primary's own file of that name, nobody must be told to remove it.
    const isStillSo = timelineOfWal(asked.wal) > timeline || asked.wal === archiver.failedWal;
    return isStillSo ? asked.wal : null;
  }

  async #ask(wal: string, timeline: TimelineId, restoreCommand: string): Promise<void> {
    const { ask, countAsArchived, clock, log } = this.#options;
    this.#isAsking = true;
    try {
      const answer = await ask(wal, restoreCommand);
      // Two servers that were promoted at the same position write the same history, and many commands refuse it all the same.
      if (answer === "same" && timelineOfWal(wal) === timeline) await countAsArchived(wal);
      const isNews = this.#asked?.wal !== wal || this.#asked.answer !== answer;
      if (answer === "other" && isNews) log.warn("archive.foreign", { wal });
      this.#asked = { wal, answer, atMs: clock.nowMs() };
    } catch (error) {
      log.info("archive.look-failed", { error: messageOf(error) });
      this.#asked = { wal, answer: "absent", atMs: clock.nowMs() };
    } finally {
      this.#isAsking = false;
    }
  }
}
