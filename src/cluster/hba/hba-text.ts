/** Parses and renders the text of `pg_hba.conf` and `pg_ident.conf`. */
import { assertAllFieldsHandled } from "../../base/assert.ts";
import { parseIpAddress, prefixOfMask } from "../../base/ip-network.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { commentOf, hiddenCharacterHint, logicalLinesOf } from "./hba-lines.ts";
import {
  checkIdentMap,
  checkRule,
  HBA_ROLES,
  HBA_TYPES,
  type HbaRole,
  type HbaRule,
  type IdentMap,
  RULES_MAX,
  SCOPE_COMMENT_PREFIX,
} from "./hba-rule.ts";
import { formatToken, readLine, readToken, type Token } from "./hba-token.ts";

/** An error in a line. */
export interface LineError {
  /** The line number, starting at 1. */
  readonly line: number;
  readonly message: string;
}

type Fields = readonly (readonly Token[])[];

/**
 * Parses the text of a `pg_hba.conf`. A comment belongs to the rule on its line, or else to the next rule. A
 * text without rules gives an empty list.
 */
export function parseHba(text: string): Result<readonly HbaRule[], readonly LineError[]> {
  const rules: HbaRule[] = [];
  const faults: LineError[] = [];
  let preceding = noPrecedingComments();
  for (const { line, text: lineText } of logicalLinesOf(text)) {
    const parsedLine = readHbaLine(lineText, preceding);
    if (!parsedLine.ok) faults.push({ line, message: `${parsedLine.error}${hiddenCharacterHint(lineText)}` });
    else if ("rule" in parsedLine.value) rules.push(parsedLine.value.rule);
    preceding = parsedLine.ok && "above" in parsedLine.value ? parsedLine.value.above : noPrecedingComments();
  }
  if (rules.length > RULES_MAX) faults.push({ line: 1, message: `there are more than ${RULES_MAX} rules` });
  return faults.length > 0 ? err(faults) : ok(rules);
}

/** The comments that the parser has read since the previous rule. */
interface PrecedingComments {
  /**
   * The comment lines. The array is appended to in place, because the header of a file can have thousands of
   * lines.
   */
  readonly comments: string[];
  /** The number of comment lines above the last empty line. */
  readonly apart: number;
  readonly scope: Scope;
}
type Scope = Pick<HbaRule, "name" | "roles" | "members">;
const noPrecedingComments = (): PrecedingComments => ({ comments: [], apart: 0, scope: {} });

function readHbaLine(
  text: string,
  preceding: PrecedingComments,
): Result<{ readonly rule: HbaRule } | { readonly above: PrecedingComments }, string> {
  const parsedLine = readLine(text);
  if (!parsedLine.ok) return parsedLine;
  const { fields, comment } = parsedLine.value;
  const commentText = comment?.trim() ?? "";
  if (fields.length === 0 && commentText.startsWith(SCOPE_COMMENT_PREFIX)) {
    const scope = readScope(commentText.slice(SCOPE_COMMENT_PREFIX.length));
    return scope.ok ? ok({ above: { ...preceding, scope: scope.value } }) : scope;
  }
  if (fields.length === 0 && comment === null)
    return ok({ above: { ...preceding, apart: preceding.comments.length } });
  if (commentText !== "" || fields.length === 0) preceding.comments.push(commentText);
  if (fields.length === 0) return ok({ above: preceding });
  if (commentText.startsWith(SCOPE_COMMENT_PREFIX))
    return err(`'# ${SCOPE_COMMENT_PREFIX}' must be on a line of its own, above its rule`);
  const rule = readRule(fields);
  if (!rule.ok) return rule;
  const checked = checkRule({
    ...rule.value,
    ...preceding.scope,
    comment: commentOf(preceding.comments, preceding.apart),
  });
  return checked.ok ? ok({ rule: checked.value }) : checked;
}

function readScope(text: string): Result<Scope, string> {
  let scope: Scope = {};
  for (const part of text.trim().split(/\s+/)) {
    const [name, value = ""] = part.split("=");
    const values = value.split(",").filter((each) => each !== "");
    const isRoles = name === "roles" && values.every((each) => HBA_ROLES.some((role) => role === each));
    if (values.length > 0 && isRoles) scope = { ...scope, roles: values as HbaRole[] };
    else if (values.length > 0 && name === "members") scope = { ...scope, members: values };
    else if (value !== "" && name === "name") scope = { ...scope, name: value };
    else
      return err(
        `'# ${SCOPE_COMMENT_PREFIX}' must be followed by name=NAME, roles=primary, roles=standby or members=NAME,NAME`,
      );
  }
  return ok(scope);
}

function readRule(fields: Fields): Result<HbaRule, string> {
  const [first, databases, users, ...rest] = fields;
  const firstWord = singleTokenText(first);
  if (firstWord === null) return err("a rule must begin with one connection type");
  if (/^include(_if_exists|_dir)?$/.test(firstWord))
    return err(`'${firstWord}' names another file, which is not replicated: write its rules here`);
  const type = HBA_TYPES.find((each) => each === firstWord);
  if (type === undefined)
    return err(`'${firstWord.slice(0, 40)}' is not a type of connection (${HBA_TYPES.join(", ")})`);
  if (databases === undefined) return err("the line ends before the databases");
  if (users === undefined) return err("the line ends before the users");
  const addressResult = type === "local" ? ok({ address: null, rest }) : readAddress(rest);
  if (!addressResult.ok) return addressResult;
  const { address, rest: afterAddress } = addressResult.value;
  const [methodField, ...optionFields] = afterAddress;
  const method = singleTokenText(methodField);
  if (method === null)
    return err(methodField === undefined ? "the line ends before the method" : "give only one method");
  const options = readOptions(optionFields.flat());
  if (!options.ok) return options;
  return ok({
    type,
    databases: databases.map(formatWithOriginalQuotes),
    users: users.map(formatWithOriginalQuotes),
    ...(address === null ? {} : { address }),
    method,
    options: options.value,
  });
}

function readAddress(fields: Fields): Result<{ readonly address: string; readonly rest: Fields }, string> {
  const [field, ...rest] = fields;
  if (field === undefined) return err("the line ends before the address");
  const address = singleTokenText(field);
  if (address === null) return err("a rule has one address: write a separate rule for each");
  const isKeyword = address === "all" || address === "samehost" || address === "samenet";
  if (isKeyword && field[0]?.isQuoted === true) return err(`"${address}" in quotes would be a host name`);
  const ip = parseIpAddress(address);
  if (ip === null) return ok({ address, rest });
  const [maskField, ...afterMask] = rest;
  const mask = prefixOfMask(singleTokenText(maskField) ?? "");
  if (mask === null || mask.bits !== ip.length * 8)
    return err(
      `'${address}' needs a prefix ('${address}/${ip.length * 8}' is this address alone) or a netmask`,
    );
  return ok({ address: `${address}/${mask.prefixLength}`, rest: afterMask });
}

function readOptions(tokens: readonly Token[]): Result<Readonly<Record<string, string>>, string> {
  const options: Record<string, string> = {};
  for (const { text } of tokens) {
    const separatorIndex = text.indexOf("=");
    if (separatorIndex < 1) return err(`'${text.slice(0, 40)}' is not an option: must be name=value`);
    const name = text.slice(0, separatorIndex);
    if (Object.hasOwn(options, name)) return err(`the option ${name.slice(0, 40)} is given twice`);
    options[name] = text.slice(separatorIndex + 1);
  }
  return ok(options);
}

/** Returns the text of a field that has exactly one token, and null for any other field. */
function singleTokenText(field: readonly Token[] | undefined): string | null {
  return field?.length === 1 ? (field[0]?.text ?? null) : null;
}

/** Formats a token with the quotes that it had. `checkRule` later removes the quotes that have no effect. */
function formatWithOriginalQuotes({ text, isQuoted }: Token): string {
  return formatToken(text, isQuoted);
}

/** The part of a rule that PostgreSQL reads. */
export type RuleLine = Pick<HbaRule, "type" | "databases" | "users" | "method"> & {
  readonly address?: string | undefined;
  readonly options?: HbaRule["options"] | undefined;
};

/**
 * Renders the lines of a rule: its comment, a `# guacamole:` line with its name, roles and members, and last
 * the rule itself.
 */
export function renderRule(rule: HbaRule): readonly string[] {
  const { name, roles, members, comment, type, databases, users, address, method, options, ...rest } = rule;
  assertAllFieldsHandled(rest);
  const scope = [
    ...(name === undefined ? [] : [`name=${name}`]),
    ...(roles === undefined ? [] : [`roles=${roles.join(",")}`]),
    ...(members === undefined ? [] : [`members=${members.join(",")}`]),
  ];
  return [
    ...(comment === undefined ? [] : comment.split("\n").map(renderComment)),
    ...(scope.length === 0 ? [] : [`# ${SCOPE_COMMENT_PREFIX} ${scope.join(" ")}`]),
    renderRuleLine({ type, databases, users, address, method, options }),
  ];
}

/** Renders the one line of a rule that PostgreSQL reads. */
export function renderRuleLine({ type, databases, users, address, method, options = {} }: RuleLine): string {
  const columns = [
    type.padEnd(8),
    databases.join(",").padEnd(12),
    users.join(",").padEnd(20),
    ...(type === "local" ? ["".padEnd(18)] : [(address ?? "").padEnd(18)]),
    method,
    ...Object.entries(options).map(([name, value]) => renderOption(name, value)),
  ];
  return columns.join("  ").trimEnd();
}

function renderOption(name: string, value: string): string {
  return formatToken(`${name}=${value}`, false);
}

/**
 * Renders one comment line. A trailing backslash gets a space after it, because it would otherwise join the
 * next line to the comment.
 */
function renderComment(line: string): string {
  return line === "" ? "#" : `# ${line}${line.endsWith("\\") ? " " : ""}`;
}

/** Renders a `pg_hba.conf` with these rules. */
export function renderHbaText(rules: readonly HbaRule[]): string {
  return rules.flatMap((rule) => [...renderRule(rule), ""]).join("\n");
}

/**
 * Parses the text of a `pg_ident.conf`. Entries have no comments, so comments are dropped, except that `#
 * guacamole: name=…` names the next entry.
 */
export function parseIdent(text: string): Result<readonly IdentMap[], readonly LineError[]> {
  const maps: IdentMap[] = [];
  const faults: LineError[] = [];
  let preceding: EntryName = {};
  for (const { line, text: lineText } of logicalLinesOf(text)) {
    const parsedLine = readIdentLine(lineText, preceding);
    if (!parsedLine.ok) faults.push({ line, message: `${parsedLine.error}${hiddenCharacterHint(lineText)}` });
    else if ("entry" in parsedLine.value) maps.push(parsedLine.value.entry);
    preceding = parsedLine.ok && "above" in parsedLine.value ? parsedLine.value.above : {};
  }
  return faults.length > 0 ? err(faults) : ok(maps);
}

type EntryName = Pick<IdentMap, "name">;

function readIdentLine(
  text: string,
  preceding: EntryName,
): Result<{ readonly entry: IdentMap } | { readonly above: EntryName }, string> {
  const parsedLine = readLine(text);
  if (!parsedLine.ok) return parsedLine;
  const { fields, comment } = parsedLine.value;
  if (fields.length === 0) {
    const nameResult = readEntryName(comment?.trim() ?? "");
    return nameResult.ok ? ok({ above: { ...preceding, ...nameResult.value } }) : nameResult;
  }
  const [map, systemUser, databaseUser, ...rest] = fields.map((field) =>
    field.length === 1 && field[0] !== undefined ? formatWithOriginalQuotes(field[0]) : null,
  );
  if (map == null || systemUser == null || databaseUser == null || rest.length > 0)
    return err("a line must have three fields: a map, a system user and a database user");
  const entry = checkIdentMap({ ...preceding, map, systemUser, databaseUser });
  return entry.ok ? ok({ entry: entry.value }) : entry;
}

function readEntryName(comment: string): Result<EntryName, string> {
  if (!comment.startsWith(SCOPE_COMMENT_PREFIX)) return ok({});
  const scope = readScope(comment.slice(SCOPE_COMMENT_PREFIX.length));
  if (!scope.ok) return scope;
  const { name, ...others } = scope.value;
  return name === undefined || Object.keys(others).length > 0
    ? err(
        `for an entry of a map, '# ${SCOPE_COMMENT_PREFIX}' can only be followed by name=NAME: entries apply on every member`,
      )
    : ok({ name });
}

/** Renders a line of `pg_ident.conf`. */
export function renderIdentLine({ map, systemUser, databaseUser }: IdentMap): string {
  return [map.padEnd(18), systemUser.padEnd(30), databaseUser].join("  ");
}

/** Returns the token of a name that has already been validated. */
export function tokenOf(name: string): Token {
  const token = readToken(name);
  return token.ok ? token.value : { text: name, isQuoted: false };
}
