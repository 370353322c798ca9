/** Parses and formats durations as people write them: `90s`, `5 min`, `1h30m`, `1.5h`, `2 days`. */
import { err, ok, type Result } from "./result.ts";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
type Unit = keyof typeof UNIT_MS;

const UNIT_BY_SPELLING: Readonly<Record<string, Unit>> = {
  ...{ ms: "ms", msec: "ms", msecs: "ms", millisecond: "ms", milliseconds: "ms" },
  ...{ s: "s", sec: "s", secs: "s", second: "s", seconds: "s" },
  ...{ m: "m", min: "m", mins: "m", minute: "m", minutes: "m" },
  ...{ h: "h", hr: "h", hrs: "h", hour: "h", hours: "h" },
  ...{ d: "d", day: "d", days: "d" },
  ...{ w: "w", week: "w", weeks: "w" },
};

const DURATION_EXAMPLES = "a duration looks like 30s, 5m, 1h30m, 12h or 90d";

/**
 * Parses a duration into milliseconds. An ambiguous text, such as `5` or `5M`, is refused with an error that
 * names both meanings.
 *
 * @returns the milliseconds, or an error that is a sentence without its full stop.
 */
export function parseDuration(text: string): Result<number, string> {
  const trimmed = text.trim();
  if (/^\d+(\.\d+)?$/.test(trimmed))
    return err(`'${trimmed}' has no unit: ${trimmed}s is in seconds, ${trimmed}m in minutes`);
  const parts = [...trimmed.matchAll(/(\d+(?:\.\d+)?)\s*([A-Za-z]+)\s*/g)];
  const isFullyMatched = parts.length > 0 && parts.map(([part]) => part).join("") === trimmed;
  if (!isFullyMatched) return err(DURATION_EXAMPLES);
  let [sumMs, lastUnitMs]: [number, number] = [0, Number.POSITIVE_INFINITY];
  for (const [, count = "", word = ""] of parts) {
    if (word === "M") return err(`'${count}M' may be minutes or months: ${count}m is in minutes`);
    const unit = Object.hasOwn(UNIT_BY_SPELLING, word.toLowerCase())
      ? UNIT_BY_SPELLING[word.toLowerCase()]
      : undefined;
    if (unit === undefined) return err(`'${word}' is no unit of time: ${DURATION_EXAMPLES}`);
    // Each unit may appear once, and larger units come first. Anything else is probably a typing error.
    if (UNIT_MS[unit] >= lastUnitMs) return err(DURATION_EXAMPLES);
    lastUnitMs = UNIT_MS[unit];
    sumMs += Number(count) * lastUnitMs;
  }
  const durationMs = Math.round(sumMs);
  return Number.isSafeInteger(durationMs)
    ? ok(durationMs)
    : err(`'${trimmed}' is longer than anything lasts`);
}

/** Formats a duration in the form that `parseDuration` reads, such as `1h30m`. */
export function formatDuration(durationMs: number): string {
  let remainingMs = Math.round(durationMs);
  const parts = (["d", "h", "m", "s", "ms"] as const).map((unit) => {
    const count = Math.floor(remainingMs / UNIT_MS[unit]);
    remainingMs -= count * UNIT_MS[unit];
    return count === 0 ? "" : `${count}${unit}`;
  });
  return parts.join("") || "0s";
}

/** Formats a duration for use in a sentence, such as `300 ms` or `6.5 s`. */
export function renderDuration(durationMs: number): string {
  const roundedMs = Math.round(durationMs);
  return roundedMs < 1_000 ? `${roundedMs} ms` : `${Math.round(roundedMs / 100) / 10} s`;
}
