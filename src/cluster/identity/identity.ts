/**
 * The settings for API callers that an external party identifies (`roadmap/0014-identity.md`). That party is
 * either an OpenID Connect provider, whose signed tokens name a person or a program and its groups, or a CA
 * of client certificates.
 */
import { certificatesIn } from "../../base/pem.ts";

export interface IdentitySpec {
  readonly providers: readonly IdentityProvider[];
  /** If absent, client certificates are not accepted. */
  readonly clientCertificates?: ClientCertificates;
}

/** Which client certificates the API accepts, and which scopes they get. */
export interface ClientCertificates {
  /** One or more trusted CAs, in PEM. */
  readonly authorities: string;
  /** A certificate gets the scope of every rule that it matches. */
  readonly scopes: readonly CertificateRule[];
  /**
   * The SHA-256 of each blocked certificate, of its DER form and in lower-case hexadecimal. If absent, no
   * certificate is blocked.
   */
  readonly blocked?: readonly string[];
}

/** A rule that gives a scope to the certificates that have `value` in `attribute`. */
export interface CertificateRule {
  readonly attribute: CertificateAttribute;
  readonly value: string;
  readonly scope: Scope;
}

/**
 * The attributes that a rule can match. `cn`, `o` and `ou` are parts of the subject. `email`, `dns` and `uri`
 * are alternative names. `sha256` identifies one certificate.
 */
export const CERTIFICATE_ATTRIBUTES = ["cn", "o", "ou", "email", "dns", "uri", "sha256"] as const;
export type CertificateAttribute = (typeof CERTIFICATE_ATTRIBUTES)[number];

export interface IdentityProvider {
  /** The provider's unique name, which is shown to people. */
  readonly name: string;
  /** The issuer, exactly as in the tokens' claim `iss`. No two providers have the same issuer. */
  readonly issuer: string;
  /** The accepted audiences. A token must name one of them in its claim `aud`. */
  readonly audiences: readonly string[];
  /** The URL of the provider's signing keys. If absent, the URL is taken from the discovery document. */
  readonly jwksUri?: string;
  /**
   * The CA of the provider's HTTPS server, in PEM. If absent, each member uses the CAs of its operating
   * system.
   */
  readonly caCertificate?: string;
  readonly algorithms: readonly SigningAlgorithm[];
  /** The allowed difference between the clocks of the provider and a member. */
  readonly clockToleranceSeconds: number;
  /** The maximum age of a token. Older tokens are refused, even if they have not expired. */
  readonly maxAgeSeconds: number;
  /**
   * The claim that holds a readable name, such as `preferred_username`. If absent, only the subject is shown.
   */
  readonly nameClaim?: string;
  /** A token gets the scope of every rule that it matches. */
  readonly scopes: readonly ScopeRule[];
  /** The subjects (`sub`) whose tokens are refused. If absent, no subject is blocked. */
  readonly blockedSubjects?: readonly string[];
}

/** A rule that gives a scope to the tokens that have `value` in `claim`. */
export interface ScopeRule {
  /** The claim's name, or a path with dots such as `realm_access.roles`. */
  readonly claim: string;
  /** The value that the claim must have, or must contain if it is a list. */
  readonly value: string;
  readonly scope: Scope;
}

/** The supported algorithms. All are asymmetric, so whoever can verify a token cannot create one. */
export type SigningAlgorithm = `${"RS" | "PS" | "ES"}${"256" | "384" | "512"}` | "Ed25519" | "EdDSA";

export const IDENTITY_DEFAULTS = {
  algorithms: ["RS256", "ES256"],
  clockToleranceSeconds: 30,
  maxAgeSeconds: 86_400,
} as const satisfies Partial<IdentityProvider>;

export const PROVIDERS_MAX = 10;

/** Returns the trusted providers, in the order in which they were set. */
export function providersOf(spec: { readonly identity?: IdentitySpec }): readonly IdentityProvider[] {
  return spec.identity?.providers ?? [];
}

/**
 * Returns the settings in the form that the spec stores, or null if there are neither providers nor client
 * certificates.
 */
export function identitySpecOf(
  providers: readonly IdentityProvider[],
  clientCertificates: ClientCertificates | undefined,
): IdentitySpec | null {
  if (providers.length === 0 && clientCertificates === undefined) return null;
  return { providers, ...(clientCertificates === undefined ? {} : { clientCertificates }) };
}

/**
 * Returns the first invalid field of the providers, with what is wrong with it. Returns null if all providers
 * are valid.
 */
export function validateProviders(
  providers: readonly IdentityProvider[],
): { readonly field: string; readonly flaw: string } | null {
  for (const [index, provider] of providers.entries()) {
    const earlier = providers.slice(0, index);
    const flaw = validateProvider(provider) ?? validateUniqueness(provider, earlier);
    if (flaw !== null) return { field: `providers.${provider.name}.${flaw.field}`, flaw: flaw.flaw };
  }
  return null;
}

function validateUniqueness({ name, issuer }: IdentityProvider, others: readonly IdentityProvider[]) {
  if (others.some((other) => other.name === name))
    return { field: "name", flaw: "is already used by another provider" };
  if (others.some((other) => other.issuer === issuer))
    return { field: "issuer", flaw: "is already used by another provider, so its tokens would match both" };
  return null;
}

function validateProvider({ issuer, jwksUri, caCertificate }: IdentityProvider) {
  const issuerFlaw = whyKeysUrlIsRefused(issuer);
  if (issuerFlaw !== null) return { field: "issuer", flaw: issuerFlaw };
  // The author of a change is recorded as `issuer#subject`, which must be unambiguous.
  if (/[#?]/.test(issuer)) return { field: "issuer", flaw: "must have no query and no fragment" };
  const uriFlaw = jwksUri === undefined ? null : whyKeysUrlIsRefused(jwksUri);
  if (uriFlaw !== null) return { field: "jwksUri", flaw: uriFlaw };
  if (caCertificate !== undefined && !PEM_CERTIFICATES.test(caCertificate))
    return { field: "caCertificate", flaw: "must be one or more certificates in PEM, and nothing else" };
  return null;
}

/**
 * Returns only the PEM certificates in a text, without anything around them. A text without certificates is
 * returned unchanged, and is refused later.
 */
export function extractPemCertificates(text: string): string {
  if (PEM_CERTIFICATES.test(text)) return text;
  const certificates = certificatesIn(text);
  return certificates.ok ? certificates.value.join("") : text;
}

/** Matches a text that has one or more PEM certificates, and nothing else. */
export const PEM_CERTIFICATES = /^\s*(?:-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\s*)+$/;

/**
 * Returns why keys must not be downloaded from this URL, or null if they may. Without TLS, somebody could
 * replace the keys in transit.
 */
export function whyKeysUrlIsRefused(text: string): string | null {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || /[\s\p{Cc}]/u.test(text)) return "must be a URL";
  if (url.username !== "" || url.password !== "") return "must have no user and no password";
  if (url.protocol === "https:" || (url.protocol === "http:" && isLoopback(url.hostname))) return null;
  return "must begin with https:// (http:// only for a loopback address)";
}

function isLoopback(hostname: string): boolean {
  return hostname === "localhost" || hostname === "[::1]" || /^127\.\d+\.\d+\.\d+$/.test(hostname);
}

/**
 * Returns the author that the cluster state records for a provider's subject. No API token's id looks like
 * this, and no two issuers give the same author.
 */
export function authorOf(issuer: string, subject: string): string {
  return `${issuer}#${subject}`;
}

const CERTIFICATE_AUTHOR_PREFIX = "x509:";

/**
 * Returns the author for a client certificate. It consists of the names of the subject and the issuer, which
 * no two certificates of different holders share (RFC 5280 §4.1.2.6).
 */
export function authorByCertificate(subject: string, issuer: string): string {
  return `${CERTIFICATE_AUTHOR_PREFIX}${subject}<${issuer}`;
}

/** Checks whether the author was identified by a client certificate. */
export function isCertificateAuthor(by: string): boolean {
  return by.startsWith(CERTIFICATE_AUTHOR_PREFIX);
}

/** Checks whether the author was identified by an identity provider or a client certificate. */
export function isIdentityAuthor(by: string): boolean {
  return /^https?:\/\//.test(by) || isCertificateAuthor(by);
}

/** The scope of a token. `api/http/access.ts` defines what each scope includes. */
export type Scope = (typeof SCOPES)[number];
export const SCOPES = ["health", "viewer", "operator", "access", "dba", "admin"] as const;
