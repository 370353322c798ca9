/**
 * Text as people save it: with or without a byte-order mark, in UTF-8 or UTF-16, with the line ends of any system. All files that
 * people write are read here, so that no letter is replaced by another.
 */
import { err, ok, type Result } from "./result.ts";

const BYTE_ORDER_MARK = "\ufeff";

/** The error continues a sentence that begins with the name of the source. */
export function decodeText(bytes: Uint8Array): Result<string, string> {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return decodeUtf16(bytes, "utf-16le");
  if (first === 0xfe && second === 0xff) return decodeUtf16(bytes, "utf-16be");
  const decoded = decode(bytes, "utf-8");
  if (decoded === null) return err(notUtf8(bytes));
  return withoutNul(decoded);
}

/** Without a byte-order mark, and with `\n` as the only line end. */
export function plainText(text: string): string {
  const unmarked = text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text;
  if (!unmarked.includes("\r")) return unmarked;
  // A carriage return ends lines only if nothing else does. Inside a line it would turn the rest of a comment into a line of its own.
  return unmarked.includes("\n") ? unmarked.replace(/\r+\n/g, "\n") : unmarked.replaceAll("\r", "\n");
}

/** A value of a variable or an option without surrounding blanks and line ends, which are often copied along. */
export function plainValue(text: string): string {
  return plainText(text).trim();
}

/** The name of the first character that is invisible, or only looks like a blank. Null: there is none. */
export function hiddenCharacter(text: string): string | null {
  const found = /[\u00a0\u00ad\u2000-\u200f\u2028-\u202f\u205f-\u2064\u3000\ufeff]/u.exec(text)?.[0];
  if (found === undefined) return null;
  const code = (found.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
  return `${NAMES[found] ?? "an invisible character"} (U+${code})`;
}

/** Whether it has a control character, such as a line break. */
export function hasControls(text: string): boolean {
  return [...text].some((character) => character < " " || character === "\u007f");
}

const NAMES: Readonly<Record<string, string>> = {
  "\u00a0": "a no-break space",
  "\u202f": "a no-break space",
  "\u200b": "a zero-width space",
  [BYTE_ORDER_MARK]: "a byte-order mark",
};

function decode(bytes: Uint8Array, encoding: "utf-8" | "utf-16le" | "utf-16be"): string | null {
  try {
    return plainText(new TextDecoder(encoding, { fatal: true }).decode(bytes));
  } catch {
    return null;
  }
}

function decodeUtf16(bytes: Uint8Array, encoding: "utf-16le" | "utf-16be"): Result<string, string> {
  const decoded = decode(bytes, encoding);
  return decoded === null ? err("begins as UTF-16 does, and is not: save it as UTF-8") : withoutNul(decoded);
}

function withoutNul(text: string): Result<string, string> {
  return text.includes("\0")
    ? err("holds NUL characters: it is UTF-16 without its mark, or no text. Save it as UTF-8")
    : ok(text);
}

function notUtf8(bytes: Uint8Array): string {
  let [line, from] = [1, 0];
  while (from < bytes.length) {
    const end = bytes.indexOf(0x0a, from);
    const until = end === -1 ? bytes.length : end;
    if (decode(bytes.subarray(from, until), "utf-8") === null) break;
    from = until + 1;
    line += 1;
  }
  return `is not UTF-8 in line ${line}: save it as UTF-8 ('iconv -f WINDOWS-1252 -t UTF-8' where it comes from Windows)`;
}
