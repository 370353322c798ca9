/** Small things in words. */

/** How something is doing. */
export type Tone = "good" | "warn" | "bad" | "busy" | "unknown" | "plain";

const UNITS = [
  ["day", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1_000],
] as const;

/** In the largest unit, with the next one while that matters: `42 s`, `3 min 5 s`, `17 h`. */
export function renderSpan(durationMs: number): string {
  const at = UNITS.findIndex(([, unitMs]) => durationMs >= unitMs);
  const [unit, unitMs] = UNITS[at] ?? ["s", 1_000];
  const whole = Math.max(0, Math.floor(durationMs / unitMs));
  const first = unit === "day" ? counted(whole, unit) : `${whole} ${unit}`;
  const next = at < 0 || whole >= 10 ? undefined : UNITS[at + 1];
  const rest = next === undefined ? 0 : Math.floor((durationMs % unitMs) / next[1]);
  return rest === 0 ? first : `${first} ${rest} ${next?.[0]}`;
}

/** `1 standby`, `2 standbys` */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** `m1, m2 and m3` */
export function listed(
  names: readonly string[],
  type: "conjunction" | "disjunction" = "conjunction",
): string {
  return new Intl.ListFormat("en-GB", { type }).format(names);
}

/** A clause of the API as a sentence. A member's name keeps its case. */
export function sentence(clause: string, names: readonly string[] = []): string {
  const isName = names.includes(clause.split(/[ :,]/, 1)[0] ?? "");
  const begun = isName ? clause : `${clause.charAt(0).toUpperCase()}${clause.slice(1)}`;
  return /[.!?]$/.test(begun) ? begun : `${begun}.`;
}

/** The API puts a command into single quotes. An argument in double quotes may have more of them. */
const COMMAND = /'((?:guacamole|systemctl|journalctl|pg_ctl) (?:[^'"]|"(?:[^"\\]|\\.)*")*)'/;

/** The words and the commands of a piece of advice, by turns. It begins with words. */
export function splitAdvice(advice: string): readonly string[] {
  return advice.split(COMMAND);
}
