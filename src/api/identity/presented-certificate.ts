/** Derives a caller's name and scopes from a verified client certificate (`roadmap/0014-identity.md`). */
import type { Scope } from "../../cluster/identity/identity.ts";
import {
  authorByCertificate,
  type CertificateAttribute,
  type ClientCertificates,
  type IdentitySpec,
} from "../../cluster/identity/identity.ts";
import type { Caller } from "../http/access.ts";
import { ApiProblem } from "../http/problem.ts";

/** A client certificate that a trusted CA has signed, and whose private key the client has proven to have. */
export interface PresentedCertificate {
  /** The subject's distinguished name. Like `issuer`, it has the form of RFC 4514. */
  readonly subject: string;
  readonly issuer: string;
  readonly attributes: Readonly<Record<CertificateAttribute, readonly string[]>>;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** True if the certificate has no extended key usage, or one that includes client authentication. */
  readonly isForClients: boolean;
}

/**
 * Applies the current rules to a connection's certificate. This is needed for each request, because the rules
 * may have changed, or the certificate may have expired, since the connection was opened.
 *
 * @param wallMs the time by this member's wall clock.
 * @throws {ApiProblem} 401 if the certificate is refused. The reason goes only to the audit trail.
 */
export function callerByCertificate(
  certificate: PresentedCertificate,
  identity: IdentitySpec | undefined,
  wallMs: number,
): Caller {
  const by = authorByCertificate(certificate.subject, certificate.issuer);
  const rules = identity?.clientCertificates;
  const why =
    rules === undefined
      ? "client certificates are no longer accepted"
      : whyNotAccepted(certificate, rules, wallMs);
  if (rules === undefined || why !== null) {
    throw new ApiProblem({
      status: 401,
      code: "certificate-invalid",
      detail: "The client certificate is not valid here.",
      hint: "Check that it has not expired. 'guacamole audit' shows the reason to administrators.",
      by,
      why,
    });
  }
  const [name] = certificate.attributes.cn;
  return { by, scopes: scopesOfCertificate(certificate, rules), ...(isPrintable(name) ? { name } : {}) };
}

/** Returns the scopes of all rules that match the certificate. */
function scopesOfCertificate(
  { attributes }: PresentedCertificate,
  { scopes }: ClientCertificates,
): readonly Scope[] {
  const matchingRules = scopes.filter(({ attribute, value }) =>
    (attributes[attribute] ?? []).includes(value),
  );
  return [...new Set(matchingRules.map(({ scope }) => scope))];
}

/**
 * The limit for the subject and the issuer together, because both are stored as the author of each change.
 */
const SUBJECT_AND_ISSUER_CHARACTERS_MAX = 1_000;

function whyNotAccepted(
  { subject, issuer, attributes, notBeforeMs, notAfterMs, isForClients }: PresentedCertificate,
  { blocked = [] }: ClientCertificates,
  wallMs: number,
): string | null {
  if (subject.length + issuer.length > SUBJECT_AND_ISSUER_CHARACTERS_MAX)
    return "certificate's names are too long";
  if (attributes.sha256.some((each) => blocked.includes(each))) return "certificate blocked";
  if (!isForClients) return "certificate is not for clients (extended key usage)";
  if (wallMs < notBeforeMs) return "certificate not valid yet";
  return wallMs > notAfterMs ? "certificate expired" : null;
}

const NAME_CHARACTERS_MAX = 100;

function isPrintable(name: string | undefined): name is string {
  return (
    name !== undefined &&
    name !== "" &&
    name.length <= NAME_CHARACTERS_MAX &&
    !/[\p{Cc}\p{Cf}\u2028\u2029]/u.test(name)
  );
}
