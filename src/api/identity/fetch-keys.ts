/** Fetches the public keys of an identity provider, from its discovery document or from the configured URL. */

import type { JSONWebKeySet, JWK } from "jose";
import { messageOf } from "../../base/message-of.ts";
import { parseJson, TOO_DEEP, TooDeepError } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type IdentityProvider, validateUrl } from "../../cluster/identity/identity.ts";

/** For both requests together. */
const DEADLINE_MS = 5_000;
const BYTES_MAX = 262_144;
const KEYS_MAX = 100;
const PUBLIC_KINDS: ReadonlySet<unknown> = new Set(["RSA", "EC", "OKP"]);

/** The error is a sentence. It contains nothing of the response. */
export async function fetchKeys(provider: IdentityProvider): Promise<Result<JSONWebKeySet, string>> {
  const signal = AbortSignal.timeout(DEADLINE_MS);
  const uri = provider.jwksUri === undefined ? await discover(provider, signal) : ok(provider.jwksUri);
  if (!uri.ok) return uri;
  const answer = await fetchJson(uri.value, provider, signal);
  if (!answer.ok) return answer;
  const { keys } = answer.value;
  if (!Array.isArray(keys)) return err(`${uri.value} does not contain a key set`);
  const usable = keys.filter(isPublicSigningKey).slice(0, KEYS_MAX);
  return usable.length === 0 ? err(`${uri.value} contains no usable public key`) : ok({ keys: usable });
}

/** OpenID Connect Discovery 1.0, §4: the document must name the issuer that was asked. */
async function discover(provider: IdentityProvider, signal: AbortSignal): Promise<Result<string, string>> {
  const { issuer } = provider;
  const place = `${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`;
  const answer = await fetchJson(place, provider, signal);
  if (!answer.ok) return answer;
  const { issuer: said, jwks_uri: uri } = answer.value;
  if (said !== issuer) return err(`${place} is about another issuer`);
  const flaw = typeof uri === "string" ? validateUrl(uri) : "it is missing";
  return typeof uri === "string" && flaw === null ? ok(uri) : err(`jwks_uri in ${place}: ${flaw}`);
}

type Json = Readonly<Record<string, unknown>>;

async function fetchJson(
  url: string,
  { caCertificate }: IdentityProvider,
  signal: AbortSignal,
): Promise<Result<Json, string>> {
  try {
    const response = await fetch(url, {
      headers: { accept: "application/json" },
      redirect: "error",
      signal,
      ...(caCertificate === undefined ? {} : { tls: { ca: caCertificate } }),
    });
    if (!response.ok) return err(`${url} answers with status ${response.status}`);
    const text = await readBounded(response);
    const value: unknown = text === null ? null : parseJson(text);
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    return isObject ? ok(value as Json) : err(`${url} does not answer with a JSON object of a fitting size`);
  } catch (error) {
    if (error instanceof TooDeepError) return err(`the answer of ${url} ${TOO_DEEP}`);
    if (error instanceof SyntaxError) return err(`${url} does not answer with JSON`);
    if (error instanceof Error && error.name === "TimeoutError")
      return err(`${url} does not answer within ${DEADLINE_MS / 1_000} s`);
    return err(`${url} cannot be reached (${messageOf(error)})`);
  }
}

/** Null: the response is longer than any set of keys. */
async function readBounded({ body }: Response): Promise<string | null> {
  if (body === null) return "";
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.byteLength;
    if (bytes > BYTES_MAX) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString("utf8");
}

/** Symmetric keys are left out: everybody who can verify with one can also sign. */
function isPublicSigningKey(key: unknown): key is JWK {
  if (typeof key !== "object" || key === null) return false;
  const { kty, use, d, kid } = key as Json;
  return (
    PUBLIC_KINDS.has(kty) &&
    (use === undefined || use === "sig") &&
    d === undefined &&
    (kid === undefined || typeof kid === "string")
  );
}
