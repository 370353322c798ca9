/** Finds the name that somebody may have meant. */

/** A sentence that names the most similar candidate, after a space. Empty: there is none. */
export function didYouMean(word: string, candidates: readonly string[]): string {
  const meant = nearest(word, candidates);
  return meant === null || meant === word ? "" : ` Did you mean '${meant}'?`;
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
