/** Whether a desired value is the one that PostgreSQL shows, which has its own form. */
import { readNumber } from "./parameter-value.ts";
import type { ServerSetting } from "./server-settings.ts";

type Shown = Pick<ServerSetting, "name" | "type" | "setting">;

/** @param wanted in the form of `normalizeValue`. */
export function isSameValue(wanted: string, { name, type, setting }: Shown): boolean {
  // Modes of files are shown in octal.
  if (type === "integer" || type === "real") return readNumber(wanted) === readNumber(setting);
  if (wanted === setting) return true;
  switch (name.toLowerCase()) {
    case "wal_compression":
      return wanted === "on" && setting === "pglz";
    case "datestyle":
      return isSameDateStyle(wanted, setting);
    // Since PostgreSQL 19 it is a list, which is shown sorted.
    case "log_min_messages":
      return wordsOf(wanted).toSorted().join() === wordsOf(setting).toSorted().join();
    case "timezone":
    case "log_timezone":
      return wanted.toLowerCase() === setting.toLowerCase();
    case "client_encoding":
      return encodingName(wanted) === encodingName(setting);
    default:
      return false;
  }
}

/** As in `check_datestyle`, which accepts any longer word with these two beginnings. */
const ORDERS: readonly (readonly [RegExp, string])[] = [
  [/^(dmy|euro.*)$/, "dmy"],
  [/^(mdy|us|noneuro.*)$/, "mdy"],
  [/^ymd$/, "ymd"],
];

/** A missing part stays as it was: PostgreSQL shows both style and order. */
function isSameDateStyle(wanted: string, setting: string): boolean {
  const shown = wordsOf(setting);
  const words = wordsOf(wanted);
  // German implies its order if none is given.
  const isGerman = words.length === 1 && words[0] === "german";
  return words.length > 0 && [...words, ...(isGerman ? ["dmy"] : [])].every((word) => shown.includes(word));
}

function wordsOf(list: string): readonly string[] {
  const words = list.split(",").map((each) => each.trim().replaceAll('"', "").toLowerCase());
  return words
    .filter((word) => word !== "")
    .map((word) => ORDERS.find(([form]) => form.test(word))?.[1] ?? word);
}

/** `utf8`, `UTF-8` and `unicode` mean the same. */
function encodingName(text: string): string {
  const plain = text.toLowerCase().replace(/[^a-z0-9]/g, "");
  return plain === "unicode" ? "utf8" : plain;
}
