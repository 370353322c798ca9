/**
 * Replaces the include directives and `@file` references in `pg_hba.conf` and `pg_ident.conf` by the contents
 * of those files, as PostgreSQL's `hba.c` does. The rules will apply on all members, and the other members do
 * not have these files.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { joinLines } from "../hba/hba-lines.ts";
import { NAMES_MAX } from "../hba/hba-rule.ts";
import { formatToken, readLine, type Token } from "../hba/hba-token.ts";
import type { RuleFile, RuleFileLine } from "./access-facts.ts";

/** Read access to the files of a host. Errors are sentences. */
export interface RuleSource {
  /** Returns the path that `name` refers to when it appears in the file `from`. */
  pathOf(name: string, from: string): string;
  /** Returns the text of a file, or null if the file does not exist. */
  read(path: string): Result<string | null, string>;
  /** Returns the paths of the files in a directory. */
  list(path: string): Result<readonly string[], string>;
}

type Resolved = Pick<RuleFile, "lines" | "faults" | "included">;

/** The result that is collected while the files are read. */
interface Walk {
  readonly source: RuleSource;
  readonly lines: RuleFileLine[];
  readonly faults: RuleFileLine[];
  readonly included: Set<string>;
}

/** The limit on nested files, the same as PostgreSQL's `CONF_FILE_MAX_DEPTH`. */
const DEPTH_MAX = 10;

/**
 * Reads a rule file with all the files that it refers to. A line that refers to no file is returned as it is
 * written, even if it has errors.
 */
export function resolveRules(path: string, source: RuleSource): Resolved {
  const walk: Walk = { source, lines: [], faults: [], included: new Set() };
  const failure = addFile(walk, path, 0, false);
  if (failure !== null) walk.faults.push({ place: path, text: failure });
  return { lines: walk.lines, faults: walk.faults, included: [...walk.included] };
}

function textOf(walk: Walk, path: string, depth: number, mayLack: boolean): Result<string, string> {
  if (depth > DEPTH_MAX) return err(`${path} is nested more than ${DEPTH_MAX} files deep`);
  const read = walk.source.read(path);
  if (!read.ok) return read;
  if (read.value === null) return mayLack ? ok("") : err(`there is no file ${path}`);
  if (depth > 0) walk.included.add(path);
  return ok(read.value);
}

/**
 * Adds the lines of a file to the result.
 * @returns why the file cannot be read, or that an included file has an error. Returns null otherwise.
 */
function addFile(walk: Walk, path: string, depth: number, mayLack: boolean): string | null {
  const read = textOf(walk, path, depth, mayLack);
  if (!read.ok) return read.error;
  for (const { line, text } of joinLines(read.value)) {
    const place = `${path}:${line}`;
    const failure = addLine(walk, { place, text }, path, depth);
    if (failure === null) continue;
    walk.faults.push({ place, text: failure });
    // An included file is abandoned at its first error. Otherwise files that include each other would be read
    // again for each of their lines.
    if (depth > 0) return `${path} has an error`;
  }
  return null;
}

function addLine(walk: Walk, { place, text }: RuleFileLine, path: string, depth: number): string | null {
  const read = readLine(text);
  const written = read.ok ? read.value.fields : [];
  const fields: (readonly Token[])[] = [];
  for (const field of written) {
    const tokens = expanded(walk, field, path, depth);
    if (!tokens.ok) return tokens.error;
    if (tokens.value.length > 0) fields.push(tokens.value);
  }
  const [word = "", name = ""] = fields.map((field) => field[0]?.text);
  if (fields.length === 2 && /^include(_if_exists|_dir)?$/.test(word))
    return include(walk, word, walk.source.pathOf(name, path), depth + 1);
  const comment = read.ok && read.value.comment !== null ? ` #${read.value.comment}` : "";
  const texts = written.flat().some(namesFile)
    ? inPortions(fields).map((each) => `${each.map(fieldText).join(" ")}${comment}`)
    : [text];
  walk.lines.push(...texts.map((each) => ({ place, text: each })));
  return null;
}

function include(walk: Walk, word: string, path: string, depth: number): string | null {
  if (word !== "include_dir") return addFile(walk, path, depth, word === "include_if_exists");
  const listed = walk.source.list(path);
  if (!listed.ok) return listed.error;
  for (const file of listed.value.filter((each) => /\/[^./][^/]*\.conf$/.test(each)).sort()) {
    const failure = addFile(walk, file, depth, false);
    if (failure !== null) return failure;
  }
  return null;
}

function namesFile({ text, isQuoted }: Token): boolean {
  return !isQuoted && text.length > 1 && text.startsWith("@");
}

/** Replaces each `@file` token by the names in that file. */
function expanded(
  walk: Walk,
  tokens: readonly Token[],
  from: string,
  depth: number,
): Result<readonly Token[], string> {
  const all: (readonly Token[])[] = [];
  for (const token of tokens) {
    const names = namesFile(token)
      ? namesIn(walk, walk.source.pathOf(token.text.slice(1), from), depth + 1)
      : ok([token]);
    if (!names.ok) return names;
    all.push(names.value);
  }
  return ok(all.flat());
}

function namesIn(walk: Walk, path: string, depth: number): Result<readonly Token[], string> {
  const read = textOf(walk, path, depth, false);
  if (!read.ok) return read;
  const tokens: Token[] = [];
  for (const { line, text } of joinLines(read.value)) {
    const split = readLine(text);
    if (!split.ok) return err(`${path}:${line}: ${split.error}`);
    tokens.push(...split.value.fields.flat());
  }
  return expanded(walk, tokens, path, depth);
}

/**
 * Splits a rule that has more than `NAMES_MAX` databases or users. Consecutive rules with some of the names
 * each mean the same as the long rule.
 */
function inPortions(fields: readonly (readonly Token[])[]): readonly (readonly (readonly Token[])[])[] {
  const at = fields.findIndex((field, index) => (index === 1 || index === 2) && field.length > NAMES_MAX);
  const long = fields[at];
  if (long === undefined) return [fields];
  return [long.slice(0, NAMES_MAX), long.slice(NAMES_MAX)].flatMap((part) =>
    inPortions(fields.with(at, part)),
  );
}

function fieldText(field: readonly Token[]): string {
  return field.map(({ text, isQuoted }) => formatToken(text, isQuoted)).join(",");
}
