/** Parsers for the values of options. Each error is shown with the option's name. */
import { InvalidArgumentError } from "@commander-js/extra-typings";
import { parseByteSize } from "../../base/byte-size.ts";
import { parseDuration } from "../../base/duration.ts";
import type { Result } from "../../base/result.ts";
import { CliError, EXIT } from "./exit-code.ts";

/**
 * Parses a duration that must be a whole number of seconds, and returns the seconds.
 * @throws {InvalidArgumentError}
 */
export function parseSeconds(text: string): number {
  const durationMs = requireValid(parseDuration(text));
  if (durationMs % 1_000 !== 0) throw new InvalidArgumentError("Must be whole seconds.");
  return durationMs / 1_000;
}

/**
 * Like `parseSeconds`, but also accepts a number without a unit as seconds, for options whose help names that
 * unit.
 * @throws {InvalidArgumentError}
 */
export function parseSecondsWithOptionalUnit(text: string): number {
  return /^\d{1,7}$/.test(text) ? Number(text) : parseSeconds(text);
}

/** The smallest positive number without a unit that is accepted as milliseconds. */
const UNITLESS_MS_MIN = 500;

/**
 * Parses a duration into milliseconds. A number without a unit means milliseconds, but a small positive
 * number needs a unit, because it was probably meant as seconds.
 *
 * @throws {InvalidArgumentError}
 */
export function parseMilliseconds(text: string): number {
  const trimmed = text.trim();
  if (!/^\d{1,9}$/.test(trimmed)) return requireValid(parseDuration(trimmed));
  const count = Number(trimmed);
  if (count === 0 || count >= UNITLESS_MS_MIN) return count;
  throw new InvalidArgumentError(`The unit is missing: ${count}s is in seconds, ${count}ms in milliseconds.`);
}

/** @throws {InvalidArgumentError} */
export function bytes(text: string): number {
  return requireValid(parseByteSize(text));
}

/** @throws {InvalidArgumentError} */
export function wholeNumber(text: string): number {
  if (!/^-?\d{1,7}$/.test(text)) throw new InvalidArgumentError("Must be a whole number.");
  return Number(text);
}

/**
 * Parses a positive integer, such as a generation of the spec or a number of versions.
 * @throws {InvalidArgumentError}
 */
export function positiveInteger(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1) throw new InvalidArgumentError("Must be a number from 1.");
  return value;
}

/** Collects the values of an option that can be repeated. */
export function collectRepeatedOption(
  value: string,
  previous: readonly string[] | undefined,
): readonly string[] {
  return [...(previous ?? []), value];
}

/** Parses names that are separated by commas. */
export function parseCommaList(text: string): readonly string[] {
  return text.split(",").filter((name) => name !== "");
}

/**
 * Parses `name=value` texts into a record.
 *
 * @param defaultValue the value of a name that is given without one. If undefined, each name needs a value.
 * @throws {CliError}
 */
export function parseNameValuePairs(
  texts: readonly string[] = [],
  separator = "=",
  defaultValue?: string,
): Readonly<Record<string, string>> {
  const entries = texts.map((text) => {
    const separatorIndex = text.indexOf(separator);
    if (separatorIndex === -1 && defaultValue !== undefined) return [text, defaultValue] as const;
    if (separatorIndex < 1) throw new CliError(EXIT.usage, `'${text}' is not name${separator}value`);
    return [text.slice(0, separatorIndex).trim(), text.slice(separatorIndex + 1).trim()] as const;
  });
  return Object.fromEntries(entries);
}

/** Returns a record that maps each name to the same value. */
export function mapNamesTo<T>(names: readonly string[] = [], value: T): Readonly<Record<string, T>> {
  return Object.fromEntries(names.map((name) => [name, value]));
}

/**
 * Merges `--set` and `--reset` into one record, in which a parameter to reset has the value null. The names
 * are converted to lower case, as PostgreSQL ignores their case.
 * @throws {CliError}
 */
export function parseSetAndReset(
  set: readonly string[] | undefined,
  reset: readonly string[] | undefined,
): Readonly<Record<string, string | null>> {
  const entries = [...Object.entries(parseNameValuePairs(set)), ...Object.entries(mapNamesTo(reset, null))];
  return Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value]));
}

/** Returns the fields that the user has given, that is, without undefined values and empty records. */
export function givenFields<T extends object>(fields: T): { [K in keyof T]?: Exclude<T[K], undefined> } {
  const isGiven = (value: unknown) =>
    value !== undefined && !(value?.constructor === Object && Object.keys(value).length === 0);
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => isGiven(value))) as {
    [K in keyof T]?: Exclude<T[K], undefined>;
  };
}

/** Checks whether every field is undefined. */
export function areAllFieldsUndefined(fields: object): boolean {
  return Object.values(fields).every((value) => value === undefined);
}

/** @throws {CliError} `usage` if nothing would change. */
export function requireChange(change: object, hint: string): void {
  if (areAllFieldsUndefined(change)) throw new CliError(EXIT.usage, "name something to change", hint);
}

/** Converts an empty text to null, with which a request removes a value. */
export function emptyAsNull(text: string | undefined): string | null | undefined {
  return text === "" ? null : text;
}

function requireValid<T>(parsed: Result<T, string>): T {
  if (parsed.ok) return parsed.value;
  throw new InvalidArgumentError(`${parsed.error.charAt(0).toUpperCase()}${parsed.error.slice(1)}.`);
}
