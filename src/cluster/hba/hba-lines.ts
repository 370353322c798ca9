/**
 * Splits the text of `pg_hba.conf` or `pg_ident.conf` into lines, and turns comment lines into the comment of
 * a rule.
 */
import { hiddenCharacter, plainText } from "../../base/plain-text.ts";
import { COMMENT_MAX } from "./hba-rule.ts";

/**
 * Splits a text into numbered lines. As in PostgreSQL, a line that ends with a backslash continues on the
 * next line.
 */
export function joinLines(text: string): readonly { readonly line: number; readonly text: string }[] {
  const joined: { line: number; text: string }[] = [];
  let goesOn = false;
  for (const [index, raw] of plainText(text).split("\n").entries()) {
    const line = raw.replace(/\r+$/, "");
    const isOpen = line.endsWith("\\");
    const kept = isOpen ? line.slice(0, -1) : line;
    const last = joined.at(-1);
    if (goesOn && last !== undefined) last.text += kept;
    else joined.push({ line: index + 1, text: kept });
    goesOn = isOpen;
  }
  return joined;
}

/**
 * Joins the comment lines of a rule into its comment. PostgreSQL ignores comments, so a comment must never
 * make a rule invalid. If the comment is too long, like the header of the file that `initdb` writes, only the
 * end of the paragraph next to the rule is retained.
 * @param apart the number of comment lines above the last empty line.
 */
export function commentOf(comments: readonly string[], apart: number): string {
  const lines = comments.map((line) => withoutControls(line));
  const all = lines.join("\n");
  if (all.length <= COMMENT_MAX) return all;
  let [from, length] = [lines.length, -1];
  while (from > apart && length + 1 + (lines[from - 1] ?? "").length <= COMMENT_MAX) {
    from -= 1;
    length += 1 + (lines[from] ?? "").length;
  }
  return from < lines.length ? lines.slice(from).join("\n") : (lines.at(-1) ?? "").slice(0, COMMENT_MAX);
}

function withoutControls(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: a tab above all, between the words of a head line.
  return text.replace(/[\u0000-\u001f\u007f]/g, " ");
}

/**
 * Returns a suffix for an error message if the line has a character that only looks like a space, and
 * otherwise an empty string. PostgreSQL treats such a character as part of a word.
 */
export function hiddenIn(text: string): string {
  const hidden = hiddenCharacter(text);
  return hidden === null ? "" : `; the line contains ${hidden}: type a space instead`;
}
