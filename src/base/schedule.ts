/** Recurring times: a line as in crontab, or `every 6h`. */
import { parseDuration } from "./duration.ts";
import { messageOf } from "./message-of.ts";

export interface Schedule {
  readonly text: string;
  /** A name of the IANA database. An interval counts from 1970 in UTC, whatever the zone. */
  readonly timeZone: string;
}

export const DEFAULT_TIME_ZONE = "UTC";

// biome-ignore lint/style/noRestrictedGlobals: given a moment and a zone, it is arithmetic.
const parseCron = Bun.cron.parse;

const EVERY = /^every (.+)$/;
const INTERVAL_MS_MIN = 1_000;
/** The most that a change to summer time skips anywhere. */
const SKIPPED_MS_MAX = 2 * 3_600_000;
const EXAMPLES =
  "'0 2 * * *' is each day at 02:00, '0 2 * * sun' each Sunday, and 'every 6h' four times a day";

/** @returns a clause that says why. Null: it is a schedule. */
export function whyNoSchedule(text: string): string | null {
  const interval = EVERY.exec(text)?.[1];
  if (interval !== undefined) {
    const parsed = parseDuration(interval);
    if (!parsed.ok) return parsed.error;
    return parsed.value < INTERVAL_MS_MIN ? "the shortest interval is 1s" : null;
  }
  try {
    return parseCron(text, 0, { tz: DEFAULT_TIME_ZONE }) === null
      ? `'${text}' is a day that no year has`
      : null;
  } catch (error) {
    return `'${text}' is no schedule (${messageOf(error).replace(/^Invalid cron expression: |\. Bun\.cron.*/g, "")}). ${EXAMPLES}`;
  }
}

/** @returns a clause that says why. Null: it is a time zone. */
export function whyNoTimeZone(timeZone: string): string | null {
  try {
    parseCron("@daily", 0, { tz: timeZone });
    return null;
  } catch {
    return `'${timeZone}' is no time zone: name one like UTC or Europe/Berlin`;
  }
}

/** The first time after this moment. An hour that the clocks skip comes an hour later, and one that they repeat comes once. */
export function nextDue({ text, timeZone }: Schedule, afterMs: number): number {
  const interval = parseDuration(EVERY.exec(text)?.[1] ?? "");
  if (interval.ok) return (Math.floor(afterMs / interval.value) + 1) * interval.value;
  // The parser finds a skipped time only from before the clocks changed, although it is due after that.
  let dueMs = afterMs - SKIPPED_MS_MAX;
  while (dueMs <= afterMs)
    dueMs = parseCron(text, dueMs, { tz: timeZone })?.getTime() ?? Number.POSITIVE_INFINITY;
  return dueMs;
}

/** The last time after `afterMs` and up to `untilMs`. Null: there is none. */
export function lastDue(schedule: Schedule, afterMs: number, untilMs: number): number | null {
  if (nextDue(schedule, afterMs) > untilMs) return null;
  // Bisection: a schedule of each minute that was off for a year has too many times to walk through.
  let [low, high] = [afterMs, untilMs];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (nextDue(schedule, middle) <= untilMs) low = middle;
    else high = middle;
  }
  return nextDue(schedule, low);
}
