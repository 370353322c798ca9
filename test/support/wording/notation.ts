/**
 * How a message of the product is written in `test/wording`: on one line, with `{name}` for each expression of its template. The words that
 * tests quote stand in square brackets, and `{name#1}` among them is the first value that the test gives:
 *
 *     [there is no system user '{user#1}']; create it on {host}
 *
 * A backslash precedes a bracket, a brace or a backslash of the message itself. `\n` is a line break, and `\s` a blank at either end.
 */

/** An expression of a template. `value` counts from 1, and is null if tests give none. */
export interface Hole {
  readonly label: string;
  readonly value: number | null;
}

/** A single character of a message, or a hole. */
export type Piece = string | Hole;

/** A message, and its pieces from `start` up to `end`, which tests quote. */
export interface Quotation {
  readonly pieces: readonly Piece[];
  readonly start: number;
  readonly end: number;
}

const ESCAPED: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", s: " " };
const TOKEN = /\\(.)|\{([^}#]*)(?:#(\d+))?\}|./gsu;

/** @throws {Error} unless the text has one pair of brackets, with something between them. */
export function parseQuotation(text: string): Quotation {
  const pieces: Piece[] = [];
  const brackets: number[] = [];
  for (const [token, escaped, label, value] of text.matchAll(TOKEN)) {
    if (escaped !== undefined) pieces.push(ESCAPED[escaped] ?? escaped);
    else if (label !== undefined) pieces.push({ label, value: value === undefined ? null : Number(value) });
    else if (token === "[" || token === "]") brackets.push(pieces.length);
    else pieces.push(token);
  }
  const [start = 0, end = 0] = brackets;
  if (brackets.length !== 2 || start === end) throw new Error(`one part must stand in [brackets]: ${text}`);
  return { pieces, start, end };
}

export function formatQuotation({ pieces, start, end }: Quotation): string {
  const [before, quoted, after] = [pieces.slice(0, start), pieces.slice(start, end), pieces.slice(end)];
  return `${formatPieces(before)}[${formatPieces(quoted)}]${formatPieces(after)}`.replace(/^ | $/g, "\\s");
}

/** Two messages are the same if this is: it leaves out which values tests give. */
export function formatMessage(pieces: readonly Piece[]): string {
  return formatPieces(pieces.map((piece) => (isHole(piece) ? { ...piece, value: null } : piece)));
}

export function quotedPieces({ pieces, start, end }: Quotation): readonly Piece[] {
  return pieces.slice(start, end);
}

export function isHole(piece: Piece | undefined): piece is Hole {
  return typeof piece === "object";
}

function formatPieces(pieces: readonly Piece[]): string {
  return pieces.map(formatPiece).join("");
}

function formatPiece(piece: Piece): string {
  if (isHole(piece)) return piece.value === null ? `{${piece.label}}` : `{${piece.label}#${piece.value}}`;
  if ("[]{}\\".includes(piece)) return `\\${piece}`;
  return "\n\r\t".includes(piece) ? JSON.stringify(piece).slice(1, -1) : piece;
}
