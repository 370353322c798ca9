/** Limits the number of entries in one map of a role's or a database's declaration. */

const ENTRIES_MAX = 10_000;

/**
 * Returns a sentence if there are too many entries, and null otherwise. An entry that only removes something
 * (null, `none` or no privileges) stays in the spec after its work is done, so it is not counted.
 */
export function validateEntryCount(
  what: string,
  entries: readonly unknown[],
  max = ENTRIES_MAX,
): string | null {
  const isRemoval = (entry: unknown) =>
    entry === null || entry === "none" || (Array.isArray(entry) && entry.length === 0);
  const count = entries.filter((entry) => !isRemoval(entry)).length;
  return count > max ? `it has ${count} ${what}, and the limit is ${max}` : null;
}
