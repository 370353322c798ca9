/** Components that show times in the browser's time zone. Each has the exact timestamp as its tooltip. */
import { toLocalTime } from "../../api/http/instant.ts";
import { wallMs } from "../client/clock.ts";
import { formatTimeSpan } from "./format-text.ts";

const DAY_FORMAT = new Intl.DateTimeFormat("en-GB", { dateStyle: "full" });

interface TimeProps {
  readonly at: string;
}

/**
 * Shows a time like `2026-12-27 03:12:04 +01:00`, which can be pasted into `guacamole restore begin --to`.
 */
export function AbsoluteTime({ at }: TimeProps) {
  return (
    <time dateTime={at} title={at}>
      {toLocalTime(Date.parse(at))}
    </time>
  );
}

/** Shows the duration between now and a past or future time, and updates it each second. */
export function RelativeTime({ at }: TimeProps) {
  return (
    <time dateTime={at} title={at}>
      {formatTimeSpan(Math.abs(wallMs.value - Date.parse(at)))}
    </time>
  );
}

/** Formats the day of a timestamp, such as `Sunday 27 December 2026`. */
export function dayOf(at: string): string {
  return DAY_FORMAT.format(new Date(at));
}
