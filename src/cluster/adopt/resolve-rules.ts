/**
 * Replaces the include directives and `@file` references in `pg_hba.conf` and `pg_ident.conf` by the contents
 * of those files, as PostgreSQL's `hba.c` does. The rules will apply on all members, and the other members do
 * not have these files.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { logicalLinesOf } from "../hba/hba-lines.ts";
import { NAMES_MAX } from "../hba/hba-rule.ts";
import { formatToken, readLine, type Token } from "../hba/hba-token.ts";
import type { RuleFile, RuleFileLine } from "./access-facts.ts";

/** Read access to the files of a host. Errors are sentences. */
export interface RuleFileReader {
  /** Returns the path that `name` refers to when it appears in the file `from`. */
  pathOf(name: string, from: string): string;
  /** Returns the text of a file, or null if the file does not exist. */
  read(path: string): Result<string | null, string>;
  /** Returns the paths of the files in a directory. */
  list(path: string): Result<readonly string[], string>;
}

type ResolvedRuleFile = Pick<RuleFile, "lines" | "faults" | "included">;

/** The result that is collected while the files are read. */
interface IncludeResolution {
  readonly source: RuleFileReader;
  readonly lines: RuleFileLine[];
  readonly faults: RuleFileLine[];
  readonly included: Set<string>;
}

/** The limit on nested files, the same as PostgreSQL's `CONF_FILE_MAX_DEPTH`. */
const INCLUDE_DEPTH_MAX = 10;

/**
 * Reads a rule file with all the files that it refers to. A line that refers to no file is returned as it is
 * written, even if it has errors.
 */
export function resolveRules(path: string, source: RuleFileReader): ResolvedRuleFile {
  const resolution: IncludeResolution = { source, lines: [], faults: [], included: new Set() };
  const failure = addFile(resolution, path, 0, false);
  if (failure !== null) resolution.faults.push({ place: path, text: failure });
  return { lines: resolution.lines, faults: resolution.faults, included: [...resolution.included] };
}

function readIncludedText(
  resolution: IncludeResolution,
  path: string,
  depth: number,
  mayBeMissing: boolean,
): Result<string, string> {
  if (depth > INCLUDE_DEPTH_MAX) return err(`${path} is nested more than ${INCLUDE_DEPTH_MAX} files deep`);
  const result = resolution.source.read(path);
  if (!result.ok) return result;
  if (result.value === null) return mayBeMissing ? ok("") : err(`there is no file ${path}`);
  if (depth > 0) resolution.included.add(path);
  return ok(result.value);
}

/**
 * Adds the lines of a file to the result.
 * @returns why the file cannot be read, or that an included file has an error. Returns null otherwise.
 */
function addFile(
  resolution: IncludeResolution,
  path: string,
  depth: number,
  mayBeMissing: boolean,
): string | null {
  const result = readIncludedText(resolution, path, depth, mayBeMissing);
  if (!result.ok) return result.error;
  for (const { line, text } of logicalLinesOf(result.value)) {
    const place = `${path}:${line}`;
    const failure = addLine(resolution, { place, text }, path, depth);
    if (failure === null) continue;
    resolution.faults.push({ place, text: failure });
    // An included file is abandoned at its first error. Otherwise files that include each other would be read
    // again for each of their lines.
    if (depth > 0) return `${path} has an error`;
  }
  return null;
}

function addLine(
  resolution: IncludeResolution,
  { place, text }: RuleFileLine,
  path: string,
  depth: number,
): string | null {
  const result = readLine(text);
  const writtenFields = result.ok ? result.value.fields : [];
  const fields: (readonly Token[])[] = [];
  for (const field of writtenFields) {
    const tokens = expandFileReferences(resolution, field, path, depth);
    if (!tokens.ok) return tokens.error;
    if (tokens.value.length > 0) fields.push(tokens.value);
  }
  const [directive = "", name = ""] = fields.map((field) => field[0]?.text);
  if (fields.length === 2 && /^include(_if_exists|_dir)?$/.test(directive))
    return followIncludeDirective(resolution, directive, resolution.source.pathOf(name, path), depth + 1);
  const comment = result.ok && result.value.comment !== null ? ` #${result.value.comment}` : "";
  const texts = writtenFields.flat().some(isFileReference)
    ? splitLongRule(fields).map((each) => `${each.map(fieldText).join(" ")}${comment}`)
    : [text];
  resolution.lines.push(...texts.map((each) => ({ place, text: each })));
  return null;
}

function followIncludeDirective(
  resolution: IncludeResolution,
  directive: string,
  path: string,
  depth: number,
): string | null {
  if (directive !== "include_dir") return addFile(resolution, path, depth, directive === "include_if_exists");
  const listing = resolution.source.list(path);
  if (!listing.ok) return listing.error;
  for (const file of listing.value.filter((each) => /\/[^./][^/]*\.conf$/.test(each)).sort()) {
    const failure = addFile(resolution, file, depth, false);
    if (failure !== null) return failure;
  }
  return null;
}

function isFileReference({ text, isQuoted }: Token): boolean {
  return !isQuoted && text.length > 1 && text.startsWith("@");
}

/** Replaces each `@file` token by the names in that file. */
function expandFileReferences(
  resolution: IncludeResolution,
  tokens: readonly Token[],
  from: string,
  depth: number,
): Result<readonly Token[], string> {
  const expansions: (readonly Token[])[] = [];
  for (const token of tokens) {
    const names = isFileReference(token)
      ? namesIn(resolution, resolution.source.pathOf(token.text.slice(1), from), depth + 1)
      : ok([token]);
    if (!names.ok) return names;
    expansions.push(names.value);
  }
  return ok(expansions.flat());
}

function namesIn(
  resolution: IncludeResolution,
  path: string,
  depth: number,
): Result<readonly Token[], string> {
  const result = readIncludedText(resolution, path, depth, false);
  if (!result.ok) return result;
  const tokens: Token[] = [];
  for (const { line, text } of logicalLinesOf(result.value)) {
    const parsedLine = readLine(text);
    if (!parsedLine.ok) return err(`${path}:${line}: ${parsedLine.error}`);
    tokens.push(...parsedLine.value.fields.flat());
  }
  return expandFileReferences(resolution, tokens, path, depth);
}

/**
 * Splits a rule that has more than `NAMES_MAX` databases or users. Consecutive rules with some of the names
 * each mean the same as the long rule.
 */
function splitLongRule(fields: readonly (readonly Token[])[]): readonly (readonly (readonly Token[])[])[] {
  const longFieldIndex = fields.findIndex(
    (field, index) => (index === 1 || index === 2) && field.length > NAMES_MAX,
  );
  const longField = fields[longFieldIndex];
  if (longField === undefined) return [fields];
  return [longField.slice(0, NAMES_MAX), longField.slice(NAMES_MAX)].flatMap((part) =>
    splitLongRule(fields.with(longFieldIndex, part)),
  );
}

function fieldText(field: readonly Token[]): string {
  return field.map(({ text, isQuoted }) => formatToken(text, isQuoted)).join(",");
}
