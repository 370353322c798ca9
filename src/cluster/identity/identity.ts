/**
 * Settings for callers of the API that others identify: OpenID Connect providers, whose signed tokens name a person or a program and
 * its groups, and CAs of client certificates (`roadmap/0014-identity.md`).
 */
import { certificatesIn } from "../../base/pem.ts";

export interface IdentitySpec {
  readonly providers: readonly IdentityProvider[];
  /** Absent: client certificates are not accepted. */
  readonly clientCertificates?: ClientCertificates;
}

/** Which client certificates are accepted, and their scopes. */
export interface ClientCertificates {
  /** PEM of one or more trusted CAs. */
  readonly authorities: string;
  /** Every matching rule gives its scope. */
  readonly scopes: readonly CertificateRule[];
  /** SHA-256 (of the DER form, lower-case hexadecimal) of blocked certificates. Absent: none. */
  readonly blocked?: readonly string[];
}

/** A certificate with this value in this attribute gives the scope. */
export interface CertificateRule {
  readonly attribute: CertificateAttribute;
  readonly value: string;
  readonly scope: Scope;
}

/** Of the subject: `cn`, `o`, `ou`. Of the alternative names: `email`, `dns`, `uri`. `sha256`: one certificate. */
export const CERTIFICATE_ATTRIBUTES = ["cn", "o", "ou", "email", "dns", "uri", "sha256"] as const;
export type CertificateAttribute = (typeof CERTIFICATE_ATTRIBUTES)[number];

export interface IdentityProvider {
  /** For people; unique. */
  readonly name: string;
  /** Exactly as in the tokens (`iss`). Unique. */
  readonly issuer: string;
  /** A token must be for one of these (`aud`). */
  readonly audiences: readonly string[];
  /** The address of its keys. Absent: the discovery document names it. */
  readonly jwksUri?: string;
  /** PEM of the CA of the provider's server. Absent: the CAs of each member's system. */
  readonly caCertificate?: string;
  readonly algorithms: readonly SigningAlgorithm[];
  /** The allowed difference between the clocks of provider and member. */
  readonly clockToleranceSeconds: number;
  /** Older tokens are refused, even if they have not expired. */
  readonly maxAgeSeconds: number;
  /** The claim with a readable name (`preferred_username`). Absent: only the subject is shown. */
  readonly nameClaim?: string;
  /** Every matching rule gives its scope. */
  readonly scopes: readonly ScopeRule[];
  /** Blocked subjects. Absent: none. */
  readonly blockedSubjects?: readonly string[];
}

/** A token with this value in this claim gives the scope. */
export interface ScopeRule {
  /** The claim's name, or a path with dots: `realm_access.roles`. */
  readonly claim: string;
  /** The claim's value, or an item of its list. */
  readonly value: string;
  readonly scope: Scope;
}

/** Asymmetric algorithms: whoever can verify a token cannot create one. */
export type SigningAlgorithm = `${"RS" | "PS" | "ES"}${"256" | "384" | "512"}` | "Ed25519" | "EdDSA";

export const IDENTITY_DEFAULTS = {
  algorithms: ["RS256", "ES256"],
  clockToleranceSeconds: 30,
  maxAgeSeconds: 86_400,
} as const satisfies Partial<IdentityProvider>;

export const PROVIDERS_MAX = 10;

/** The trusted providers, in the order in which they were set. */
export function providersOf(spec: { readonly identity?: IdentitySpec }): readonly IdentityProvider[] {
  return spec.identity?.providers ?? [];
}

/** The stored form. Null: there are neither providers nor client certificates. */
export function identityWith(
  providers: readonly IdentityProvider[],
  clientCertificates: ClientCertificates | undefined,
): IdentitySpec | null {
  if (providers.length === 0 && clientCertificates === undefined) return null;
  return { providers, ...(clientCertificates === undefined ? {} : { clientCertificates }) };
}

/** What is wrong with the providers, in a sentence, and where. Null: nothing. */
export function validateProviders(
  providers: readonly IdentityProvider[],
): { readonly field: string; readonly flaw: string } | null {
  for (const [index, provider] of providers.entries()) {
    const earlier = providers.slice(0, index);
    const flaw = validateProvider(provider) ?? flawBeside(provider, earlier);
    if (flaw !== null) return { field: `providers.${provider.name}.${flaw.field}`, flaw: flaw.flaw };
  }
  return null;
}

function flawBeside({ name, issuer }: IdentityProvider, others: readonly IdentityProvider[]) {
  if (others.some((other) => other.name === name))
    return { field: "name", flaw: "is already used by another provider" };
  if (others.some((other) => other.issuer === issuer))
    return { field: "issuer", flaw: "is already used by another provider, so its tokens would match both" };
  return null;
}

function validateProvider({ issuer, jwksUri, caCertificate }: IdentityProvider) {
  const wrongIssuer = validateUrl(issuer);
  if (wrongIssuer !== null) return { field: "issuer", flaw: wrongIssuer };
  // The author of a change is `issuer#subject`, which must be unambiguous.
  if (/[#?]/.test(issuer)) return { field: "issuer", flaw: "must have no query and no fragment" };
  const wrongUri = jwksUri === undefined ? null : validateUrl(jwksUri);
  if (wrongUri !== null) return { field: "jwksUri", flaw: wrongUri };
  if (caCertificate !== undefined && !PEM_CERTIFICATES.test(caCertificate))
    return { field: "caCertificate", flaw: "must be one or more certificates in PEM, and nothing else" };
  return null;
}

/** The certificates of a text without anything around them. A text without certificates is returned unchanged, and refused later. */
export function plainCertificates(text: string): string {
  if (PEM_CERTIFICATES.test(text)) return text;
  const certificates = certificatesIn(text);
  return certificates.ok ? certificates.value.join("") : text;
}

/** One or more certificates, and nothing else. */
export const PEM_CERTIFICATES = /^\s*(?:-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\s*)+$/;

/** Why keys are not downloaded from this address: somebody could replace them on the way. Null: they are. */
export function validateUrl(text: string): string | null {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || /[\s\p{Cc}]/u.test(text)) return "must be a URL";
  if (url.username !== "" || url.password !== "") return "must have no user and no password";
  if (url.protocol === "https:" || (url.protocol === "http:" && isLoopback(url.hostname))) return null;
  return "must begin with https:// (http:// only for a loopback address)";
}

function isLoopback(hostname: string): boolean {
  return hostname === "localhost" || hostname === "[::1]" || /^127\.\d+\.\d+\.\d+$/.test(hostname);
}

/** The author of a change for the cluster state. No token's id looks like this, and no two issuers give the same author. */
export function authorOf(issuer: string, subject: string): string {
  return `${issuer}#${subject}`;
}

const CERTIFICATE_AUTHOR = "x509:";

/**
 * The author for a certificate: the names of its subject and its issuer, which no two certificates of different owners share (RFC 5280
 * §4.1.2.6).
 */
export function authorByCertificate(subject: string, issuer: string): string {
  return `${CERTIFICATE_AUTHOR}${subject}<${issuer}`;
}

/** Whether the author was identified by a certificate. */
export function isCertificateAuthor(by: string): boolean {
  return by.startsWith(CERTIFICATE_AUTHOR);
}

/** Whether the author was identified by an identity provider or a client certificate. */
export function isIdentityAuthor(by: string): boolean {
  return /^https?:\/\//.test(by) || isCertificateAuthor(by);
}

/** The scope of a token. `api/http/access.ts` says what each includes. */
export type Scope = (typeof SCOPES)[number];
export const SCOPES = ["health", "viewer", "operator", "access", "dba", "admin"] as const;
