/**
 * Parses and formats sizes as people write them, with PostgreSQL's units: `16MB`, `16 mb`, `1.5GB`. A plain
 * number is in bytes.
 */
import { err, ok, type Result } from "./result.ts";

/** The prefixes of the units. Each unit is 1024 times the previous one. */
const PREFIXES = ["", "k", "m", "g", "t"];

/**
 * Parses a size such as `16MB` into a number of bytes.
 *
 * @returns the number of bytes, or an error that is a sentence without its full stop.
 */
export function parseByteSize(text: string): Result<number, string> {
  const [, digits = "", prefix = ""] =
    /^(\d{1,15}(?:\.\d{1,15})?)\s*([kmgt]?)(?:i?b)?$/i.exec(text.trim()) ?? [];
  if (digits === "") return err("a size is wanted: 16MB, 1.5GB, 512kB, or a number of bytes");
  const bytes = Math.round(Number(digits) * 1024 ** PREFIXES.indexOf(prefix.toLowerCase()));
  return Number.isSafeInteger(bytes) ? ok(bytes) : err("a size is wanted, and no disk holds this one");
}

const UNITS = ["B", "kB", "MB", "GB", "TB", "PB"] as const;

/** Formats a number of bytes in PostgreSQL's units (powers of 1024), with at most three digits. */
export function renderBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 999.5 && unit < UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  const decimals = unit === 0 || value >= 99.5 ? 0 : 1;
  return `${value.toFixed(decimals)} ${UNITS[unit] ?? "B"}`;
}
