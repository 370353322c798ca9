/** Name and scopes of a caller, from the claims of a verified token. */

import { isRecord, own } from "../../base/records.ts";
import type { IdentityProvider, Scope } from "../../cluster/identity/identity.ts";

export type Claims = Readonly<Record<string, unknown>>;

/** Claims whose text is a list of words (RFC 8693 §4.2). */
const WORDS: ReadonlySet<string> = new Set(["scope", "scp"]);

/** The scopes of all rules that match these claims. */
export function scopesOf({ scopes }: IdentityProvider, claims: Claims): readonly Scope[] {
  const given = scopes.filter(({ claim, value }) => valuesOf(claims, claim).includes(value));
  return [...new Set(given.map(({ scope }) => scope))];
}

const NAME_CHARACTERS_MAX = 100;

/** The person's name; null if the token has none, or one with control characters. */
export function nameOf({ nameClaim }: IdentityProvider, claims: Claims): string | null {
  if (nameClaim === undefined) return null;
  const name = claimOf(claims, nameClaim);
  if (typeof name !== "string" || name === "" || /[\p{Cc}\p{Cf}\u2028\u2029]/u.test(name)) return null;
  return name.slice(0, NAME_CHARACTERS_MAX);
}

function valuesOf(claims: Claims, claim: string): readonly string[] {
  // Unverified addresses are ignored: users can set them freely.
  if (claim === "email" && claims["email_verified"] !== true) return [];
  const value = claimOf(claims, claim);
  if (typeof value === "string") return WORDS.has(claim) ? value.split(" ") : [value];
  return Array.isArray(value) ? value.filter((each) => typeof each === "string") : [];
}

/** Finds a claim by its name, which may contain dots, or by a path. */
function claimOf(claims: Claims, claim: string): unknown {
  if (Object.hasOwn(claims, claim)) return claims[claim];
  return claim.split(".").reduce<unknown>((at, key) => {
    return isRecord(at) ? own(at, key) : undefined;
  }, claims);
}
