/**
 * Decides when a member renews its certificate (roadmap/0012-certificates.md). By wall clocks, because whoever checks a certificate
 * uses one too.
 */

/** The contents of a certificate. Times in milliseconds since 1970. */
export interface CertificateFacts {
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Host names and addresses. */
  readonly names: readonly string[];
}

/** What the certificate should be. */
export interface WantedCertificate {
  readonly names: readonly string[];
  /** The cluster's present CA has signed it. */
  readonly isOfAuthority: boolean;
  readonly authorityStartsMs: number;
  /** No certificate is valid longer than its CA. */
  readonly authorityEndsMs: number;
}

export type RenewalReason = "other-authority" | "not-yet-valid" | "expired" | "ends-soon" | "other-names";

const DAY_MS = 86_400_000;
/** The lifetime of a new certificate, counted from now. It is valid from when its CA is. */
const LIFE_MS = 365 * DAY_MS;
/** A certificate is renewed when this part of its lifetime is left. */
const DUE = 1 / 3;
/** Members differ by up to this part of it, so that they do not all renew at once. */
const SPREAD = 1 / 10;

/**
 * Why a member's certificate must be renewed now, or null.
 *
 * `not-yet-valid`: it was created while a clock was ahead, and nobody accepts it before that time. A certificate that expires with its
 * CA is not renewed, because the next one could not be valid longer.
 *
 * @param earliness from 0 to 1, different for each member: how much earlier than a third before its end it renews.
 */
export function whyRenew(
  certificate: CertificateFacts,
  wanted: WantedCertificate,
  wallMs: number,
  earliness: number,
): RenewalReason | null {
  const { notBeforeMs, notAfterMs, names } = certificate;
  if (!wanted.isOfAuthority) return "other-authority";
  if (wallMs < notBeforeMs && wanted.authorityStartsMs < notBeforeMs) return "not-yet-valid";
  if (notAfterMs < wanted.authorityEndsMs) {
    if (wallMs >= notAfterMs) return "expired";
    const dueMs = lifeOf(certificate) * DUE * (1 + SPREAD * earliness);
    if (wallMs >= notAfterMs - dueMs) return "ends-soon";
  }
  return isSameSet(names, wanted.names) ? null : "other-names";
}

function lifeOf({ notBeforeMs, notAfterMs }: CertificateFacts): number {
  return Math.min(notAfterMs - notBeforeMs, LIFE_MS);
}

function isSameSet(some: readonly string[], others: readonly string[]): boolean {
  const [one, other] = [new Set(some), new Set(others)];
  return one.size === other.size && [...one].every((name) => other.has(name));
}

/** When a member's certificates expire. */
export interface CertificateEnds {
  readonly member: CertificateFacts;
  /** The owner's certificate for the API. Null: the API uses the member's. */
  readonly ownEndsMs: number | null;
  readonly authorityEndsMs: number;
}

/** Half of the time that is left at the renewal: by then it should have happened long ago. */
const OVERDUE = DUE / 2;
/** Only its owner can replace it. */
export const OWN_NOTICE_MS = 14 * DAY_MS;
const AUTHORITY_NOTICE_MS = 180 * DAY_MS;

/** Times in milliseconds since 1970. */
export interface CertificateProblem {
  /** `overdue`: the member should have renewed its own certificate long ago. */
  readonly kind: "overdue" | "own-ends" | "authority-ends";
  readonly endsMs: number;
}

/** Certificates that need attention. */
export function certificateProblems(
  { member, ownEndsMs, authorityEndsMs }: CertificateEnds,
  wallMs: number,
): readonly CertificateProblem[] {
  const { notAfterMs } = member;
  const problems: CertificateProblem[] = [];
  if (wallMs >= notAfterMs - lifeOf(member) * OVERDUE && notAfterMs < authorityEndsMs)
    problems.push({ kind: "overdue", endsMs: notAfterMs });
  if (ownEndsMs !== null && wallMs >= ownEndsMs - OWN_NOTICE_MS)
    problems.push({ kind: "own-ends", endsMs: ownEndsMs });
  if (wallMs >= authorityEndsMs - AUTHORITY_NOTICE_MS)
    problems.push({ kind: "authority-ends", endsMs: authorityEndsMs });
  return problems;
}
