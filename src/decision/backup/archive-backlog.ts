/** Decides whether an archiver that works has fallen behind. */
import type { ArchiverReport } from "../../cluster/backup/archive.ts";

/** How long a file may wait, and how soon an older backlog must be gone at the rate at which it shrinks. */
const WAIT_SECONDS_MAX = 300;
const SAMPLE_SECONDS = 60;
/** A longer sample includes a stop or a failure of the archiver, and so says nothing about its rate. */
const SAMPLE_SECONDS_MAX = 180;

/** An old backlog, as it was when the archiver finished a file at `takenAt` (epoch seconds). */
export interface Backlog {
  readonly takenAt: number;
  readonly waiting: number;
  readonly isBehind: boolean;
}

/**
 * Returns null unless a file has waited for too long. Old files alone are no verdict, because a promotion, a
 * restart or an outage leaves some that are soon archived. The verdict stays until no file is that old.
 */
export function judgeBacklog(
  previous: Backlog | null,
  report: Pick<ArchiverReport, "lastTakenAt" | "waiting" | "oldestWaitSeconds">,
): Backlog | null {
  const { lastTakenAt: takenAt, waiting, oldestWaitSeconds } = report;
  if (takenAt === null || oldestWaitSeconds < WAIT_SECONDS_MAX) return null;
  if (previous === null) return { takenAt, waiting, isBehind: false };
  const seconds = takenAt - previous.takenAt;
  if (previous.isBehind || seconds < SAMPLE_SECONDS) return previous;
  const isGoneSoon = ((previous.waiting - waiting) / seconds) * WAIT_SECONDS_MAX >= waiting;
  return { takenAt, waiting, isBehind: seconds <= SAMPLE_SECONDS_MAX && !isGoneSoon };
}
