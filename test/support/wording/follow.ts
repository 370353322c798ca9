/** What a recording becomes when the source has changed. These functions are pure; `test/tidy/wording.test.ts` reads and writes the files. */

import {
  formatMessage,
  formatQuotation,
  type Hole,
  isHole,
  type Piece,
  parseQuotation,
  type Quotation,
  quotedPieces,
} from "./notation.ts";
import type { Recording } from "./recordings.ts";

export type Message = readonly Piece[];

export interface Sources {
  /** The messages of each source file, in the file's order. */
  readonly now: ReadonlyMap<string, readonly Message[]>;
  /** The messages that the file had in the last commit in which it had this one. Null: it never had. */
  readonly whenItHad: (path: string, message: Message) => readonly Message[] | null;
}

export type Followed = Recording | { readonly problem: string };

/** The share of its words that a message must have in common with another to be taken for it, where its place does not decide. */
const LIKENESS_MIN = 0.4;

export function follow(recording: Recording, { now, whenItHad }: Sources): Followed {
  const quotation = parseQuotation(recording.text);
  const isSame = sameAs(quotation.pieces);
  const own = now.get(recording.path) ?? [];
  if (own.some(isSame)) return recording;

  const before = whenItHad(recording.path, quotation.pieces);
  const change = before === null ? { gone: [], come: own } : changeAround(before, own, isSame);
  const inItsPlace =
    change.gone.length === change.come.length ? change.come[change.gone.findIndex(isSame)] : undefined;
  const movedTo = [...now].find(([, messages]) => messages.some(isSame))?.[0];
  if (inItsPlace === undefined && before !== null && movedTo !== undefined)
    return { ...recording, path: movedTo };

  // A line that a person has added has only the quoted words, so no commit had it as a message.
  const completed = before === null ? own.flatMap((message) => findAgain(quotation, message) ?? []) : [];
  if (completed.length > 1)
    return { problem: "several messages of the file have these words; write out the whole of one" };
  if (completed[0] !== undefined) return { ...recording, text: formatQuotation(completed[0]) };

  const successor = inItsPlace ?? mostAlike(quotation.pieces, change.come);
  if (successor === undefined)
    return { problem: "the file has no such message, and none has clearly taken its place" };
  const quoted = quoteAgain(quotation, successor);
  if (quoted === null)
    return { problem: `the values that tests give do not fit its new words: ${formatMessage(successor)}` };
  return { ...recording, text: formatQuotation(quoted) };
}

export function sameAs(message: Message): (other: Message) => boolean {
  const text = formatMessage(message);
  return (other) => other.length === message.length && formatMessage(other) === text;
}

/** The messages that have gone and come between the nearest two that have stayed. */
function changeAround(
  before: readonly Message[],
  now: readonly Message[],
  isSame: (message: Message) => boolean,
): { readonly gone: readonly Message[]; readonly come: readonly Message[] } {
  const [old, current] = [before.map(formatMessage), now.map(formatMessage)];
  const isOnceIn = (texts: readonly string[], text: string) =>
    texts.filter((each) => each === text).length === 1;
  const isLandmark = (text: string) => isOnceIn(old, text) && isOnceIn(current, text);
  const at = before.findIndex(isSame);
  const [above, below] = [old.slice(0, at).findLast(isLandmark), old.slice(at).find(isLandmark)];
  const between = (messages: readonly Message[], texts: readonly string[]) =>
    messages.slice(
      above === undefined ? 0 : texts.indexOf(above) + 1,
      below === undefined ? undefined : texts.indexOf(below),
    );
  return { gone: between(before, old), come: between(now, current) };
}

function mostAlike(message: Message, candidates: readonly Message[]): Message | undefined {
  const [best, second] = candidates
    .map((candidate) => ({ candidate, likeness: likeness(message, candidate) }))
    .toSorted((one, other) => other.likeness - one.likeness);
  const isClear = best !== undefined && best.likeness >= LIKENESS_MIN && best.likeness !== second?.likeness;
  return isClear ? best.candidate : undefined;
}

function likeness(one: Message, other: Message): number {
  const [ours, theirs] = [wordsOf(one), wordsOf(other)];
  return ours.intersection(theirs).size / Math.max(1, ours.size, theirs.size);
}

function wordsOf(pieces: Message): ReadonlySet<string> {
  return new Set(
    pieces
      .map((piece) => (isHole(piece) ? " " : piece.toLowerCase()))
      .join("")
      .match(/[a-z]+/g),
  );
}

/** The quoted words as they are, in another message. */
function findAgain(quotation: Quotation, message: Message): Quotation | null {
  const quoted = quotedPieces(quotation);
  const fits = (piece: Piece, other: Piece | undefined) =>
    isHole(piece) ? isHole(other) && [other.label, ""].includes(piece.label) : piece === other;
  const start = message.findIndex((_, from) => quoted.every((piece, at) => fits(piece, message[from + at])));
  if (start < 0) return null;
  const pieces = message.map((piece, at) => {
    const given = quoted[at - start];
    return isHole(piece) && isHole(given) ? { ...piece, value: given.value } : piece;
  });
  return { pieces, start, end: start + quoted.length };
}

/** Null: no stretch of the new message has words and all the values that tests give. */
function quoteAgain(old: Quotation, message: Message): Quotation | null {
  const unchanged = findAgain(old, message);
  // Tests may compare with a message's beginning or end, so a quotation that reached one must still reach it.
  const keepsItsEnds =
    (old.start > 0 || unchanged?.start === 0) &&
    (old.end < old.pieces.length || unchanged?.end === message.length);
  if (unchanged !== null && keepsItsEnds) return unchanged;

  const given = quotedPieces(old).filter(isHole);
  const pieces = message.map((piece) =>
    isHole(piece) ? { ...piece, value: valueFor(piece, message, old) } : piece,
  );
  const hasValue = (stretch: Quotation, { value }: Hole) =>
    quotedPieces(stretch).some((piece) => isHole(piece) && piece.value === value);
  const rank = (stretch: Quotation) =>
    wordsOf(quotedPieces(stretch)).intersection(wordsOf(quotedPieces(old))).size +
    wordsOf(quotedPieces(stretch)).size / 100;
  const [best = null] = stretchesOf(pieces)
    .filter((stretch) => rank(stretch) > 0 && given.every((hole) => hasValue(stretch, hole)))
    .toSorted((one, other) => rank(other) - rank(one));
  return best === null ? null : withValuesOnlyInside(trimmedLike(old, best));
}

/** A value stays with its expression. Only an expression that was renamed is known by its place. */
function valueFor(hole: Hole, message: Message, old: Quotation): number | null {
  const [before, now] = [old.pieces.filter(isHole), message.filter(isHole)];
  const named = before.filter(({ label }) => label === hole.label);
  if (named.length > 0) return named.find(({ value }) => value !== null)?.value ?? null;
  const inItsPlace = before.length === now.length ? before[now.indexOf(hole)] : undefined;
  return inItsPlace === undefined || now.some(({ label }) => label === inItsPlace.label)
    ? null
    : inItsPlace.value;
}

/** The parts of a message between the expressions for which tests give no value. */
function stretchesOf(pieces: Message): readonly Quotation[] {
  const gaps = pieces.flatMap((piece, at) => (isHole(piece) && piece.value === null ? [at] : []));
  return [-1, ...gaps].map((gap, count) => ({ pieces, start: gap + 1, end: gaps[count] ?? pieces.length }));
}

/** Tests often trim what they compare. So a quotation begins or ends with white space only if the old one did. */
function trimmedLike(old: Quotation, { pieces, start, end }: Quotation): Quotation {
  const isBlank = (piece: Piece | undefined) => typeof piece === "string" && piece.trim() === "";
  const [before, now] = [quotedPieces(old), pieces.slice(start, end)];
  return {
    pieces,
    start: isBlank(before[0]) ? start : start + now.findIndex((piece) => !isBlank(piece)),
    end: isBlank(before.at(-1)) ? end : start + now.findLastIndex((piece) => !isBlank(piece)) + 1,
  };
}

function withValuesOnlyInside({ pieces, start, end }: Quotation): Quotation {
  const isInside = (at: number) => at >= start && at < end;
  return {
    start,
    end,
    pieces: pieces.map((piece, at) => (isHole(piece) && !isInside(at) ? { ...piece, value: null } : piece)),
  };
}
