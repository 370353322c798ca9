/** Parses and formats durations as people write them: `90s`, `5 min`, `1h30m`, `1.5h`, `2 days`. */
import { err, ok, type Result } from "./result.ts";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
type Unit = keyof typeof UNIT_MS;

const WORDS: Readonly<Record<string, Unit>> = {
  ...{ ms: "ms", msec: "ms", msecs: "ms", millisecond: "ms", milliseconds: "ms" },
  ...{ s: "s", sec: "s", secs: "s", second: "s", seconds: "s" },
  ...{ m: "m", min: "m", mins: "m", minute: "m", minutes: "m" },
  ...{ h: "h", hr: "h", hrs: "h", hour: "h", hours: "h" },
  ...{ d: "d", day: "d", days: "d" },
  ...{ w: "w", week: "w", weeks: "w" },
};

const EXAMPLES = "a duration looks like 30s, 5m, 1h30m, 12h or 90d";

/**
 * Parses a duration into milliseconds. An ambiguous text, such as `5` or `5M`, is refused with an error that
 * names both meanings.
 *
 * @returns the milliseconds, or an error that is a sentence without its full stop.
 */
export function parseDuration(text: string): Result<number, string> {
  const plain = text.trim();
  if (/^\d+(\.\d+)?$/.test(plain))
    return err(`'${plain}' has no unit: ${plain}s is in seconds, ${plain}m in minutes`);
  const parts = [...plain.matchAll(/(\d+(?:\.\d+)?)\s*([A-Za-z]+)\s*/g)];
  const isWhole = parts.length > 0 && parts.map(([part]) => part).join("") === plain;
  if (!isWhole) return err(EXAMPLES);
  let [sumMs, lastMs]: [number, number] = [0, Number.POSITIVE_INFINITY];
  for (const [, count = "", word = ""] of parts) {
    if (word === "M") return err(`'${count}M' may be minutes or months: ${count}m is in minutes`);
    const unit = Object.hasOwn(WORDS, word.toLowerCase()) ? WORDS[word.toLowerCase()] : undefined;
    if (unit === undefined) return err(`'${word}' is no unit of time: ${EXAMPLES}`);
    // Each unit may appear once, and larger units come first. Anything else is probably a typing error.
    if (UNIT_MS[unit] >= lastMs) return err(EXAMPLES);
    lastMs = UNIT_MS[unit];
    sumMs += Number(count) * lastMs;
  }
  const durationMs = Math.round(sumMs);
  return Number.isSafeInteger(durationMs) ? ok(durationMs) : err(`'${plain}' is longer than anything lasts`);
}

/** Formats a duration in the form that `parseDuration` reads, such as `1h30m`. */
export function formatDuration(durationMs: number): string {
  let leftMs = Math.round(durationMs);
  const parts = (["d", "h", "m", "s", "ms"] as const).map((unit) => {
    const count = Math.floor(leftMs / UNIT_MS[unit]);
    leftMs -= count * UNIT_MS[unit];
    return count === 0 ? "" : `${count}${unit}`;
  });
  return parts.join("") || "0s";
}

/** Formats a duration for use in a sentence, such as `300 ms` or `6.5 s`. */
export function renderDuration(durationMs: number): string {
  const wholeMs = Math.round(durationMs);
  return wholeMs < 1_000 ? `${wholeMs} ms` : `${Math.round(wholeMs / 100) / 10} s`;
}
