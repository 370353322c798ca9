/**
 * Fetches the public keys of an identity provider, from its discovery document or from the configured URL.
 */

import type { JSONWebKeySet, JWK } from "jose";
import { parseJson, TOO_DEEP_MESSAGE, TooDeepError } from "../../base/nesting.ts";
import { isRecord } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type IdentityProvider, whyKeysUrlIsRefused } from "../../cluster/identity/identity.ts";
import { http } from "../../system/http.ts";

/** The timeout for each of the two requests: one for the discovery document, and one for the keys. */
const REQUEST_TIMEOUT_MS = 5_000;
const RESPONSE_BYTES_MAX = 262_144;
const KEYS_MAX = 100;
const ASYMMETRIC_KEY_TYPES: ReadonlySet<unknown> = new Set(["RSA", "EC", "OKP"]);

/**
 * Fetches a provider's public signing keys. An error is a sentence that names the URL, and quotes nothing
 * else from a response.
 */
export async function fetchKeys(provider: IdentityProvider): Promise<Result<JSONWebKeySet, string>> {
  const uri = provider.jwksUri === undefined ? await discoverJwksUri(provider) : ok(provider.jwksUri);
  if (!uri.ok) return uri;
  const answer = await fetchJson(uri.value, provider);
  if (!answer.ok) return answer;
  const { keys } = answer.value;
  if (!Array.isArray(keys)) return err(`${uri.value} does not contain a key set`);
  const usableKeys = keys.filter(isPublicSigningKey).slice(0, KEYS_MAX);
  return usableKeys.length === 0
    ? err(`${uri.value} contains no usable public key`)
    : ok({ keys: usableKeys });
}

/**
 * Reads the URL of the provider's keys from its discovery document. The document must name the issuer that
 * was asked (OpenID Connect Discovery 1.0, §4).
 */
async function discoverJwksUri(provider: IdentityProvider): Promise<Result<string, string>> {
  const { issuer } = provider;
  const discoveryUrl = `${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`;
  const answer = await fetchJson(discoveryUrl, provider);
  if (!answer.ok) return answer;
  const { issuer: reportedIssuer, jwks_uri: uri } = answer.value;
  if (reportedIssuer !== issuer) return err(`${discoveryUrl} is about another issuer`);
  const problem = typeof uri === "string" ? whyKeysUrlIsRefused(uri) : "it is missing";
  return typeof uri === "string" && problem === null
    ? ok(uri)
    : err(`jwks_uri in ${discoveryUrl}: ${problem}`);
}

type Json = Readonly<Record<string, unknown>>;

async function fetchJson(url: string, { caCertificate }: IdentityProvider): Promise<Result<Json, string>> {
  const answer = await http({
    url,
    route: "environment",
    deadlineMs: REQUEST_TIMEOUT_MS,
    // Kubernetes' API server serves its keys only under the media type of RFC 7517.
    headers: { accept: "application/json, application/jwk-set+json" },
    tls: caCertificate === undefined ? undefined : { ca: caCertificate },
    reads: RESPONSE_BYTES_MAX,
  });
  if (!answer.ok && answer.error.kind === "too-large") return err(`the answer of ${url} is too large`);
  if (!answer.ok) return err(`${url} cannot be reached (${answer.error.why})`);
  if (!answer.value.isOk) return err(`${url} answers with status ${answer.value.status}`);
  try {
    const value: unknown = parseJson(answer.value.text);
    return isRecord(value) ? ok(value) : err(`${url} does not answer with a JSON object`);
  } catch (error) {
    return err(
      error instanceof TooDeepError
        ? `the answer of ${url} ${TOO_DEEP_MESSAGE}`
        : `${url} does not answer with JSON`,
    );
  }
}

/**
 * Checks whether a JWK is a public key for verifying signatures. Symmetric keys are rejected, because
 * everybody who can verify with such a key can also sign with it.
 */
function isPublicSigningKey(key: unknown): key is JWK {
  if (typeof key !== "object" || key === null) return false;
  const { kty, use, d, kid } = key as Json;
  return (
    ASYMMETRIC_KEY_TYPES.has(kty) &&
    (use === undefined || use === "sig") &&
    d === undefined &&
    (kid === undefined || typeof kid === "string")
  );
}
