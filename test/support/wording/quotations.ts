/** Where tests quote a message instead of naming its recording. */

import type { Node } from "oxc-parser";
import type { SourceFile } from "../source-tree.ts";
import { isHole, type Piece } from "./notation.ts";
import { isText, piecesOf, walk } from "./syntax.ts";

/** Shorter runs of words occur in too many texts by chance. */
const WORDS_MIN = 4;
/** A text among the arguments of these is compared with what the product says. */
const COMPARING = /^(?:to[A-Z]\w+|includes|startsWith|endsWith|match|getByText)$/;
/** SQL has its keywords in capitals, and a command line is an interface. Neither is reworded. */
const NO_PROSE = /^[A-Z]{2,}$|^guacamole$/;

/** Each run of `WORDS_MIN` words in these texts. */
export function wordRunsOf(texts: readonly (readonly Piece[])[]): ReadonlySet<string> {
  return new Set(texts.flatMap((pieces) => runsIn(plain(pieces))));
}

/** Each text that an assertion of the file compares, and that has one of these runs of words, as `path:line: words`. */
export function quotationsIn(file: SourceFile, runs: ReadonlySet<string>): readonly string[] {
  const found: string[] = [];
  walk(file, (node, around) => {
    const text = "regex" in node ? node.regex.pattern : isText(node) ? plain(piecesOf(node, file.text)) : "";
    const run = runsIn(text).find((each) => runs.has(each));
    if (run !== undefined && isCompared(node, around))
      found.push(`${file.path}:${file.text.slice(0, node.start).split("\n").length}: ${run}`);
  });
  return found;
}

function isCompared(node: Node, around: readonly Node[]): boolean {
  const calls = around.flatMap((each) =>
    each.type === "CallExpression" && node.start > each.callee.end ? [each.callee] : [],
  );
  if (calls.some((callee) => callee.type === "Identifier" && callee.name === "verbatim")) return false;
  return calls.some(
    (callee) =>
      callee.type === "MemberExpression" &&
      callee.property.type === "Identifier" &&
      COMPARING.test(callee.property.name),
  );
}

function plain(pieces: readonly Piece[]): string {
  return pieces.map((piece) => (isHole(piece) ? "\0" : piece)).join("");
}

function runsIn(text: string): readonly string[] {
  return (text.match(/[A-Za-z']+(?:[,:;.]? [A-Za-z']+)+/g) ?? []).flatMap((phrase) => {
    const words = phrase.split(/[,:;.]? /);
    return words
      .slice(WORDS_MIN - 1)
      .map((_, at) => words.slice(at, at + WORDS_MIN))
      .filter((run) => !run.some((word) => NO_PROSE.test(word)))
      .map((run) => run.join(" "));
  });
}
