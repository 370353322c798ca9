/**
 * Formats times with their time zone, and parses times as users type or paste them: RFC 3339, PostgreSQL's
 * output, and guacamole's output.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { ZONE_ABBREVIATIONS } from "./zone-abbreviations.ts";

const DATE_PATTERN = /^\d{4}-\d{2}-\d{2}$/;
const INSTANT_PATTERN =
  /^(\d{4}-\d{2}-\d{2})[Tt ](\d{2}:\d{2})(:\d{2})?(\.\d{1,9})?(?: ?(Z|UTC|GMT)| ?([+-](?:[01]\d|2[0-3])):?([0-5]\d)?)?$/i;
/** Matches a leading weekday, with which guacamole lists maintenance windows. */
const WEEKDAY = /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) /;
/** Matches a time that ends in the abbreviation of a zone, other than those that `INSTANT_PATTERN` takes. */
const ABBREVIATED = /^(\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d)?(?:\.\d{1,9})?) (?!UTC$|GMT$)([a-z]{3,5})$/i;
const FORMAT_HINT = "write it like 2027-01-31T03:00:00+01:00 or 2027-01-31T02:00:00Z";

/**
 * Parses a time with a time zone, which means the same on every host. Seconds are optional. The error
 * completes a sentence that starts with the field's name.
 *
 * @returns milliseconds since the Unix epoch.
 */
export function parseInstant(text: string): Result<number, string> {
  const spelledOut = withOffset(text);
  if (!spelledOut.ok) return spelledOut;
  const trimmed = spelledOut.value;
  const [, date, hoursAndMinutes, seconds = ":00", fraction = "", zulu, zoneHours, zoneMinutes = "00"] =
    INSTANT_PATTERN.exec(trimmed) ?? [];
  if (date === undefined || hoursAndMinutes === undefined) return err(whyNotInstant(trimmed));
  if (zulu === undefined && zoneHours === undefined)
    return err(`has no time zone, so hosts could read it differently: ${FORMAT_HINT}`);
  const zone = zoneHours === undefined ? "Z" : `${zoneHours}:${zoneMinutes}`;
  const wallMs = Date.parse(`${date}T${hoursAndMinutes}${seconds}${fraction.slice(0, 4)}${zone}`);
  return isValidDate(date) && !Number.isNaN(wallMs) ? ok(wallMs) : err(`is not a valid time: ${FORMAT_HINT}`);
}

/**
 * Replaces the abbreviation of a zone by its offset, if the time has only one reading. That needs an
 * abbreviation with one meaning, which is in season: people write `CET` in July too, and mean `CEST`.
 */
function withOffset(text: string): Result<string, string> {
  const trimmed = text.trim().replace(WEEKDAY, "");
  const [, time, abbreviation = ""] = ABBREVIATED.exec(trimmed) ?? [];
  if (time === undefined) return ok(trimmed);
  const meanings = ZONE_ABBREVIATIONS.filter(([name]) => name.toUpperCase() === abbreviation.toUpperCase());
  if (meanings.length === 0)
    return err(`has the unknown zone ${abbreviation}: write its offset from UTC, as in '${time}+HH:MM'`);
  const choices: string[] = [];
  for (const [, offset, zone] of meanings) {
    const at = parseInstant(`${time}${offset}`);
    if (!at.ok) return at;
    const offsetThen = toLocalTime(at.value, zone).slice(-offset.length);
    if (meanings.length === 1 && offsetThen === offset) return ok(`${time}${offset}`);
    const remark = offsetThen === offset ? "" : ` (but the clocks there are at ${offsetThen} on that day)`;
    choices.push(`'${time}${offset}' for that of ${zone}${remark}`);
  }
  return err(`has the ambiguous zone ${abbreviation}: write ${choices.join(", or ")}`);
}

/**
 * Appends the UTC offset to a time that has no time zone, and replaces an unambiguous abbreviation by its
 * offset. The digits are not changed, because PostgreSQL reads a recovery target to the microsecond.
 */
export function withZone(text: string): string {
  const spelledOut = withOffset(text);
  const trimmed = spelledOut.ok ? spelledOut.value : text;
  return /[T ]\d{2}:\d{2}[:.\d]*$/i.test(trimmed) ? `${trimmed}+00:00` : trimmed;
}

/** Like `parseInstant`, but also accepts a date, which means 00:00 UTC on that day. */
export function parseInstantOrDay(text: string): Result<number, string> {
  const trimmed = text.trim();
  return DATE_PATTERN.test(trimmed) && isValidDate(trimmed)
    ? ok(Date.parse(`${trimmed}T00:00:00Z`))
    : parseInstant(trimmed);
}

/** Checks whether a date exists. JavaScript would move a date such as 31 February into the next month. */
function isValidDate(date: string): boolean {
  const day = new Date(`${date}T00:00:00Z`);
  return !Number.isNaN(day.getTime()) && day.toISOString().startsWith(date);
}

const MONTHS = [
  ...["January", "February", "March", "April", "May", "June", "July"],
  ...["August", "September", "October", "November", "December"],
];

/**
 * Explains why the text is not a time. For an ambiguous date like 01/03/2027 the explanation names both
 * readings.
 */
function whyNotInstant(text: string): string {
  const [, first = "", second = "", year = ""] = /^(\d{1,2})[./-](\d{1,2})[./-](\d{4})/.exec(text) ?? [];
  const [dayFirst, monthFirst] = [
    { day: Number(first), month: MONTHS[Number(second) - 1] },
    { day: Number(second), month: MONTHS[Number(first) - 1] },
  ];
  const isAmbiguous = dayFirst.month !== undefined && monthFirst.month !== undefined && first !== second;
  if (isAmbiguous)
    return `could be ${dayFirst.day} ${dayFirst.month} or ${monthFirst.day} ${monthFirst.month} ${year}: ${FORMAT_HINT}`;
  if (!DATE_PATTERN.test(text)) return `is not a time: ${FORMAT_HINT}`;
  return isValidDate(text) ? `has no time of day: ${FORMAT_HINT}` : "is not a valid date";
}

export function toInstant(wallMs: number): string {
  return new Date(wallMs).toISOString();
}

/**
 * Formats a time as `2027-01-31T03:00:00Z`, without milliseconds, for use in sentences. Fields of documents
 * keep their milliseconds.
 */
export function toWholeSecondInstant(at: number | string): string {
  return new Date(at).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Formats a time as `2027-01-31 03:00:00 +01:00`, in the given time zone or else in the local one. */
export function toLocalTime(wallMs: number, timeZone?: string): string {
  // The Swedish locale is used because it writes dates as in ISO 8601.
  const time = new Date(wallMs).toLocaleString("sv", { timeZone, timeZoneName: "longOffset" });
  return time.replace("−", "-").replace(/GMT$/, "+00:00").replace("GMT", "");
}
