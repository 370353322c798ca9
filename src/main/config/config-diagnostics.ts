/** Helps to find an error in a configuration file: the line of a key, and the nearest valid key. */

import { hiddenCharacter } from "../../base/plain-text.ts";

/** The line of `section.key` (or of a key without a section, or of a section) in a TOML text, from 1. Null: not found. */
export function findKeyLine(text: string, key: string): number | null {
  const [first = "", second] = key.split(".");
  let section = "";
  for (const [index, line] of text.split("\n").entries()) {
    const header = /^\s*\[+\s*"?([^\]"]+?)"?\s*\]+/.exec(line)?.[1];
    if (header !== undefined) {
      section = header;
      if (header === key) return index + 1;
      continue;
    }
    const name = /^\s*"?([A-Za-z0-9_.-]+)"?\s*=/.exec(line)?.[1];
    if (name === undefined) continue;
    const full = section === "" ? name : `${section}.${name}`;
    if (full === key || (second !== undefined && section === "" && name === first)) return index + 1;
  }
  return null;
}

/** Common mistakes in a line that is not TOML. */
export function hintFor(line: string): string {
  const hidden = hiddenCharacter(line);
  if (hidden !== null) return `: ${hidden} is in that line, type a blank instead`;
  return /=\s*[^\s"'[{\d]/.test(line) ? ": text stands in double quotes" : "";
}

/** The most similar candidate, if it differs by one or two typing errors. Null: there is none. */
export function nearest(word: string, candidates: readonly string[]): string | null {
  const tail = word.split(".").at(-1) ?? word;
  let best: string | null = null;
  let bestDistance = Math.max(2, Math.floor(word.length / 4)) + 1;
  for (const candidate of candidates) {
    // A valid key in the wrong section also counts as similar.
    const sameTail = candidate.split(".").at(-1) === tail ? 1 : Number.POSITIVE_INFINITY;
    // The distance is at least the difference in length, which spares comparing a word of a megabyte.
    const isFar = Math.abs(word.length - candidate.length) >= bestDistance;
    const distance = Math.min(isFar ? bestDistance : editDistance(word, candidate), sameTail);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/** Levenshtein distance: how many letters must be added, removed or changed. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (const [i, letter] of [...a].entries()) {
    const next = [i + 1];
    for (const [j, other] of [...b].entries()) {
      const changed = (row[j] ?? 0) + Number(letter !== other);
      next.push(Math.min(changed, (row[j + 1] ?? 0) + 1, (next[j] ?? 0) + 1));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}
