/**
 * Decodes text as people's editors save it: with or without a byte-order mark, in UTF-8 or UTF-16, and with
 * the line endings of any system. All files that people write are decoded with these functions, so that an
 * encoding error never silently replaces a character.
 */

import { nullOnError } from "./on-error.ts";
import { err, ok, type Result } from "./result.ts";

const BYTE_ORDER_MARK = "\ufeff";

/**
 * Decodes a file as UTF-8, or as UTF-16 if it starts with that byte-order mark. An error is the end of a
 * sentence, before which the caller puts the name of the input.
 */
export function decodeText(bytes: Uint8Array): Result<string, string> {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return decodeUtf16(bytes, "utf-16le");
  if (first === 0xfe && second === 0xff) return decodeUtf16(bytes, "utf-16be");
  const decoded = decode(bytes, "utf-8");
  if (decoded === null) return err(describeInvalidUtf8(bytes));
  return refuseNulCharacters(decoded);
}

/** Returns the text without a byte-order mark, and with line feeds as its only line endings. */
export function normalizeBomAndNewlines(text: string): string {
  const withoutBom = text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text;
  if (!withoutBom.includes("\r")) return withoutBom;
  // A lone carriage return is a line ending only if the text has no line feeds. Otherwise a stray carriage
  // return inside a comment would turn the rest of the comment into a line of its own.
  return withoutBom.includes("\n") ? withoutBom.replace(/\r+\n/g, "\n") : withoutBom.replaceAll("\r", "\n");
}

/**
 * Returns the value of an environment variable or an option without surrounding spaces and line endings,
 * which people often copy by accident.
 */
export function trimPastedValue(text: string): string {
  return normalizeBomAndNewlines(text).trim();
}

/**
 * Describes the first character of the text that is invisible or only looks like a space, by its name and
 * code point. Returns null if the text has no such character.
 */
export function describeHiddenCharacter(text: string): string | null {
  const found = /[\u00a0\u00ad\u2000-\u200f\u2028-\u202f\u205f-\u2064\u3000\ufeff]/u.exec(text)?.[0];
  if (found === undefined) return null;
  const code = (found.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
  return `${HIDDEN_CHARACTER_NAMES[found] ?? "an invisible character"} (U+${code})`;
}

/** Checks whether the text contains an ASCII control character, such as a line break. */
export function hasControlCharacters(text: string): boolean {
  return [...text].some((character) => character < " " || character === "\u007f");
}

const HIDDEN_CHARACTER_NAMES: Readonly<Record<string, string>> = {
  "\u00a0": "a no-break space",
  "\u202f": "a no-break space",
  "\u200b": "a zero-width space",
  [BYTE_ORDER_MARK]: "a byte-order mark",
};

function decode(bytes: Uint8Array, encoding: "utf-8" | "utf-16le" | "utf-16be"): string | null {
  return nullOnError(() => normalizeBomAndNewlines(new TextDecoder(encoding, { fatal: true }).decode(bytes)));
}

function decodeUtf16(bytes: Uint8Array, encoding: "utf-16le" | "utf-16be"): Result<string, string> {
  const decoded = decode(bytes, encoding);
  return decoded === null
    ? err("begins as UTF-16 does, and is not: save it as UTF-8")
    : refuseNulCharacters(decoded);
}

function refuseNulCharacters(text: string): Result<string, string> {
  return text.includes("\0")
    ? err("holds NUL characters: it is UTF-16 without its mark, or no text. Save it as UTF-8")
    : ok(text);
}

function describeInvalidUtf8(bytes: Uint8Array): string {
  let [line, lineStart] = [1, 0];
  while (lineStart < bytes.length) {
    const lineFeedAt = bytes.indexOf(0x0a, lineStart);
    const lineEnd = lineFeedAt === -1 ? bytes.length : lineFeedAt;
    if (decode(bytes.subarray(lineStart, lineEnd), "utf-8") === null) break;
    lineStart = lineEnd + 1;
    line += 1;
  }
  return `is not UTF-8 in line ${line}: save it as UTF-8 ('iconv -f WINDOWS-1252 -t UTF-8' where it comes from Windows)`;
}
