/** Name and scopes of a caller, from a verified client certificate (`roadmap/0014-identity.md`). */
import type { Scope } from "../../cluster/identity/identity.ts";
import {
  authorByCertificate,
  type CertificateAttribute,
  type ClientCertificates,
  type IdentitySpec,
} from "../../cluster/identity/identity.ts";
import type { Caller } from "../http/access.ts";
import { ApiProblem } from "../http/problem.ts";

/** A certificate that a trusted CA signed, and whose private key the client has proven to have. */
export interface ShownCertificate {
  /** Distinguished names, in the form of RFC 4514. */
  readonly subject: string;
  readonly issuer: string;
  readonly attributes: Readonly<Record<CertificateAttribute, readonly string[]>>;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Whether its extended key usage, if it has one, includes clients. */
  readonly isForClients: boolean;
}

/**
 * Applies the present rules to a certificate. A connection can be older than the rules, or than the certificate's
 * expiry.
 *
 * @param wallMs this member's wall clock.
 * @throws {ApiProblem} 401. Only the audit trail has the reason.
 */
export function callerByCertificate(
  shown: ShownCertificate,
  identity: IdentitySpec | undefined,
  wallMs: number,
): Caller {
  const by = authorByCertificate(shown.subject, shown.issuer);
  const rules = identity?.clientCertificates;
  const why =
    rules === undefined ? "client certificates are no longer accepted" : whyNot(shown, rules, wallMs);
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
  const [name] = shown.attributes.cn;
  return { by, scopes: scopesBy(shown, rules), ...(isPrintable(name) ? { name } : {}) };
}

/** The scopes of all rules that match. */
function scopesBy({ attributes }: ShownCertificate, { scopes }: ClientCertificates): readonly Scope[] {
  const given = scopes.filter(({ attribute, value }) => (attributes[attribute] ?? []).includes(value));
  return [...new Set(given.map(({ scope }) => scope))];
}

/** Limit for both names together, which are stored as the author of each change. */
const NAMES_CHARACTERS_MAX = 1_000;

function whyNot(
  { subject, issuer, attributes, notBeforeMs, notAfterMs, isForClients }: ShownCertificate,
  { blocked = [] }: ClientCertificates,
  wallMs: number,
): string | null {
  if (subject.length + issuer.length > NAMES_CHARACTERS_MAX) return "certificate's names are too long";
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
