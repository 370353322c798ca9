/** Phrases that several sentences share. */
import type { CohortFields } from "../../cluster/history/event-fields.ts";

type Fields = Readonly<Record<string, string | number | boolean | null>>;

/** Looks up a code's sentence. Undefined: a newer release wrote the code. */
export function lookUp<Made>(
  table: Readonly<Record<string, unknown>>,
  code: string,
  fields: Fields,
): Made | undefined {
  if (!Object.hasOwn(table, code)) return undefined;
  return (table[code] as (fields: Fields) => Made)(fields);
}

/** `any 1 of m2, m3`, or `none`. */
export function cohortText({ standbys, k, isLeased }: CohortFields): string {
  if (isLeased) return "none, under a lease";
  if (standbys === "") return k === 0 ? "none" : `any ${k} of nobody yet`;
  return k === 0 ? `none of ${standbys}` : `any ${k} of ${standbys}`;
}

/** The first names of a longer list. */
export function listText(names: string, unnamed: number): string {
  return unnamed === 0 ? names : `${names} and ${unnamed} more`;
}

/** The target of a switchover; null: the best standby at that time. */
export function targetText(to: string | null): string {
  return to ?? "the best standby at that time";
}

/** The beginning of a fingerprint, which is enough to tell CAs apart. */
export function authorityText(fingerprint: string): string {
  return `${fingerprint.slice(0, 16)}…`;
}

/** An event without a sentence, from a newer release: `primary.blessed (member: m1, epoch: 3)`. */
export function codeText(code: string, fields: Fields): string {
  const told = Object.entries(fields).map(([name, value]) => `${name}: ${value}`);
  return told.length === 0 ? code : `${code} (${told.join(", ")})`;
}
