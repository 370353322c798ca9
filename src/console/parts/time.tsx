/** Times, in the browser's zone. Each has its exact instant as its title. */
import { wallMs } from "../client/clock.ts";
import { renderSpan } from "./words.ts";

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DATE = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "full" });

interface At {
  readonly at: string;
}

/** `03:12:04` */
export function Clock({ at }: At) {
  return (
    <time dateTime={at} title={at}>
      {CLOCK.format(new Date(at))}
    </time>
  );
}

/** The time, with its date unless that is today. */
export function Moment({ at }: At) {
  const date = DATE.format(new Date(at));
  return (
    <time dateTime={at} title={at}>
      {date === DATE.format(wallMs.value) ? "" : `${date}, `}
      {CLOCK.format(new Date(at))}
    </time>
  );
}

/** How long it has been since then, or will be until then. It counts by itself. */
export function Since({ at }: At) {
  return (
    <time dateTime={at} title={at}>
      {renderSpan(Math.abs(wallMs.value - Date.parse(at)))}
    </time>
  );
}

/** `Sunday 27 December 2026` */
export function dayOf(at: string): string {
  return DAY.format(new Date(at));
}

/** The name of the zone that all times are in. */
export const ZONE = CLOCK.resolvedOptions().timeZone;
