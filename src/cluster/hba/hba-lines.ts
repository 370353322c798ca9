/**
 * Splits the text of `pg_hba.conf` or `pg_ident.conf` into lines, and turns comment lines into the comment of
 * a rule.
 */
import { describeHiddenCharacter, normalizeBomAndNewlines } from "../../base/plain-text.ts";
import { COMMENT_LENGTH_MAX } from "./hba-rule.ts";

/**
 * Splits a text into numbered lines. As in PostgreSQL, a line that ends with a backslash continues on the
 * next line.
 */
export function logicalLinesOf(text: string): readonly { readonly line: number; readonly text: string }[] {
  const joinedLines: { line: number; text: string }[] = [];
  let isContinuation = false;
  for (const [index, raw] of normalizeBomAndNewlines(text).split("\n").entries()) {
    const line = raw.replace(/\r+$/, "");
    const endsWithBackslash = line.endsWith("\\");
    const content = endsWithBackslash ? line.slice(0, -1) : line;
    const last = joinedLines.at(-1);
    if (isContinuation && last !== undefined) last.text += content;
    else joinedLines.push({ line: index + 1, text: content });
    isContinuation = endsWithBackslash;
  }
  return joinedLines;
}

/**
 * Joins the comment lines of a rule into its comment. PostgreSQL ignores comments, so a comment must never
 * make a rule invalid. If the comment is too long, like the header of the file that `initdb` writes, only the
 * end of the paragraph next to the rule is retained.
 * @param paragraphStart the number of comment lines above the last empty line.
 */
export function commentOf(comments: readonly string[], paragraphStart: number): string {
  const lines = comments.map((line) => withoutControlCharacters(line));
  const fullComment = lines.join("\n");
  if (fullComment.length <= COMMENT_LENGTH_MAX) return fullComment;
  let [firstLineIndex, length] = [lines.length, -1];
  while (
    firstLineIndex > paragraphStart &&
    length + 1 + (lines[firstLineIndex - 1] ?? "").length <= COMMENT_LENGTH_MAX
  ) {
    firstLineIndex -= 1;
    length += 1 + (lines[firstLineIndex] ?? "").length;
  }
  return firstLineIndex < lines.length
    ? lines.slice(firstLineIndex).join("\n")
    : (lines.at(-1) ?? "").slice(0, COMMENT_LENGTH_MAX);
}

function withoutControlCharacters(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: a tab above all, between the words of a head line.
  return text.replace(/[\u0000-\u001f\u007f]/g, " ");
}

/**
 * Returns a suffix for an error message if the line has a character that only looks like a space, and
 * otherwise an empty string. PostgreSQL treats such a character as part of a word.
 */
export function hiddenCharacterHint(text: string): string {
  const hidden = describeHiddenCharacter(text);
  return hidden === null ? "" : `; the line contains ${hidden}: type a space instead`;
}
