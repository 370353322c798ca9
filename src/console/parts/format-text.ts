/** Formats durations, counts, lists and sentences for the console. */
import { toLocalTime } from "../../api/http/instant.ts";

/** The category of a state, which selects its colour and icon. */
export type Tone = "good" | "warn" | "bad" | "busy" | "unknown" | "plain";

const UNITS = [
  ["day", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1_000],
] as const;

/**
 * Formats a duration in its largest unit, and adds the next smaller unit while the number is below 10: `42
 * s`, `3 min 5 s`, `17 h`.
 */
export function formatTimeSpan(durationMs: number): string {
  const at = UNITS.findIndex(([, unitMs]) => durationMs >= unitMs);
  const [unit, unitMs] = UNITS[at] ?? ["s", 1_000];
  const unitCount = Math.max(0, Math.floor(durationMs / unitMs));
  const first = unit === "day" ? formatCount(unitCount, unit) : `${unitCount} ${unit}`;
  const next = at < 0 || unitCount >= 10 ? undefined : UNITS[at + 1];
  const rest = next === undefined ? 0 : Math.floor((durationMs % unitMs) / next[1]);
  return rest === 0 ? first : `${first} ${rest} ${next?.[0]}`;
}

/** Formats a count with its noun: `1 standby`, `2 standbys`. */
export function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats a list of names: `m1, m2 and m3`. */
export function formatList(
  names: readonly string[],
  type: "conjunction" | "disjunction" = "conjunction",
): string {
  return new Intl.ListFormat("en-GB", { type }).format(names);
}

/**
 * Turns a clause from the API into a sentence, with a capital letter and a full stop. A leading member name
 * from `names` keeps its case.
 */
export function clauseToSentence(clause: string, names: readonly string[] = []): string {
  const startsWithName = names.includes(clause.split(/[ :,]/, 1)[0] ?? "");
  const capitalized = startsWithName ? clause : `${clause.charAt(0).toUpperCase()}${clause.slice(1)}`;
  return /[.!?]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}

/**
 * Matches a command in a text from the API, which puts commands in single quotes. An argument in double
 * quotes may itself contain single quotes.
 */
const QUOTED_COMMAND = /'((?:guacamole|systemctl|journalctl|pg_ctl) (?:[^'"]|"(?:[^"\\]|\\.)*")*)'/;

/** Splits a text into prose and commands, which alternate. The first element is prose. */
export function splitProseAndCommands(advice: string): readonly string[] {
  return advice.split(QUOTED_COMMAND);
}

/** Converts the times in a sentence from the API, which are in UTC, to the browser's zone, like all other times. */
export function withLocalTimes(text: string): string {
  return text.replaceAll(/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (at) =>
    Number.isNaN(Date.parse(at)) ? at : toLocalTime(Date.parse(at)),
  );
}
