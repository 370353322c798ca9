/** Verifies a token of an identity provider with `jose`, and applies the configured rules. */

import {
  decodeJwt,
  decodeProtectedHeader,
  errors,
  type JWTPayload,
  type JWTVerifyGetKey,
  jwtVerify,
  type ProtectedHeaderParameters,
} from "jose";
import { requireShallowJson, TOO_DEEP_MESSAGE, TooDeepError } from "../../base/nesting.ts";
import { isRecord, ownProperty } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { authorOf, type IdentityProvider, type Scope } from "../../cluster/identity/identity.ts";
import type { IssuerKeys } from "./issuer-keys.ts";

type Claims = Readonly<Record<string, unknown>>;

/** The claims whose value is a space-separated list (RFC 8693 §4.2). */
const SPACE_SEPARATED_CLAIMS: ReadonlySet<string> = new Set(["scope", "scp"]);

const NAME_CHARACTERS_MAX = 100;

/** The caller that a valid token of an identity provider stands for. */
export interface TokenIdentity {
  readonly provider: string;
  /** The caller's identity for the audit trail, in the form `issuer#subject`. */
  readonly by: string;
  readonly name: string | null;
  /** The scopes that the provider's rules grant to the token. Empty if no rule matches. */
  readonly scopes: readonly Scope[];
  /**
   * The time at which the token expires or exceeds the provider's maximum age, without the clock tolerance.
   */
  readonly endsAtMs: number;
}

/** The reason why a token is refused. */
export interface TokenRefusal {
  /**
   * `expired` means that the token was valid, but has expired or is too old. `no-keys` means that the
   * provider's keys are missing, so the token cannot be checked at present. `invalid` covers every other
   * reason.
   */
  readonly kind: "expired" | "no-keys" | "invalid";
  /** The reason as a sentence for the log. It contains nothing of the token except its issuer. */
  readonly why: string;
  /**
   * The caller's identity, in the form `issuer#subject`. Null unless the signature was verified and the token
   * has a valid subject.
   */
  readonly by: string | null;
}

/** Matches a signed JWT, which has three parts in base64url. Guacamole's own tokens have a different form. */
const COMPACT_JWT = /^[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+$/;

/** Checks whether a bearer token has the form of an identity provider's token, which is a signed JWT. */
export function isSignedToken(bearer: string): boolean {
  return COMPACT_JWT.test(bearer);
}

/**
 * The accepted values of the `typ` header: those of an ID token, and of an access token of RFC 9068.
 * Providers sign other tokens with the same keys, for example logout tokens.
 */
const ACCEPTED_TOKEN_TYPES: ReadonlySet<string> = new Set(["jwt", "at+jwt", "application/at+jwt"]);
/** Matches a valid `sub` claim, which has at most 255 ASCII characters (OpenID Connect Core 1.0, §2). */
const VALID_SUBJECT = /^[\x20-\x7e]{1,255}$/;

/**
 * Verifies a token against the provider that its `iss` claim names, and returns the caller's identity and
 * scopes.
 *
 * @param keys the cache that fetches the issuer's keys if they are missing or too old.
 * @param wallMs the time by this member's wall clock.
 */
export async function identifyByToken(
  jwt: string,
  providers: readonly IdentityProvider[],
  keys: IssuerKeys,
  wallMs: number,
): Promise<Result<TokenIdentity, TokenRefusal>> {
  const unverified = readUnverified(jwt);
  if (!unverified.ok) return refuse(unverified.error);
  const { header, issuer } = unverified.value;
  const provider = providers.find((each) => each.issuer === issuer);
  if (provider === undefined) return refuse(`its issuer is not trusted: ${formatIssuer(issuer)}`);
  const headerProblem = validateHeader(header, provider);
  if (headerProblem !== null) return refuse(`${headerProblem} (${provider.name})`);
  const verifier = await keys.verifierFor(provider, header.kid);
  if (!verifier.ok) return refuse(`the keys of ${provider.name} are missing: ${verifier.error}`, "no-keys");
  return verify(jwt, provider, verifier.value, wallMs);
}

async function verify(
  jwt: string,
  provider: IdentityProvider,
  getKey: JWTVerifyGetKey,
  wallMs: number,
): Promise<Result<TokenIdentity, TokenRefusal>> {
  const { name, issuer } = provider;
  let claims: JWTPayload;
  try {
    const verified = await jwtVerify(jwt, getKey, {
      issuer,
      audience: [...provider.audiences],
      algorithms: [...provider.algorithms],
      clockTolerance: provider.clockToleranceSeconds,
      maxTokenAge: provider.maxAgeSeconds,
      requiredClaims: ["sub", "exp"],
      currentDate: new Date(wallMs),
    });
    claims = verified.payload;
  } catch (error) {
    return refusalFromError(error, provider);
  }
  const { sub, exp = 0, iat = 0 } = claims;
  if (typeof sub !== "string" || !VALID_SUBJECT.test(sub))
    return refuse(`its subject is not 1 to 255 characters of ASCII (${name})`);
  const by = authorOf(issuer, sub);
  if (provider.blockedSubjects?.includes(sub) === true)
    return refuse(`its subject is blocked (${name})`, "invalid", by);
  const endsAtMs = Math.floor(Math.min(exp, iat + provider.maxAgeSeconds) * 1000);
  return ok({
    provider: name,
    by,
    name: nameOf(provider, claims),
    scopes: scopesOf(provider, claims),
    endsAtMs,
  });
}

function readUnverified(
  jwt: string,
): Result<{ readonly header: ProtectedHeaderParameters; readonly issuer: string | undefined }, string> {
  try {
    for (const part of jwt.split(".", 2)) requireShallowJson(Buffer.from(part, "base64url").toString());
    const header = decodeProtectedHeader(jwt);
    const { iss } = decodeJwt(jwt);
    return ok({ header, issuer: typeof iss === "string" ? iss : undefined });
  } catch (error) {
    // The error's own message is not passed on, because nothing in an unverified token can be trusted.
    return err(
      error instanceof TooDeepError ? `it ${TOO_DEEP_MESSAGE}` : "it cannot be read as a signed token",
    );
  }
}

function validateHeader({ alg, typ }: ProtectedHeaderParameters, provider: IdentityProvider): string | null {
  if (!provider.algorithms.some((allowed) => allowed === alg)) return "its algorithm is not allowed";
  const isAcceptedType =
    typ === undefined || (typeof typ === "string" && ACCEPTED_TOKEN_TYPES.has(typ.toLowerCase()));
  return isAcceptedType ? null : "it is neither an ID token nor an access token (typ)";
}

/**
 * Turns an error of `jose` into a refusal with a plain reason. `jose` checks claims only after the signature,
 * so the subject in an error about a claim can be trusted.
 */
function refusalFromError(error: unknown, provider: IdentityProvider): Result<TokenIdentity, TokenRefusal> {
  const { name, issuer } = provider;
  if (error instanceof errors.JWTExpired) {
    const isTooOld = error.claim === "iat";
    const why = isTooOld ? `issued more than ${provider.maxAgeSeconds} s ago` : "token expired";
    return refuse(`${why} (${name})`, "expired", callerIdOf(error.payload, issuer));
  }
  if (error instanceof errors.JWTClaimValidationFailed) {
    const why =
      error.claim === "aud" && error.reason !== "missing"
        ? "wrong audience"
        : error.reason === "missing"
          ? `the claim ${error.claim} is missing`
          : error.claim === "nbf" || error.claim === "iat"
            ? "it is not valid yet: is a clock wrong?"
            : `the claim ${error.claim} has an unexpected value`;
    return refuse(`${why} (${name})`, "invalid", callerIdOf(error.payload, issuer));
  }
  if (error instanceof errors.JWSSignatureVerificationFailed)
    return refuse(`its signature is wrong (${name})`);
  if (error instanceof errors.JWKSNoMatchingKey) return refuse(`it was not signed with a key of ${name}`);
  if (error instanceof errors.JWKSMultipleMatchingKeys)
    return refuse(`it does not name its key, and ${name} has several that fit`);
  if (error instanceof errors.JOSEError) return refuse(`it is invalid: ${error.code} (${name})`);
  // Any other error may mean, for instance, that the runtime does not support the key.
  return refuse(`it cannot be verified (${name})`);
}

function callerIdOf({ sub }: JWTPayload, issuer: string): string | null {
  return typeof sub === "string" && VALID_SUBJECT.test(sub) ? authorOf(issuer, sub) : null;
}

function refuse(
  why: string,
  kind: TokenRefusal["kind"] = "invalid",
  by: string | null = null,
): { readonly ok: false; readonly error: TokenRefusal } {
  return err({ kind, why, by });
}

const ISSUER_CHARACTERS_MAX = 100;

function formatIssuer(issuer: string | undefined): string {
  return issuer === undefined ? "none" : issuer.replace(/\p{Cc}/gu, "?").slice(0, ISSUER_CHARACTERS_MAX);
}

/** Returns the scopes of all rules that match the claims of a verified token. */
export function scopesOf({ scopes }: IdentityProvider, claims: Claims): readonly Scope[] {
  const matchingRules = scopes.filter(({ claim, value }) => valuesOf(claims, claim).includes(value));
  return [...new Set(matchingRules.map(({ scope }) => scope))];
}

/**
 * Returns the person's name from the claims of a verified token.
 * @returns null if the token has no name, or a name with control characters.
 */
export function nameOf({ nameClaim }: IdentityProvider, claims: Claims): string | null {
  if (nameClaim === undefined) return null;
  const name = claimOf(claims, nameClaim);
  if (typeof name !== "string" || name === "" || /[\p{Cc}\p{Cf}\u2028\u2029]/u.test(name)) return null;
  return name.slice(0, NAME_CHARACTERS_MAX);
}

function valuesOf(claims: Claims, claim: string): readonly string[] {
  // An unverified email address is ignored, because users can set any address.
  if (claim === "email" && claims["email_verified"] !== true) return [];
  const value = claimOf(claims, claim);
  if (typeof value === "string") return SPACE_SEPARATED_CLAIMS.has(claim) ? value.split(" ") : [value];
  return Array.isArray(value) ? value.filter((each) => typeof each === "string") : [];
}

/** Finds a claim by its name, which may contain dots, or else by a dotted path into nested claims. */
function claimOf(claims: Claims, claim: string): unknown {
  if (Object.hasOwn(claims, claim)) return claims[claim];
  return claim.split(".").reduce<unknown>((parent, key) => {
    return isRecord(parent) ? ownProperty(parent, key) : undefined;
  }, claims);
}
