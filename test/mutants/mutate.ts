/**
 * Finds the mutants of a source file. They are Stryker's, and the removal of each call or assignment that is a statement, such as a sync. Stryker
 * removes only whole blocks, so each such statement first becomes a block.
 */

import { parseSync } from "oxc-parser";
import type { SourceFile } from "../support/source-tree.ts";
import { instrumentWithStryker, type Position } from "./stryker.ts";

export interface Mutant {
  /** The name of its switch. It stays the same as long as the file does. */
  readonly id: string;
  readonly path: string;
  readonly line: number;
  /** The function's name and the line's text, which outlast changes elsewhere in the file. */
  readonly place: string;
  /** `original ⟶ replacement`, on one line. */
  readonly change: string;
}

export interface MutatedFile {
  readonly path: string;
  /** The beginning of each mutant's id. */
  readonly hash: string;
  readonly original: string;
  /** The source with all mutants, each behind its switch. */
  readonly text: string;
  readonly mutants: readonly Mutant[];
  /** The number of mutants that `MESSAGE_RULE` leaves out. */
  readonly messageCount: number;
}

export const MESSAGE_RULE = "strings of three or more words, and the texts of errors, assertions and logs";

const OPEN = "{/*<*/";
const CLOSE = "/*>*/}";
const CHARACTERS_MAX = 100;

interface Node {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [field: string]: unknown;
}

export async function mutate(source: SourceFile, functions: "all" | readonly string[]): Promise<MutatedFile> {
  const { path } = source;
  const text = withStatementsAsBlocks(source);
  const hash = Bun.hash(path + text).toString(36);
  const syntax = syntaxOf({ path, text });
  const messages = syntax
    .filter(({ node, parents }) => isMessage(node, parents, text))
    .map(({ node }) => node);
  const named = syntax.flatMap(({ node }) => functionNameOf(node, text).map((name) => ({ ...node, name })));
  const missing =
    functions === "all" ? [] : functions.filter((each) => !named.some(({ name }) => name === each));
  if (missing.length > 0)
    throw new Error(`${path} has no function ${missing}: correct test/mutants/areas.ts`);

  const lines = text.split("\n");
  const offsetOf = ({ line, column }: Position): number =>
    lines.slice(0, line).reduce((sum, each) => sum + each.length + 1, column);
  const { files, mutants } = await instrumentWithStryker(path, text);
  const found = mutants.flatMap(({ id, location, replacement }) => {
    const [start, end] = [offsetOf(location.start), offsetOf(location.end)];
    const isAround = (node: Node): boolean => node.start <= start && end <= node.end;
    const name = named.find(isAround)?.name ?? "module";
    if (functions !== "all" && !functions.includes(name)) return [];
    const { line } = location.start;
    const mutant: Mutant = {
      id: `${hash}:${id}`,
      path,
      line: line + 1,
      place: `${name}: ${oneLine(lines[line] ?? "")}`,
      change: `${oneLine(text.slice(start, end))} ⟶ ${oneLine(replacement)}`,
    };
    return [{ mutant, isMessage: messages.some(isAround) }];
  });
  return {
    path,
    hash,
    original: source.text,
    // Stryker numbers the mutants of each file from 0.
    text: files[0].content.replace(/stry(?:MutAct|Cov)_9fa48\("[\d", ]+"\)/g, (call) =>
      call.replace(/"(\d+)"/g, `"${hash}:$1"`),
    ),
    mutants: found.filter(({ isMessage }) => !isMessage).map(({ mutant }) => mutant),
    messageCount: found.filter(({ isMessage }) => isMessage).length,
  };
}

/** The same text, but faster, because it no longer counts which mutants a test reaches. */
export function withoutCounters({ text }: MutatedFile): string {
  return text.replace(/stryCov_9fa48\("[^)]+"\)/g, "0");
}

function withStatementsAsBlocks(source: SourceFile): string {
  const { text } = source;
  const marks = syntaxOf(source).flatMap(({ node, parents }) => {
    const parent = parents.at(-1);
    const isAlone = parent?.type === "BlockStatement" && (parent["body"] as unknown[]).length === 1;
    const code = text.slice(node.start, node.end);
    if (node.type !== "ExpressionStatement" || isAlone || /^super\(/.test(code) || REPORTS.test(code))
      return [];
    return [
      { at: node.start, mark: OPEN },
      { at: node.end, mark: CLOSE },
    ];
  });
  return marks
    .toSorted((one, other) => other.at - one.at)
    .reduce((marked, { at, mark }) => marked.slice(0, at) + mark + marked.slice(at), text);
}

/** The beginning of code that only reports. */
const REPORTS = /^(?:throw |(?:assert\w*|defined|[\w.#]*\blog(?:ger)?\.(?:debug|info|warn|error))\()/;

function isMessage(node: Node, parents: readonly Node[], text: string): boolean {
  const code = text.slice(node.start, node.end);
  if (node.type !== "TemplateLiteral" && !(node.type === "Literal" && /^["']/.test(code))) return false;
  const words = code.replace(/\$\{[^}]*\}/g, "x");
  if (/\b(?:SELECT|PRAGMA|ALTER)\b| = /.test(words)) return false;
  if (words.split(" ").length >= 3) return true;
  return words.includes(" ") && parents.some(({ start, end }) => REPORTS.test(text.slice(start, end)));
}

function functionNameOf(node: Node, text: string): readonly string[] {
  if (node.type !== "FunctionDeclaration" && node.type !== "MethodDefinition") return [];
  const { start, end } = (node["id"] ?? node["key"]) as Node;
  return [text.slice(start, end)];
}

/** Every node of the syntax tree, the outer ones first. */
function syntaxOf({ path, text }: SourceFile): readonly { node: Node; parents: readonly Node[] }[] {
  const walk = (value: unknown, parents: readonly Node[]): { node: Node; parents: readonly Node[] }[] => {
    if (typeof value !== "object" || value === null) return [];
    if (!("type" in value)) return Object.values(value).flatMap((each) => walk(each, parents));
    const node = value as Node;
    return [{ node, parents }, ...Object.values(node).flatMap((each) => walk(each, [...parents, node]))];
  };
  return walk(parseSync(path, text).program, []);
}

function oneLine(code: string): string {
  const line = code.replaceAll(OPEN, "").replaceAll(CLOSE, "").replace(/\s+/g, " ").trim();
  return line.length > CHARACTERS_MAX ? `${line.slice(0, CHARACTERS_MAX)}…` : line;
}
