/** Phrases that several of the API's sentences share. */
import type { SyncStandbysFields } from "../../cluster/history/event-fields.ts";

type Fields = Readonly<Record<string, string | number | boolean | null>>;

/**
 * Looks up a code in a table of formatting functions, and calls that function with the fields. Returns
 * undefined if the table lacks the code, which means that a newer release wrote the code.
 */
export function formatByCode<Formatted>(
  table: Readonly<Record<string, unknown>>,
  code: string,
  fields: Fields,
): Formatted | undefined {
  if (!Object.hasOwn(table, code)) return undefined;
  return (table[code] as (fields: Fields) => Formatted)(fields);
}

/** Formats the synchronous standbys, for example as `any 1 of m2, m3` or `none`. */
export function syncStandbysText({ standbys, k, isLeased }: SyncStandbysFields): string {
  if (isLeased) return "none, under a lease";
  if (standbys === "") return k === 0 ? "none" : `any ${k} of nobody yet`;
  return k === 0 ? `none of ${standbys}` : `any ${k} of ${standbys}`;
}

/** Formats the first names of a longer list, followed by the number of names that are left out. */
export function listText(names: string, omittedCount: number): string {
  return omittedCount === 0 ? names : `${names} and ${omittedCount} more`;
}

/** Formats the target of a switchover. A null target means the best standby at the time of the switchover. */
export function switchoverTargetText(to: string | null): string {
  return to ?? "the best standby at that time";
}

/** Shortens a CA's fingerprint to its first 16 characters, which are enough to distinguish CAs. */
export function authorityText(fingerprint: string): string {
  return `${fingerprint.slice(0, 16)}…`;
}

/**
 * Formats an event of a newer release, for which this release has no sentence: `primary.blessed (member: m1,
 * epoch: 3)`.
 */
export function unknownCodeText(code: string, fields: Fields): string {
  const pairs = Object.entries(fields).map(([name, value]) => `${name}: ${value}`);
  return pairs.length === 0 ? code : `${code} (${pairs.join(", ")})`;
}
