/**
 * Limits how deeply arrays and objects may be nested, with one limit for everything that guacamole parses.
 * Code that walks a value recurses, and code that prints a value indents. Without the limit, a few kilobytes
 * of brackets would overflow the stack or cost gigabytes of memory.
 */
import { nullOnError } from "./on-error.ts";

/**
 * The deepest nesting that is accepted. The limit is far above anything that guacamole writes: no request
 * takes a free-form value, and the deepest value stays below the limit even when it is wrapped in a log
 * entry, the history, a snapshot or a frame.
 */
export const NESTING_DEPTH_MAX = 64;

/** The end of an error sentence. The caller puts the name of the input before this text. */
export const TOO_DEEP_MESSAGE = `is nested deeper than ${NESTING_DEPTH_MAX} levels`;

/**
 * The error for JSON that is nested deeper than `NESTING_DEPTH_MAX`. It is a `SyntaxError`, so that code that
 * handles invalid JSON handles this error too.
 */
export class TooDeepError extends SyntaxError {
  override readonly name = "TooDeepError";

  constructor() {
    super(`the JSON ${TOO_DEEP_MESSAGE}`);
  }
}

/**
 * Parses JSON like `JSON.parse`, but checks the nesting depth before any value is built.
 * @throws {SyntaxError} if the text is not JSON.
 * @throws {TooDeepError} if the text is nested too deeply.
 */
export function parseJson(text: string): unknown {
  requireShallowJson(text);
  return JSON.parse(text);
}

/**
 * Checks the nesting depth of JSON text without parsing it, for text that a library will parse. The check
 * takes linear time and allocates no memory.
 * @throws {TooDeepError} if the text is nested too deeply.
 */
export function requireShallowJson(text: string): void {
  // Frames and log entries seldom have more than `NESTING_DEPTH_MAX` opening brackets in total, and counting
  // the brackets is much quicker than the full scan.
  if (countUpToDepthLimit(text, "{") + countUpToDepthLimit(text, "[") > NESTING_DEPTH_MAX)
    countJsonEntries(text);
}

/**
 * Counts the fields and array items of a JSON text, at all levels. An empty array or object counts as having
 * one entry.
 * @throws {TooDeepError} if the text is nested too deeply.
 */
export function countJsonEntries(text: string): number {
  let [count, depth] = [0, 0];
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = endOfString(text, at);
    else if (code === COMMA) count += 1;
    else if (code === CLOSE_LIST || code === CLOSE_OBJECT) depth -= 1;
    else if (code === OPEN_LIST || code === OPEN_OBJECT) {
      count += 1;
      depth += 1;
      if (depth > NESTING_DEPTH_MAX) throw new TooDeepError();
    }
  }
  return count;
}

/**
 * Checks whether an already parsed value is nested too deeply. Use it for the result of a parser that does
 * not recurse. The check itself descends no deeper than the limit.
 */
export function isTooDeep(value: unknown, remainingLevels: number = NESTING_DEPTH_MAX): boolean {
  if (typeof value !== "object" || value === null) return false;
  return remainingLevels === 0 || Object.values(value).some((each) => isTooDeep(each, remainingLevels - 1));
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** Counts the occurrences of `character`, but stops as soon as the count exceeds `NESTING_DEPTH_MAX`. */
function countUpToDepthLimit(text: string, character: string): number {
  let count = 0;
  for (
    let at = text.indexOf(character);
    at !== -1 && count <= NESTING_DEPTH_MAX;
    at = text.indexOf(character, at + 1)
  )
    count += 1;
  return count;
}

/**
 * Returns the offset of the quote that closes a JSON string, or an offset past the end of the text if the
 * string is not closed.
 */
function endOfString(text: string, openingQuoteAt: number): number {
  let at = openingQuoteAt + 1;
  while (at < text.length) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) break;
    at += code === BACKSLASH ? 2 : 1;
  }
  return at;
}

/**
 * Parses another program's output as a JSON object. The object's fields are not validated. Returns null if
 * the text is not a JSON object.
 */
export function parseJsonObject<Fields extends object>(text: string): Fields | null {
  const value = nullOnError(() => parseJson(text));
  return typeof value === "object" && !Array.isArray(value) ? (value as Fields | null) : null;
}
