/**
 * Validates recurring schedules and computes when they are due. A schedule is a cron expression, or an
 * interval such as `every 6h`.
 */
import { parseDuration } from "./duration.ts";
import { messageOf } from "./message-of.ts";

export interface Schedule {
  readonly text: string;
  /**
   * The IANA name of the time zone in which a cron expression is read. An interval is counted from 1970 in
   * UTC, whatever the time zone.
   */
  readonly timeZone: string;
}

export const DEFAULT_TIME_ZONE = "UTC";

// biome-ignore lint/style/noRestrictedGlobals: given a moment and a zone, it is arithmetic.
const parseCron = Bun.cron.parse;

const INTERVAL_PATTERN = /^every (.+)$/;
const INTERVAL_MS_MIN = 1_000;
/** The longest time that clocks skip at a change to daylight saving time, in any time zone. */
const DAYLIGHT_SAVING_SKIP_MS_MAX = 2 * 3_600_000;
const SCHEDULE_EXAMPLES =
  "'0 2 * * *' is each day at 02:00, '0 2 * * sun' each Sunday, and 'every 6h' four times a day";

/** Returns a clause that explains why the text is not a valid schedule, or null if it is valid. */
export function whyScheduleIsInvalid(text: string): string | null {
  const interval = INTERVAL_PATTERN.exec(text)?.[1];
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
    return `'${text}' is no schedule (${messageOf(error).replace(/^Invalid cron expression: |\. Bun\.cron.*/g, "")}). ${SCHEDULE_EXAMPLES}`;
  }
}

/** Returns a clause that explains why the text is not a valid time zone, or null if it is valid. */
export function whyTimeZoneIsInvalid(timeZone: string): string | null {
  try {
    parseCron("@daily", 0, { tz: timeZone });
    return null;
  } catch {
    return `'${timeZone}' is no time zone: name one like UTC or Europe/Berlin`;
  }
}

/**
 * Returns the first time after `afterMs` at which the schedule is due. A time in an hour that the clocks skip
 * is due an hour later, and a time in an hour that the clocks repeat is due only once.
 */
export function nextDue({ text, timeZone }: Schedule, afterMs: number): number {
  const interval = parseDuration(INTERVAL_PATTERN.exec(text)?.[1] ?? "");
  if (interval.ok) return (Math.floor(afterMs / interval.value) + 1) * interval.value;
  // The search starts earlier than `afterMs`. A time that the clocks skip is due after the clock change, but
  // the cron parser finds it only when searching from before the change.
  let dueMs = afterMs - DAYLIGHT_SAVING_SKIP_MS_MAX;
  while (dueMs <= afterMs)
    dueMs = parseCron(text, dueMs, { tz: timeZone })?.getTime() ?? Number.POSITIVE_INFINITY;
  return dueMs;
}

/**
 * Returns the last time after `afterMs` and up to `untilMs` at which the schedule was due, or null if there
 * is no such time.
 */
export function lastDue(schedule: Schedule, afterMs: number, untilMs: number): number | null {
  if (nextDue(schedule, afterMs) > untilMs) return null;
  // The search bisects, because a schedule that is due each minute and has not run for a year has too many
  // due times to step through.
  let [low, high] = [afterMs, untilMs];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (nextDue(schedule, middle) <= untilMs) low = middle;
    else high = middle;
  }
  return nextDue(schedule, low);
}
