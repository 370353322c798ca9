/**
 * Compares a configured value with the value in `pg_settings`. PostgreSQL shows some values in another
 * spelling than the one that was configured.
 */
import { parseCNumber } from "./parameter-value.ts";
import type { ServerSetting } from "./server-settings.ts";

type ShownSetting = Pick<ServerSetting, "name" | "type" | "setting">;

/**
 * Checks whether a server runs with the configured value.
 * @param wanted the configured value, as `normalizeValue` returns it.
 */
export function isSameValue(wanted: string, { name, type, setting }: ShownSetting): boolean {
  // Numbers are compared by value, because PostgreSQL shows file modes in octal.
  if (type === "integer" || type === "real")
    return parseCNumber(wanted, type) === parseCNumber(setting, type);
  if (wanted === setting) return true;
  switch (name.toLowerCase()) {
    case "wal_compression":
      return wanted === "on" && setting === "pglz";
    case "datestyle":
      return isSameDateStyle(wanted, setting);
    // Since PostgreSQL 19, `log_min_messages` is a list, and PostgreSQL shows the list sorted.
    case "log_min_messages":
      return wordsOf(wanted).toSorted().join() === wordsOf(setting).toSorted().join();
    case "timezone":
    case "log_timezone":
      return wanted.toLowerCase() === setting.toLowerCase();
    case "client_encoding":
      return normalizeEncoding(wanted) === normalizeEncoding(setting);
    default:
      return false;
  }
}

/**
 * The spellings of each date order in `DateStyle`. As in PostgreSQL's `check_datestyle`, any word that starts
 * with `euro` or `noneuro` is accepted.
 */
const DATE_ORDERS: readonly (readonly [RegExp, string])[] = [
  [/^(dmy|euro.*)$/, "dmy"],
  [/^(mdy|us|noneuro.*)$/, "mdy"],
  [/^ymd$/, "ymd"],
];

/**
 * Compares only the parts that the configured value names. PostgreSQL always shows both the style and the
 * order, and a part that is not configured keeps its previous value.
 */
function isSameDateStyle(wanted: string, setting: string): boolean {
  const shownWords = wordsOf(setting);
  const words = wordsOf(wanted);
  // The style `German` implies the order DMY if no order is given.
  const isGerman = words.length === 1 && words[0] === "german";
  return (
    words.length > 0 && [...words, ...(isGerman ? ["dmy"] : [])].every((word) => shownWords.includes(word))
  );
}

function wordsOf(list: string): readonly string[] {
  const words = list.split(",").map((each) => each.trim().replaceAll('"', "").toLowerCase());
  return words
    .filter((word) => word !== "")
    .map((word) => DATE_ORDERS.find(([form]) => form.test(word))?.[1] ?? word);
}

/** Normalizes the name of an encoding, so that `utf8`, `UTF-8` and `unicode` are equal. */
function normalizeEncoding(text: string): string {
  const plain = text.toLowerCase().replace(/[^a-z0-9]/g, "");
  return plain === "unicode" ? "utf8" : plain;
}
