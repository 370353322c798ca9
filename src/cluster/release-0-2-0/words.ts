/** What several sentences of release 0.2.0 have in common. It may never change (`answers.ts`). */
import type { CohortFields } from "../history/event-fields.ts";

/** `any 1 of m2, m3`, or `none`. */
export function cohortText({ standbys, k, isLeased }: CohortFields): string {
  if (isLeased) return "none, under a lease";
  if (standbys === "") return k === 0 ? "none" : `any ${k} of nobody yet`;
  return k === 0 ? `none of ${standbys}` : `any ${k} of ${standbys}`;
}

/** Names of which only the first are told. */
export function listText(names: string, unnamed: number): string {
  return unnamed === 0 ? names : `${names} and ${unnamed} more`;
}

/** Who is to be primary; null: the best standby at that time. */
export function targetText(to: string | null): string {
  return to ?? "whoever is best then";
}

/** An authority by the beginning of its fingerprint. */
export function authorityText(fingerprint: string): string {
  return `${fingerprint.slice(0, 16)}…`;
}

/** Join tokens that ended with the authority that they name. */
export function endedTokensText(count: number): string {
  return count === 0 ? "" : `; ${count} join tokens that name the former one have ended: make new ones`;
}

/** What happens to a member in a planned restart. */
export function restartText(method: "standby" | "in-place"): string {
  return method === "in-place" ? "is being started again in place" : "is being started again";
}
