/** Splits PostgreSQL's authentication files into lines, and reads their comments. */
import { hiddenCharacter, plainText } from "../../base/plain-text.ts";
import { COMMENT_MAX } from "./hba-rule.ts";

/** Joins lines as PostgreSQL does: a line that ends with a backslash continues in the next. */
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
 * PostgreSQL ignores comments, so a comment never makes a rule invalid. If it is too long, as below the head of initdb's file, the part
 * next to the rule is kept, and of that the end.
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

/** The end of an error message. PostgreSQL treats a character that only looks like a blank as a letter. */
export function hiddenIn(text: string): string {
  const hidden = hiddenCharacter(text);
  return hidden === null ? "" : `; the line contains ${hidden}: type a space instead`;
}
