/** Parts of pages that are made from the code. A test holds each to its source, and `make record` writes it anew. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { ROOT } from "./source-tree.ts";

const END = "<!-- generated: end -->";

/**
 * Expects `text` between `<!-- generated: NAME -->` and the next `<!-- generated: end -->`. With `RECORD=1` it is written there.
 *
 * @param page From the repository's root: `docs/reference/api.md`.
 * @param recording The command that writes it.
 */
export function expectGenerated(
  page: string,
  name: string,
  text: string,
  recording = "make record-pages",
): void {
  const path = resolve(ROOT, page);
  const found = readFileSync(path, "utf8");
  const wanted = withGenerated(found, name, text);
  if (process.env["RECORD"] === "1") writeFileSync(path, wanted);
  else expect(found, `'${name}' in ${page} is not what the code says; run: ${recording}`).toBe(wanted);
}

/**
 * A page with another text in one of its parts. Empty lines keep a table apart from the comments.
 *
 * @throws {Error} unless the part begins once, and ends before the next begins.
 */
export function withGenerated(page: string, name: string, text: string): string {
  const begin = `<!-- generated: ${name} -->`;
  const [before, rest, ...others] = page.split(begin);
  const next = rest?.indexOf("<!-- generated: ") ?? -1;
  if (rest === undefined || others.length > 0 || next < 0 || !rest.startsWith(END, next))
    throw new Error(`the page needs ${begin} once, and ${END} after it`);
  return `${before}${begin}\n\n${text.trim()}\n\n${rest.slice(next)}`;
}

/** Cells are Markdown. What would end a cell or a row, or be taken for HTML outside backquotes, is escaped. */
export function markdownTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => "---"), ...rows]
    .map((row) => {
      if (row.length !== header.length) throw new Error(`not ${header.length} cells: ${row.join(", ")}`);
      return `| ${row.map(cell).join(" | ")} |`;
    })
    .join("\n");
}

function cell(text: string): string {
  return text
    .trim()
    .replaceAll(/\s*\n\s*/g, " ")
    .replaceAll(/`[^`]*`|</g, (found) => (found === "<" ? "&lt;" : found))
    .replaceAll("|", "\\|");
}
