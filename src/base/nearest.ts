/** Suggests the name that a user may have meant when they mistyped a name. */

/**
 * Returns the sentence " Did you mean '…'?", with a leading space, for the candidate that is most similar to
 * `word`. Returns an empty string if no candidate is similar, or if that candidate is `word` itself.
 */
export function didYouMean(word: string, candidates: readonly string[]): string {
  const suggestion = mostSimilarName(word, candidates);
  return suggestion === null || suggestion === word ? "" : ` Did you mean '${suggestion}'?`;
}

/**
 * Returns the candidate that is most similar to `word`, or null if none is similar enough. A candidate may
 * differ by two typing errors, or by a quarter of the word's length if that is more.
 */
export function mostSimilarName(word: string, candidates: readonly string[]): string | null {
  const lastPart = word.split(".").at(-1) ?? word;
  let best: string | null = null;
  let bestDistance = Math.max(2, Math.floor(word.length / 4)) + 1;
  for (const candidate of candidates) {
    // A dotted key with the same last part also counts as similar, because the user may have put a valid key
    // in the wrong section.
    const lastPartDistance = candidate.split(".").at(-1) === lastPart ? 1 : Number.POSITIVE_INFINITY;
    // The edit distance is at least the difference in length. Checking the lengths first avoids computing the
    // distance for a huge word.
    const isLengthTooDifferent = Math.abs(word.length - candidate.length) >= bestDistance;
    const distance = Math.min(
      isLengthTooDifferent ? bestDistance : editDistance(word, candidate),
      lastPartDistance,
    );
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/**
 * Returns the Levenshtein distance, which is the number of letters that must be added, removed or changed to
 * turn `a` into `b`.
 */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (const [i, letter] of [...a].entries()) {
    const nextRow = [i + 1];
    for (const [j, otherLetter] of [...b].entries()) {
      const substitutionCost = (row[j] ?? 0) + Number(letter !== otherLetter);
      nextRow.push(Math.min(substitutionCost, (row[j + 1] ?? 0) + 1, (nextRow[j] ?? 0) + 1));
    }
    row = nextRow;
  }
  return row[b.length] ?? 0;
}
