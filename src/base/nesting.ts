/**
 * The one limit for lists and objects inside each other, in whatever is parsed. Code that walks a value recurses, and code that
 * prints it indents, so a few kilobytes of brackets would cost gigabytes or the stack.
 */

/**
 * Far above all that guacamole writes: no request takes a value of a free form, and the deepest one has room for being wrapped in a log
 * entry, the history, a snapshot or a frame.
 */
export const DEPTH_MAX = 64;

/** Continues a sentence that begins with the name of the source. */
export const TOO_DEEP = `is nested deeper than ${DEPTH_MAX} levels`;

/** A `SyntaxError`, so that whoever is ready for text that is not JSON is ready for this, too. */
export class TooDeepError extends SyntaxError {
  override readonly name = "TooDeepError";

  constructor() {
    super(`the JSON ${TOO_DEEP}`);
  }
}

/** @throws {SyntaxError} if it is none; {TooDeepError} before anything is built. */
export function parseJson(text: string): unknown {
  requireShallowJson(text);
  return JSON.parse(text);
}

/** For text that a library parses. Takes linear time and no memory. @throws {TooDeepError} */
export function requireShallowJson(text: string): void {
  // Frames and log entries seldom have that many brackets at all, and counting them is much quicker than the scan.
  if (countToLimit(text, "{") + countToLimit(text, "[") > DEPTH_MAX) countEntries(text);
}

/** How many fields and items a JSON text has, at all levels. An empty list or object counts as if it had one. @throws {TooDeepError} */
export function countEntries(text: string): number {
  let [count, depth] = [0, 0];
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = endOfString(text, at);
    else if (code === COMMA) count += 1;
    else if (code === CLOSE_LIST || code === CLOSE_OBJECT) depth -= 1;
    else if (code === OPEN_LIST || code === OPEN_OBJECT) {
      count += 1;
      depth += 1;
      if (depth > DEPTH_MAX) throw new TooDeepError();
    }
  }
  return count;
}

/** For a value from a parser that does not recurse. Looks no deeper than the limit. */
export function isTooDeep(value: unknown, levelsLeft: number = DEPTH_MAX): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levelsLeft === 0 || Object.values(value).some((each) => isTooDeep(each, levelsLeft - 1));
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

function countToLimit(text: string, character: string): number {
  let count = 0;
  for (
    let at = text.indexOf(character);
    at !== -1 && count <= DEPTH_MAX;
    at = text.indexOf(character, at + 1)
  )
    count += 1;
  return count;
}

/** The position of the closing quote, or past the end if there is none. */
function endOfString(text: string, opening: number): number {
  let at = opening + 1;
  while (at < text.length) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) break;
    at += code === BACKSLASH ? 2 : 1;
  }
  return at;
}

/** The object in another program's answer, whose fields are not checked. Null: the text is anything else. */
export function jsonObjectIn<Fields extends object>(text: string): Fields | null {
  try {
    const value = parseJson(text);
    return typeof value === "object" && !Array.isArray(value) ? (value as Fields | null) : null;
  } catch {
    return null;
  }
}
