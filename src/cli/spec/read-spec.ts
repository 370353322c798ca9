/** Parses a spec file in YAML. Names and values keep their exact spelling. */

import { dirname } from "node:path";
import {
  type Alias,
  Composer,
  type CST,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type Node,
  Parser,
  Scalar,
} from "yaml";
import { SPEC_BYTES_MAX } from "../../api/spec/spec-size.ts";
import { NESTING_DEPTH_MAX, TOO_DEEP_MESSAGE } from "../../base/nesting.ts";
import { describeHiddenCharacter } from "../../base/plain-text.ts";
import { isRecord } from "../../base/records.ts";
import { DECLARATIONS_MAX } from "../../cluster/roles/declared.ts";
import { KEYS_MAX } from "../../system/runtime-sizes.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { nameOfFile, readText } from "../client/read-text.ts";

export type SpecSections = Readonly<Record<string, unknown>>;

/**
 * Stands for the value of a key that has nothing after its colon. YAML reads that as null, but it is more
 * often a mistake than a request to remove something.
 */
export const EMPTY_YAML_VALUE = Symbol("empty");

export interface SpecFile {
  /** The file's name for error messages. */
  readonly name: string;
  /** The directory against which relative paths in the file are resolved. */
  readonly directory: string;
  /** If set, this reads the files in `directory` by their names. It returns undefined for a missing one. */
  readonly readFile?: ((name: string) => Uint8Array | undefined) | undefined;
  /**
   * The parsed sections. A number that JavaScript would print differently from how it is written stays a
   * string. `coerceToSchema` later gives each value its type.
   */
  readonly content: SpecSections;
  /**
   * Finds the line of a path of keys and indexes, or of the longest prefix of the path that the file has.
   * `lacking` is the number of trailing parts of the path that the file does not have.
   */
  find(path: readonly string[]): { readonly line: number; readonly lacking: number };
}

/** Reads and parses a spec file. @throws {CliError} */
export async function readSpecFile(file: string): Promise<SpecFile> {
  return parseSpecFile(await readText(file, SPEC_BYTES_MAX), nameOfFile(file), dirname(file));
}

/**
 * Parses the file as it is written. `specOfSite` then derives the requests for one cluster from the result.
 * @throws {CliError} for invalid YAML, and for anything but a map of sections.
 */
export function parseSpecFile(text: string, name: string, directory = "."): SpecFile {
  try {
    return { name, directory, ...new SpecReader(text).read() };
  } catch (error) {
    if (error instanceof SpecFileError) throw new CliError(EXIT.usage, `${name}${error.message}`, error.hint);
    throw error;
  }
}

/** An error in a spec file. Its message is appended to the file's name. */
class SpecFileError extends Error {
  readonly hint: string | null;

  constructor(message: string, hint: string | null = null) {
    super(message);
    this.hint = hint;
  }
}

function tooDeepError(position: string): SpecFileError {
  return new SpecFileError(`${position} this ${TOO_DEEP_MESSAGE}`, "Check for a bracket that is not closed.");
}

function formatPosition(lines: LineCounter, offset: number): string {
  const { line, col } = lines.linePos(offset);
  return `: line ${line}, column ${col}:`;
}

/** The most entries of one map or list. That leaves room for removals beside the most roles that a cluster takes. */
const ENTRIES_MAX = 2 * DECLARATIONS_MAX;

/**
 * Returns the syntax trees of the text, and records its lines. It refuses text that is nested too deeply or has too
 * long a map or list, and stops at the first excess. `parseAllDocuments` has no such limits: it builds the whole
 * tree, at kilobytes for each entry, and then recurses into it.
 */
function parseWithinLimits(text: string, lines: LineCounter): readonly CST.Token[] {
  const tokens: CST.Token[] = [];
  lines.addNewLine(0);
  const parser = new Parser(lines.addNewLine);
  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) tokens.push(token);
    // Besides the open lists and maps, the parser's stack holds the document and a scalar.
    if (parser.stack.length > NESTING_DEPTH_MAX + 2) throw tooDeepError(formatPosition(lines, parser.offset));
    // The parser may have begun one more entry, which stays empty.
    const tooLong = parser.stack.find((token) => "items" in token && token.items.length > ENTRIES_MAX + 1);
    if (tooLong !== undefined)
      throw new SpecFileError(
        `${formatPosition(lines, tooLong.offset)} this map or list has more than ${ENTRIES_MAX} entries`,
        `Declare fewer: a cluster takes at most ${DECLARATIONS_MAX} roles and databases, and fewer of anything else.`,
      );
  }
  return [...tokens, ...parser.end()];
}

/** A parsed value, with the size and nesting depth that it has when all aliases are expanded. */
interface ParsedValue {
  readonly value: unknown;
  readonly size: number;
  readonly depth: number;
}

class SpecReader {
  readonly #text: string;
  readonly #lines = new LineCounter();
  readonly #hasInvisibleCharacters: boolean;
  /** Maps each anchor's name to the value of its latest definition. */
  readonly #anchors = new Map<string, ParsedValue>();
  /** The distinct sequences of keys that the maps have had, and the number of keys in these sequences. */
  readonly #shapes = new Set<string>();
  #keyCount = 0;

  constructor(text: string) {
    this.#text = text;
    this.#hasInvisibleCharacters = describeHiddenCharacter(text) !== null;
  }

  read(): Pick<SpecFile, "content" | "find"> {
    const tokens = parseWithinLimits(this.#text, this.#lines);
    // `#readMap` detects duplicate keys, because the parser's own check takes quadratic time.
    const documents = [...new Composer({ uniqueKeys: false }).compose(tokens)];
    const [firstError] = documents.flatMap(({ errors, warnings }) => [...errors, ...warnings]);
    if (firstError !== undefined) {
      const [offset] = firstError.pos;
      const { line, col } = this.#lines.linePos(offset);
      // Only the first line of the parser's message is shown. Other lines would quote the file, which may contain
      // passwords.
      throw new SpecFileError(
        `: ${firstError.message.replace(/:?\n.*/s, "")} at line ${line}, column ${col}`,
        this.#invisibleCharacterHint(offset),
      );
    }
    const [root, secondDocument] = documents.map(({ contents }) => contents).filter((each) => !isEmpty(each));
    if (secondDocument !== undefined)
      throw new SpecFileError(
        `${this.#positionOf(secondDocument)} a second document begins`,
        "Remove the '---' before it.",
      );
    if (!isMap(root))
      throw new SpecFileError(
        " is not a spec: it has no sections",
        "'guacamole spec export' writes a valid one.",
      );
    // As in Docker Compose files, a top-level key that starts with `x-` only holds anchors.
    const topLevelEntries = Object.entries(this.#readNode(root).value as SpecSections);
    const content = Object.fromEntries(topLevelEntries.filter(([key]) => !key.startsWith("x-")));
    return { content, find: (path) => this.#find(root, root, path) };
  }

  #find(lastMatch: Node, part: Node | null, path: readonly string[]): ReturnType<SpecFile["find"]> {
    const [first, ...rest] = path;
    const pairs = isMap(part) ? (part.items as readonly YamlPair[]) : [];
    const pair = pairs.find(({ key }) => this.#keyNameOf(key) === first);
    if (pair?.key != null) return this.#find(pair.key, pair.value, rest);
    const item = isSeq(part) ? (part.items[Number(first)] as Node | undefined) : undefined;
    if (item !== undefined) return this.#find(item, item, rest);
    return { line: this.#lines.linePos(lastMatch.range?.[0] ?? 0).line, lacking: path.length };
  }

  #readNode(part: Node | null): ParsedValue {
    if (part === null) return { value: EMPTY_YAML_VALUE, size: 4, depth: 0 };
    if (isAlias(part)) return this.#readAlias(part);
    const parsed = this.#readNonAlias(part);
    if (parsed.depth > NESTING_DEPTH_MAX) throw tooDeepError(this.#positionOf(part));
    if (parsed.size > SPEC_BYTES_MAX)
      throw new SpecFileError(
        `${this.#positionOf(part)} its aliases (*name) stand for more than ${SPEC_BYTES_MAX / 1024 / 1024} MiB`,
      );
    if ("anchor" in part && part.anchor !== undefined) this.#anchors.set(part.anchor, parsed);
    return parsed;
  }

  #readNonAlias(part: Node): ParsedValue {
    if (isScalar(part)) return this.#readScalar(part);
    if (isSeq(part)) {
      const items = part.items.map((item) => this.#readNode(item as Node));
      return { value: items.map(({ value }) => value), size: sizeOf(items), depth: 1 + depthOf(items) };
    }
    if (isMap(part)) return this.#readMap(part.items as readonly YamlPair[]);
    throw new SpecFileError(`${this.#positionOf(part)} this does not belong in a spec`);
  }

  #readMap(pairs: readonly YamlPair[]): ParsedValue {
    const merged: ParsedValue[] = [];
    const valuesByKey = new Map<string, ParsedValue>();
    for (const { key, value } of pairs) {
      if (isScalar(key) && key.source === "<<" && key.type === Scalar.PLAIN) {
        const parsed = this.#readNode(value);
        if (![parsed.value].flat().every(isRecord))
          throw new SpecFileError(`${this.#positionOf(key)} '<<' takes a map or a list of maps`);
        merged.push(parsed);
        continue;
      }
      const name = this.#keyNameOf(key);
      if (valuesByKey.has(name))
        throw new SpecFileError(
          `${this.#positionOf(key)} '${name.slice(0, 80)}' is used twice, and names must be unique`,
        );
      valuesByKey.set(name, this.#readNode(value));
    }
    const explicitEntries = [...valuesByKey].map(([name, { value }]) => [name, value] as const);
    // If several merged maps have the same key, the earliest map wins.
    const maps = merged.flatMap(({ value }) => [value].flat() as SpecSections[]);
    const mergedEntries = maps.toReversed().flatMap((map) => Object.entries(map));
    const entries = [...mergedEntries, ...explicitEntries];
    this.#requireRoomFor(entries.map(([name]) => name));
    const size = valuesByKey.keys().reduce((sum, name) => sum + name.length, sizeOf(merged));
    const parts = [...valuesByKey.values()];
    const depth = Math.max(depthOf(merged), 1 + depthOf(parts));
    return { value: Object.fromEntries(entries), size: size + sizeOf(parts), depth };
  }

  /** Counts a map's keys against the runtime's room for shapes. Maps with the same keys share their shapes. */
  #requireRoomFor(keys: readonly string[]): void {
    const shape = JSON.stringify(keys);
    if (!this.#shapes.has(shape)) this.#keyCount += keys.length;
    this.#shapes.add(shape);
    if (this.#keyCount > KEYS_MAX)
      throw new SpecFileError(
        ` has more than ${KEYS_MAX} different keys, for which this command has no room`,
        "Run the command with BUN_JSC_structureHeapSizeInKB=1048576 in its environment.",
      );
  }

  /** Returns a key's name as it is written. For example, `004711` is a name and keeps its zeros. */
  #keyNameOf(key: Node | null): string {
    if (!isScalar(key)) throw new SpecFileError(`${this.#positionOf(key)} there is no name before the colon`);
    this.#requireNoInvisibleEdgeCharacter(key);
    return key.type === Scalar.PLAIN ? (key.source ?? String(key.value)) : String(key.value);
  }

  #readScalar(part: Scalar): ParsedValue {
    this.#requireNoInvisibleEdgeCharacter(part);
    return { value: scalarValue(part), size: (part.source ?? "").length + 2, depth: 0 };
  }

  /**
   * Refuses an invisible character at the start or the end of a scalar, unless the scalar is quoted or a
   * block.
   */
  #requireNoInvisibleEdgeCharacter(part: Scalar): void {
    if (!this.#hasInvisibleCharacters) return;
    const { source = "", type } = part;
    const invisibleCharacter =
      type === Scalar.PLAIN ? describeHiddenCharacter(`${source.slice(0, 1)}${source.slice(-1)}`) : null;
    if (invisibleCharacter !== null)
      throw new SpecFileError(
        `${this.#positionOf(part)} ${invisibleCharacter} is at this position`,
        "Type a space instead.",
      );
  }

  #readAlias(part: Alias): ParsedValue {
    const parsed = this.#anchors.get(part.source);
    if (parsed !== undefined) return parsed;
    throw new SpecFileError(
      `${this.#positionOf(part)} one of its aliases, *${part.source}, refers to an undefined anchor or to a block that contains it`,
    );
  }

  #positionOf(part: Node | null): string {
    return formatPosition(this.#lines, part?.range?.[0] ?? 0);
  }

  /** Returns a hint if the line that contains `offset` has an invisible character, and null otherwise. */
  #invisibleCharacterHint(offset: number): string | null {
    const start = this.#text.lastIndexOf("\n", offset - 1) + 1;
    const end = this.#text.indexOf("\n", offset);
    const invisibleCharacter = describeHiddenCharacter(this.#text.slice(start, end === -1 ? undefined : end));
    return invisibleCharacter === null
      ? null
      : `${invisibleCharacter} is in that line: type a space instead.`;
  }
}

interface YamlPair {
  readonly key: Node | null;
  readonly value: Node | null;
}

function isEmpty(part: Node | null): boolean {
  return part === null || (isScalar(part) && part.value === null && part.source === "");
}

function scalarValue(part: Scalar): unknown {
  const { value, source, type } = part;
  if (isEmpty(part)) return EMPTY_YAML_VALUE;
  // A number keeps its spelling, because PostgreSQL reads 0440 as octal, 1.10 may be a version, and +2024 may
  // be a group of roles.
  if (typeof value === "number" && String(value) !== source) return source;
  // A block scalar of one line is just a long value, so its final line break is removed. A block of several
  // lines, such as a certificate, keeps its final line break.
  const isBlock = type === Scalar.BLOCK_FOLDED || type === Scalar.BLOCK_LITERAL;
  return isBlock ? String(value).replace(/^([^\n]*)\n$/, "$1") : value;
}

function depthOf(parts: readonly ParsedValue[]): number {
  return parts.reduce((most, { depth }) => Math.max(most, depth), 0);
}

function sizeOf(parts: readonly ParsedValue[]): number {
  return parts.reduce((sum, { size }) => sum + size + 1, 2);
}
