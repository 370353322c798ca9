/** Pure functions that parse the values of parameters as PostgreSQL does, by their type, unit and range. */
import { err, ok, type Result } from "../../base/result.ts";
import type { ServerSetting } from "./server-settings.ts";

type ValueDefinition = Pick<ServerSetting, "type" | "unit" | "min" | "max" | "choices">;

const MEMORY_UNITS = { B: 1, kB: 2 ** 10, MB: 2 ** 20, GB: 2 ** 30, TB: 2 ** 40 } as const;
const TIME_UNITS = { us: 1, ms: 1e3, s: 1e6, min: 60e6, h: 3_600e6, d: 86_400e6 } as const;
/** The longest value of a parameter, which has to fit on one line of a configuration file. */
const VALUE_LENGTH_MAX = 4_000;

/**
 * Converts a value to the form of `pg_settings.setting`, so that different spellings of one value become
 * equal. An error is the rest of a sentence that starts with the parameter's name, and never repeats the
 * value.
 */
export function normalizeValue(text: string, definition: ValueDefinition): Result<string, string> {
  const flaw = whyValueTextInvalid(text);
  if (flaw !== null) return err(flaw);
  switch (definition.type) {
    case "bool":
      return parseBool(text);
    case "enum":
      return parseEnum(text, definition.choices ?? []);
    case "integer":
    case "real":
      return parseNumber(text, definition);
    case "string":
      return ok(text);
    default:
      // A newer PostgreSQL may have further types. Their values pass, because the server is asked before any
      // change is accepted.
      return ok(text);
  }
}

/** Converts a value from a request to the text that PostgreSQL's files and catalogs use. */
export function textOfValue(value: string | number | boolean): string {
  return typeof value === "boolean" ? (value ? "on" : "off") : String(value);
}

/** Returns why no parameter can have this text as its value, or null if the text is acceptable. */
export function whyValueTextInvalid(text: string): string | null {
  if (text.length > VALUE_LENGTH_MAX) return `must have at most ${VALUE_LENGTH_MAX} characters`;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what would break the line.
  return /[\u0000-\u001f\u007f]/.test(text) ? "must be one line without control characters" : null;
}

const TRUE_WORDS = ["true", "yes", "on", "1"];
const FALSE_WORDS = ["false", "no", "off", "0"];

function parseBool(text: string): Result<string, string> {
  const word = text.trim().toLowerCase();
  if (word !== "" && word !== "o") {
    if (TRUE_WORDS.some((each) => each.startsWith(word))) return ok("on");
    if (FALSE_WORDS.some((each) => each.startsWith(word))) return ok("off");
  }
  return err("must be on or off");
}

function parseEnum(text: string, choices: readonly string[]): Result<string, string> {
  const word = text.trim().toLowerCase();
  const isChoice = (each: string) => choices.some((choice) => choice.toLowerCase() === each);
  const canonicalWord = isChoice(word) ? word : resolveEnumAlias(word, isChoice("on") && isChoice("off"));
  const found = [...choices, ...(isChoice("notice") ? ["info"] : [])].find(
    (choice) => choice.toLowerCase() === canonicalWord,
  );
  return found === undefined ? err(`must be one of ${choices.join(", ")}`) : ok(found);
}

/**
 * Translates a word that PostgreSQL accepts although `pg_settings` does not list it. An enum with `on` and
 * `off` also accepts the other words for a boolean, and a few values have an old name. These are the entries
 * marked as hidden in PostgreSQL's `guc_tables.c`.
 */
function resolveEnumAlias(word: string, hasOnAndOff: boolean): string {
  if (hasOnAndOff && TRUE_WORDS.includes(word)) return "on";
  if (hasOnAndOff && FALSE_WORDS.includes(word)) return "off";
  return OLD_ENUM_NAMES.get(word) ?? word;
}

const OLD_ENUM_NAMES: ReadonlyMap<string, string> = new Map([
  ["archive", "replica"],
  ["hot_standby", "replica"],
  ["debug", "debug2"],
]);

const NUMBER = /^\s*([+-]?(?:0[xX][0-9a-fA-F]+|(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?))\s*([A-Za-z]*)\s*$/;

function parseNumber(text: string, definition: ValueDefinition): Result<string, string> {
  const [, digits = "", unit = ""] = NUMBER.exec(text) ?? [];
  if (digits === "") return err(`must be a number${describeAllowedUnits(definition.unit)}`);
  const scaled = convertUnit(parseCNumber(digits, definition.type), unit, definition.unit);
  if (scaled === null) return err(describeWrongUnit(definition.unit));
  const value = definition.type === "integer" ? roundEven(scaled) : scaled;
  const min = definition.min === null ? Number.NEGATIVE_INFINITY : Number(definition.min);
  const max = definition.max === null ? Number.POSITIVE_INFINITY : Number(definition.max);
  if (!(value >= min && value <= max)) return err(`must be ${describeAllowedValues(definition)}`);
  return ok(formatNumber(value));
}

/**
 * Parses a number as PostgreSQL does. A leading zero makes an `integer` octal (C's `strtol` with base 0), but
 * not a `real` (`strtod`).
 */
export function parseCNumber(digits: string, type: ValueDefinition["type"]): number {
  const [, sign = "", body = ""] = /^([+-]?)(.*)$/.exec(digits) ?? [];
  const isOctal = type === "integer" && /^0[0-7]+$/.test(body);
  const value = isOctal ? Number.parseInt(body, 8) : Number(body);
  return sign === "-" ? -value : value;
}

/**
 * Converts a value from `unit` to the parameter's own unit `base`. Returns null if the two units do not
 * measure the same thing.
 */
function convertUnit(value: number, unit: string, base: string | null): number | null {
  if (unit === "") return value;
  const [, count = "", baseUnit = ""] = /^(\d*)([A-Za-z]+)$/.exec(base ?? "") ?? [];
  for (const units of [MEMORY_UNITS, TIME_UNITS] as const) {
    const table: Readonly<Record<string, number>> = units;
    const from = Object.hasOwn(table, unit) ? table[unit] : undefined;
    const to = Object.hasOwn(table, baseUnit) ? table[baseUnit] : undefined;
    if (from !== undefined && to !== undefined) return (value * from) / ((Number(count) || 1) * to);
  }
  return null;
}

/** Rounds to the nearest integer, and a half to the even one, like C's `rint`. */
function roundEven(value: number): number {
  const below = Math.floor(value);
  const rest = value - below;
  if (rest !== 0.5) return Math.round(value);
  return below % 2 === 0 ? below : below + 1;
}

function formatNumber(value: number): string {
  return value === 0 ? "0" : String(value);
}

function unitsOf(base: string | null): readonly string[] {
  const baseUnit = /[A-Za-z]+$/.exec(base ?? "")?.[0] ?? "";
  if (Object.hasOwn(MEMORY_UNITS, baseUnit)) return Object.keys(MEMORY_UNITS);
  return Object.hasOwn(TIME_UNITS, baseUnit) ? Object.keys(TIME_UNITS) : [];
}

function describeAllowedUnits(base: string | null): string {
  const units = unitsOf(base);
  return units.length === 0 ? "" : `, in ${base} or with one of the units ${units.join(", ")}`;
}

function describeWrongUnit(base: string | null): string {
  return unitsOf(base).length === 0
    ? "must be a number without a unit"
    : `must have one of the units ${unitsOf(base).join(", ")} (or none, for ${base})`;
}

/** Describes the allowed values of a parameter, for a message to the user. */
export function describeAllowedValues({ type, unit, min, max, choices }: ValueDefinition): string {
  if (type === "bool") return "on or off";
  if (type === "enum") return `one of ${(choices ?? []).join(", ")}`;
  if (type === "string" || min === null || max === null) return "text";
  const unitSuffix = unit === null ? "" : ` (in ${unit})`;
  return `from ${min} to ${max}${unitSuffix}`;
}

const SHOWN_MEMORY_UNITS = ["TB", "GB", "MB", "kB"] as const;
const SHOWN_TIME_UNITS = ["d", "h", "min", "s", "ms"] as const;

/** Formats a server's value as `SHOW` prints it, in the largest unit that gives a whole number. */
export function showValue({ setting, unit, type }: Pick<ServerSetting, "setting" | "unit" | "type">): string {
  const value = Number(setting);
  if (unit === null || type !== "integer" || !(value > 0)) return setting;
  for (const shownUnit of [...SHOWN_MEMORY_UNITS, ...SHOWN_TIME_UNITS]) {
    const baseUnitsPerShown = convertUnit(1, shownUnit, unit);
    if (baseUnitsPerShown !== null && baseUnitsPerShown > 0 && Number.isInteger(value / baseUnitsPerShown))
      return `${value / baseUnitsPerShown}${shownUnit}`;
  }
  return `${setting}${/^\d/.test(unit) ? ` x ${unit}` : unit}`;
}
