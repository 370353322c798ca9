/**
 * A recovery to the `latest` timeline counts up through the history files, and ends without an error before the first number that the
 * archive lacks. So the primary archives a file for each number that its history has skipped (`postgres/backup/taken-timelines.ts`).
 */
import type { Clock } from "../../base/clock.ts";
import type { TimelineId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ArchiverReport, historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Lineage } from "../../cluster/state.ts";

export interface TimelineGapsOptions {
  readonly isInArchive: (wal: string, restoreCommand: string) => Promise<boolean>;
  readonly mark: (wal: string, as: "offered" | "archived") => Promise<unknown>;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Pick<Log, "info" | "warn">;
}

type Archiver = Pick<ArchiverReport, "failedWal" | "failedCount">;

const AGAIN_MS = 2_000;
/** Each refusal holds up the archiver for a moment. */
const AFTER_REFUSAL_MS = 60_000;

/** The history files of the skipped numbers. @param fromWal where the archive begins: no recovery passes a number before it. */
export function skippedHistories(
  { timeline, ancestors }: Lineage,
  fromWal: string | null,
): readonly string[] {
  const first = Math.max(ancestors[0]?.timeline ?? timeline, fromWal === null ? 0 : timelineOfWal(fromWal));
  return Array.from({ length: Math.max(0, timeline - first - 1) }, (_, index) => first + 1 + index)
    .filter((number) => !ancestors.some((each) => each.timeline === number))
    .map((number) => historyFileName(number as TimelineId));
}

export class TimelineGaps {
  readonly #options: TimelineGapsOptions;
  /** Marks do not tell: a standby marks all that it receives as archived. */
  readonly #closed = new Set<string>();
  /** The archiver names its last failure until it takes another file. */
  #handledFailure: number | null = null;
  #nextAtMs = 0;
  #isAsking = false;

  constructor(options: TimelineGapsOptions) {
    this.#options = options;
  }

  /** Takes back a file that the archive refuses, since the archiver would go no further. */
  async withdrawRefused(skipped: readonly string[], { failedWal, failedCount }: Archiver): Promise<void> {
    const { mark, clock, log } = this.#options;
    if (failedWal === null || !skipped.includes(failedWal) || failedCount === this.#handledFailure) return;
    await mark(failedWal, "archived");
    this.#handledFailure = failedCount;
    this.#nextAtMs = clock.nowMs() + AFTER_REFUSAL_MS;
    log.warn("archive.gap-refused", { wal: failedWal });
  }

  /** Offers what the archive lacks. It never rejects, and takes as long as the archive hangs. */
  async close(timeline: TimelineId, skipped: readonly string[], restoreCommand: string): Promise<void> {
    const { isInArchive, mark, clock, log } = this.#options;
    const open = skipped.filter((wal) => !this.#closed.has(wal));
    if (open.length === 0 || this.#isAsking || clock.nowMs() < this.#nextAtMs) return;
    // An archive that is out of reach seems to lack everything. And a recovery fails if the last number that it finds is only held.
    const hasOwn = () => isInArchive(historyFileName(timeline), restoreCommand);
    this.#isAsking = true;
    try {
      for (const wal of open) {
        if (!(await hasOwn())) return;
        if (await isInArchive(wal, restoreCommand)) this.#closed.add(wal);
        else if (await hasOwn()) {
          log.info("archive.gap-offered", { wal });
          await mark(wal, "offered");
        }
      }
    } catch (error) {
      log.info("archive.look-failed", { error: messageOf(error) });
    } finally {
      this.#isAsking = false;
      this.#nextAtMs = Math.max(this.#nextAtMs, clock.nowMs() + AGAIN_MS);
    }
  }
}
