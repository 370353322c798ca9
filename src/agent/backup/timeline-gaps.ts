/**
 * A recovery to the `latest` timeline counts upward through the history files, and stops without an error
 * before the first number that the archive lacks. So the primary archives a placeholder history file for each
 * timeline number that its history has skipped (`postgres/backup/taken-timelines.ts`).
 */
import type { Clock } from "../../base/clock.ts";
import type { TimelineId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ArchiverReport, historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";

export interface TimelineGapsOptions {
  readonly isInArchive: (wal: string, restoreCommand: string) => Promise<boolean>;
  /**
   * Sets a file's archive status: `offered` creates the `.ready` file, and `archived` creates the `.done`
   * file.
   */
  readonly mark: (wal: string, as: "offered" | "archived") => Promise<unknown>;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Pick<Log, "info" | "warn">;
}

type ArchiverFailure = Pick<ArchiverReport, "failedWal" | "failedCount">;

const RETRY_MS = 2_000;
/**
 * The wait after the archive has refused a placeholder timeline history file. It is long because each refusal
 * briefly blocks PostgreSQL's archiver.
 */
const RETRY_AFTER_REFUSAL_MS = 60_000;

/**
 * Returns the names of the history files of the timeline numbers that this history has skipped.
 * @param fromWal the first file of the archive. Earlier numbers are left out, because no recovery passes
 * through them.
 */
export function skippedHistories(
  { timeline, ancestors }: TimelineLineage,
  fromWal: string | null,
): readonly string[] {
  const first = Math.max(ancestors[0]?.timeline ?? timeline, fromWal === null ? 0 : timelineOfWal(fromWal));
  const used = new Set<number>(ancestors.map((each) => each.timeline));
  return Array.from({ length: Math.max(0, timeline - first - 1) }, (_, index) => first + 1 + index)
    .filter((number) => !used.has(number))
    .map((number) => historyFileName(number as TimelineId));
}

export class TimelineGaps {
  readonly #options: TimelineGapsOptions;
  /**
   * The history files that were found in the archive. `.done` files are no evidence of that, because a
   * standby creates one for every file that it receives.
   */
  readonly #foundInArchive = new Set<string>();
  /**
   * The archiver's `failedCount` at the last refusal that was handled. The archiver keeps reporting its last
   * failure until it has archived another file.
   */
  #handledFailedCount: number | null = null;
  #nextAttemptAtMs = 0;
  #isLookupRunning = false;

  constructor(options: TimelineGapsOptions) {
    this.#options = options;
  }

  /**
   * Marks a placeholder that the archive refuses as archived, because PostgreSQL's archiver would otherwise
   * not get past it.
   */
  async skipRefusedPlaceholder(
    skippedFiles: readonly string[],
    { failedWal, failedCount }: ArchiverFailure,
  ): Promise<void> {
    const { mark: setArchiveStatus, clock, log } = this.#options;
    if (failedWal === null || !skippedFiles.includes(failedWal) || failedCount === this.#handledFailedCount)
      return;
    await setArchiveStatus(failedWal, "archived");
    this.#handledFailedCount = failedCount;
    this.#nextAttemptAtMs = clock.nowMs() + RETRY_AFTER_REFUSAL_MS;
    log.warn("archive.gap-refused", { wal: failedWal });
  }

  /**
   * Has PostgreSQL archive the placeholders that the archive lacks. The promise never rejects, and stays
   * pending for as long as the archive hangs.
   */
  async close(timeline: TimelineId, skippedFiles: readonly string[], restoreCommand: string): Promise<void> {
    const { isInArchive, mark: setArchiveStatus, clock, log } = this.#options;
    const unconfirmedFiles = skippedFiles.filter((wal) => !this.#foundInArchive.has(wal));
    if (unconfirmedFiles.length === 0 || this.#isLookupRunning || clock.nowMs() < this.#nextAttemptAtMs)
      return;
    // The current timeline's history file must be in the archive first. An unreachable archive seems to lack
    // every file, and a recovery fails if the last history file that it finds is a placeholder.
    const isCurrentHistoryArchived = () => isInArchive(historyFileName(timeline), restoreCommand);
    this.#isLookupRunning = true;
    try {
      for (const wal of unconfirmedFiles) {
        if (!(await isCurrentHistoryArchived())) return;
        if (await isInArchive(wal, restoreCommand)) this.#foundInArchive.add(wal);
        else if (await isCurrentHistoryArchived()) {
          log.info("archive.gap-offered", { wal });
          await setArchiveStatus(wal, "offered");
        }
      }
    } catch (error) {
      log.info("archive.look-failed", { error: messageOf(error) });
    } finally {
      this.#isLookupRunning = false;
      this.#nextAttemptAtMs = Math.max(this.#nextAttemptAtMs, clock.nowMs() + RETRY_MS);
    }
  }
}
