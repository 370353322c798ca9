/** The texts in a TypeScript file, read from its syntax tree. */

import { type Node, parseSync, visitorKeys } from "oxc-parser";
import type { SourceFile } from "../source-tree.ts";
import type { Piece } from "./notation.ts";

/** A string, a template, a sum of these, or text in JSX. */
export interface Text {
  readonly node: Node;
  readonly pieces: readonly Piece[];
}

/** Calls `visit` for each node in the order of the file, with its ancestors, the nearest first. */
export function walk(file: SourceFile, visit: (node: Node, around: readonly Node[]) => void): void {
  const descend = (node: Node, around: readonly Node[]): void => {
    visit(node, around);
    const inner = [node, ...around];
    for (const key of visitorKeys[node.type] ?? [])
      for (const child of [Reflect.get(node, key)].flat()) if (child) descend(child, inner);
  };
  descend(parseSync(file.path, file.text).program, []);
}

/** The texts that may be messages: those with a word and a blank. */
export function messagesIn(file: SourceFile): readonly Text[] {
  const found: Text[] = [];
  walk(file, (node, [parent]) => {
    if (!isText(node) || (parent !== undefined && isSum(parent))) return;
    const pieces = piecesOf(node, file.text);
    if (
      pieces.includes(" ") &&
      /[A-Za-z]{2}/.test(pieces.map((each) => (typeof each === "string" ? each : " ")).join(""))
    )
      found.push({ node, pieces });
  });
  return found;
}

export function isText(node: Node): boolean {
  if (node.type === "Literal") return typeof node.value === "string";
  if (node.type === "BinaryExpression") return node.operator === "+" && [node.left, node.right].some(isText);
  return node.type === "TemplateLiteral" || node.type === "JSXText";
}

function isSum(node: Node): boolean {
  return node.type === "BinaryExpression" && isText(node);
}

/** Equal expressions get the same label, and different ones never do. */
export function piecesOf(text: Node, source: string): readonly Piece[] {
  const labels = new Map<string, string>();
  return partsOf(text).flatMap((part): readonly Piece[] => {
    if (typeof part === "string") return [...part];
    const expression = source.slice(part.start, part.end);
    const [word, taken] = [labelOf(part), [...labels.values()]];
    let label = labels.get(expression) ?? word;
    for (let count = 2; !labels.has(expression) && taken.includes(label); count++) label = `${word}${count}`;
    labels.set(expression, label);
    return [{ label, value: null }];
  });
}

function partsOf(node: Node): readonly (string | Node)[] {
  if (node.type === "Literal" && typeof node.value === "string") return [node.value];
  if (node.type === "BinaryExpression" && isText(node)) return [node.left, node.right].flatMap(partsOf);
  // JSX drops the line breaks at a text's ends, and turns the others into blanks.
  if (node.type === "JSXText")
    return [node.value.replace(/^\s*\n\s*|\s*\n\s*$/g, "").replaceAll(/\s*\n\s*/g, " ")];
  if (node.type !== "TemplateLiteral") return [node];
  return node.quasis.flatMap(({ value }, at) => [
    value.cooked ?? value.raw,
    ...node.expressions.slice(at, at + 1),
  ]);
}

/** One word for an expression: `free` for `formatBytes(room.free)`, and `names` for `names.join(", ")`. */
function labelOf(node: Node): string {
  switch (node.type) {
    case "Identifier":
    case "PrivateIdentifier":
      return node.name;
    case "MemberExpression":
      return labelOf(node.computed ? node.object : node.property);
    case "CallExpression": {
      const { callee, arguments: given } = node;
      const isMethod =
        callee.type === "MemberExpression" &&
        /^(?:join|map|filter|slice|at|to\w+|trim\w*)$/.test(labelOf(callee));
      return labelOf(isMethod ? callee.object : (given[0] ?? callee));
    }
    case "ChainExpression":
    case "ParenthesizedExpression":
      return labelOf(node.expression);
    case "LogicalExpression":
    case "BinaryExpression":
      return labelOf(node.left);
    case "ConditionalExpression":
      return labelOf(node.test);
    default:
      return "value";
  }
}
