/**
 * A test asserts a code, a field or an effect where it can. Where only the message tells two outcomes apart, the test names the message, and
 * `test/wording` has its words. So rewording a message changes a recording, and no test.
 */

import { isHole, parseQuotation, quotedPieces } from "./notation.ts";
import { readRecordings } from "./recordings.ts";

let recorded: ReadonlyMap<string, string> | undefined;

/** The quoted words of a message, with the given values in them. */
export function wording(name: string, ...values: readonly unknown[]): string {
  return partsOf(name, values).map(String).join("");
}

/** The same as a pattern, for a value that the test knows only by a pattern, such as `/\d+/`. */
export function wordingLike(name: string, ...values: readonly unknown[]): RegExp {
  return new RegExp(partsOf(name, values).map(sourceOf).join(""));
}

/** A regular expression in which each inserted string matches itself: regex`^failed: .*${wording("no-slot")}$`. */
export function regex(own: TemplateStringsArray, ...inserted: readonly unknown[]): RegExp {
  return new RegExp(String.raw(own, ...inserted.map(sourceOf)));
}

/**
 * Marks words that look like a message of the product and do not change with it: those of PostgreSQL, of another program or of a release, a
 * stored format, or the test's own input.
 */
export function verbatim<Words extends string | RegExp>(words: Words): Words {
  return words;
}

/** @throws {Error} if there is no such recording, or if it takes another number of values. */
function partsOf(name: string, values: readonly unknown[]): readonly unknown[] {
  recorded ??= new Map(readRecordings().map((recording) => [recording.name, recording.text]));
  const text = recorded.get(name);
  if (text === undefined) throw new Error(`test/wording has no message named '${name}'`);
  const quoted = quotedPieces(parseQuotation(text));
  const count = Math.max(0, ...quoted.filter(isHole).map(({ value }) => value ?? Number.NaN));
  if (values.length !== count) throw new Error(`${values.length} values do not fit '${name}': ${text}`);
  return quoted.map((piece) => (isHole(piece) ? values[(piece.value ?? 0) - 1] : piece));
}

function sourceOf(part: unknown): string {
  return part instanceof RegExp
    ? `(?:${part.source})`
    : String(part).replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&");
}
