/** Checks whether two lists have the same items, in any order. Neither list may contain duplicates. */
export function isSameSet(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && new Set(a).isSubsetOf(new Set(b));
}
