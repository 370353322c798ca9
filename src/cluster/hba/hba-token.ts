/**
 * Splits a line of `pg_hba.conf` or `pg_ident.conf` into tokens. Quotes, commas and comments are handled as
 * in PostgreSQL's `hba.c`.
 */
import { err, ok, type Result } from "../../base/result.ts";

export interface Token {
  readonly text: string;
  /** True if the token starts with a quote, which makes it an ordinary name and never a keyword. */
  readonly isQuoted: boolean;
}

export interface TokenLine {
  /** The fields of the line. Each field is a list of tokens that were separated by commas. */
  readonly fields: readonly (readonly Token[])[];
  /** The text after `#`, or null if the line has no comment. */
  readonly comment: string | null;
}

/** Splits a line into its fields and its comment. The error says what is wrong with the line. */
export function readLine(line: string): Result<TokenLine, string> {
  const fields: Token[][] = [];
  let position = 0;
  let continuesField = false;
  while (position < line.length) {
    const next = nextToken(line, position);
    if (!next.ok) return next;
    const { token, end, hasComma, comment } = next.value;
    if (token !== null) {
      if (continuesField) fields.at(-1)?.push(token);
      else fields.push([token]);
      continuesField = hasComma;
    }
    if (comment !== null) return ok({ fields, comment });
    position = end;
  }
  return ok({ fields, comment: null });
}

/** Parses a text that must consist of exactly one token. */
export function readToken(text: string): Result<Token, string> {
  const excerpt = text.slice(0, 80);
  if (/[\0\n\r]/.test(text)) return err("a name must be on one line");
  const line = readLine(text);
  if (!line.ok) return line;
  const [field, ...otherFields] = line.value.fields;
  const [token, ...rest] = field ?? [];
  const isSingleToken =
    token !== undefined && otherFields.length === 0 && rest.length === 0 && line.value.comment === null;
  if (!isSingleToken || /^[,\s]|[,\s]$/.test(text))
    return err(`'${excerpt}' is not one name: put double quotes around a name with spaces, commas or '#'`);
  return ok(token);
}

/**
 * Formats a token, with quotes where it needs them.
 * @param isLiteral forces quotes, so that the text is not read as a keyword.
 */
export function formatToken(text: string, isLiteral: boolean): string {
  // The plus sign stays outside the quotes. Inside them it would be part of a role's name, instead of
  // selecting the role's members.
  if (!isLiteral && /^\+./.test(text)) return `+${formatToken(text.slice(1), false)}`;
  const needsQuotes = isLiteral || text === "" || /[\s,#"]/.test(text) || text.endsWith("\\");
  return needsQuotes ? `"${text.replaceAll('"', '""')}"` : text;
}

interface NextToken {
  readonly token: Token | null;
  readonly end: number;
  readonly hasComma: boolean;
  readonly comment: string | null;
}

function isBlank(character: string): boolean {
  return character === " " || character === "\t" || character === "\r";
}

/**
 * Reads the next token, following `next_token` in `hba.c` step by step. Inside quotes, two quotes stand for
 * one.
 */
function nextToken(line: string, from: number): Result<NextToken, string> {
  let position = from;
  while (position < line.length && (isBlank(line.charAt(position)) || line.charAt(position) === ","))
    position += 1;
  let text = "";
  let [isInQuotes, wasQuote, isQuoted, isEmpty] = [false, false, false, true];
  for (; position < line.length; position += 1) {
    const character = line.charAt(position);
    if (isBlank(character) && !isInQuotes) break;
    if (character === "#" && !isInQuotes) {
      const comment = line.slice(position + 1);
      return ok({ token: isEmpty ? null : { text, isQuoted }, end: line.length, hasComma: false, comment });
    }
    if (character === "," && !isInQuotes)
      return ok({ token: { text, isQuoted }, end: position + 1, hasComma: true, comment: null });
    if (character !== '"' || wasQuote) text += character;
    wasQuote = isInQuotes && character === '"' ? !wasQuote : false;
    if (character === '"') {
      isInQuotes = !isInQuotes;
      if (text === "" && isEmpty) isQuoted = true;
    }
    isEmpty = false;
  }
  if (isInQuotes) return err("a double quote is not closed");
  return ok({ token: isEmpty ? null : { text, isQuoted }, end: position, hasComma: false, comment: null });
}
