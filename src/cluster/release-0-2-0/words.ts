/** Phrases that several sentences of release 0.2.0 share. They must never change (see `answers.ts`). */
import type { SyncStandbysFields } from "../history/event-fields.ts";

/** Formats the synchronous standbys, for example as `any 1 of m2, m3` or `none`. */
export function cohortText({ standbys, k, isLeased }: SyncStandbysFields): string {
  if (isLeased) return "none, under a lease";
  if (standbys === "") return k === 0 ? "none" : `any ${k} of nobody yet`;
  return k === 0 ? `none of ${standbys}` : `any ${k} of ${standbys}`;
}

/** Formats a shortened list. `names` holds the first names, and `unnamed` is the number of omitted names. */
export function listText(names: string, unnamed: number): string {
  return unnamed === 0 ? names : `${names} and ${unnamed} more`;
}

/**
 * Formats the target of a switchover. A null target means the standby that is best when the switchover
 * starts.
 */
export function targetText(to: string | null): string {
  return to ?? "whoever is best then";
}

/** Formats a certificate authority as the first characters of its fingerprint. */
export function authorityText(fingerprint: string): string {
  return `${fingerprint.slice(0, 16)}…`;
}

/**
 * Formats the clause about join tokens that became invalid because they name the former certificate
 * authority.
 */
export function endedTokensText(count: number): string {
  return count === 0 ? "" : `; ${count} join tokens that name the former one have ended: make new ones`;
}

/** Formats what happens to a member in a planned restart. */
export function restartText(method: "standby" | "in-place"): string {
  return method === "in-place" ? "is being started again in place" : "is being started again";
}
