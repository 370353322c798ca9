/** Times, in the browser's zone. Each has its exact instant as its title. */
import { toLocalTime } from "../../api/http/instant.ts";
import { wallMs } from "../client/clock.ts";
import { renderSpan } from "./words.ts";

const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "full" });

interface At {
  readonly at: string;
}

/** `2026-12-27 03:12:04 +01:00`, which can be pasted into `--to`. */
export function Moment({ at }: At) {
  return (
    <time dateTime={at} title={at}>
      {toLocalTime(Date.parse(at))}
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
