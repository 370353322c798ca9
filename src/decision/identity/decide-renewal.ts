/**
 * Decides when a member renews its certificate (`roadmap/0012-certificates.md`). The decision uses the wall
 * clock, because whoever checks a certificate uses one too.
 */

/** The contents of a certificate that matter for its renewal. Times are milliseconds since 1970. */
export interface CertificateFacts {
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** The host names and addresses in the certificate. */
  readonly names: readonly string[];
}

/** What a member's certificate is compared with. */
export interface WantedCertificate {
  readonly names: readonly string[];
  /** Whether the CA that has signed the present certificate is still acceptable. */
  readonly isOfAuthority: boolean;
  readonly authorityStartsMs: number;
  /** When the CA expires. No certificate is valid for longer than its CA. */
  readonly authorityEndsMs: number;
}

export type RenewalReason = "other-authority" | "not-yet-valid" | "expired" | "ends-soon" | "other-names";

const DAY_MS = 86_400_000;
/** The lifetime of a new certificate, counted from its creation. Its validity starts with that of its CA. */
const LIFETIME_MS = 365 * DAY_MS;
/** A certificate is renewed when this fraction of its lifetime remains. */
const RENEWAL_FRACTION = 1 / 3;
/**
 * Each member lengthens the time between renewal and expiry by up to this fraction, so that the members do
 * not all renew their certificates at once.
 */
const JITTER_FRACTION = 1 / 10;

/**
 * Returns why a member's certificate must be renewed now, or null.
 *
 * `not-yet-valid` means that the certificate was created while a clock was ahead, so nobody accepts it yet. A
 * certificate that expires together with its CA is not renewed for its age, because the next one could not be
 * valid for longer.
 *
 * @param earliness a number from 0 to 1, different for each member, that says how much earlier than a third
 * before the expiry the member renews.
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
    const renewalLeadMs = lifetimeOf(certificate) * RENEWAL_FRACTION * (1 + JITTER_FRACTION * earliness);
    if (wallMs >= notAfterMs - renewalLeadMs) return "ends-soon";
  }
  return isSameSet(names, wanted.names) ? null : "other-names";
}

function lifetimeOf({ notBeforeMs, notAfterMs }: CertificateFacts): number {
  return Math.min(notAfterMs - notBeforeMs, LIFETIME_MS);
}

function isSameSet(some: readonly string[], others: readonly string[]): boolean {
  const [one, other] = [new Set(some), new Set(others)];
  return one.size === other.size && [...one].every((name) => other.has(name));
}

/** When the certificates on a member expire. */
export interface CertificateExpiries {
  readonly member: CertificateFacts;
  /** When the API's custom certificate expires. Null if the API uses the member's certificate. */
  readonly customEndsMs: number | null;
  readonly authorityEndsMs: number;
}

/**
 * A renewal is overdue when only this fraction of the lifetime remains, which is half of what remains when it
 * becomes due.
 */
const OVERDUE_FRACTION = RENEWAL_FRACTION / 2;
/** How long before its expiry a custom certificate causes a warning. Only the user can replace it. */
export const CUSTOM_EXPIRY_WARNING_MS = 14 * DAY_MS;
const AUTHORITY_EXPIRY_WARNING_MS = 180 * DAY_MS;

/** A certificate that expires soon. `endsMs` is its expiry in milliseconds since 1970. */
export interface CertificateProblem {
  /**
   * `overdue` means that the member should have renewed its certificate long ago. `own-ends` concerns the
   * API's custom certificate, and `authority-ends` and `authority-ended` the cluster's CA.
   */
  readonly kind: "overdue" | "own-ends" | "authority-ends" | "authority-ended";
  readonly endsMs: number;
}

/** Returns the certificates that expire soon enough to need a person's attention. */
export function certificateProblems(
  { member, customEndsMs: ownEndsMs, authorityEndsMs }: CertificateExpiries,
  wallMs: number,
): readonly CertificateProblem[] {
  const { notAfterMs } = member;
  const problems: CertificateProblem[] = [];
  if (wallMs >= notAfterMs - lifetimeOf(member) * OVERDUE_FRACTION && notAfterMs < authorityEndsMs)
    problems.push({ kind: "overdue", endsMs: notAfterMs });
  if (ownEndsMs !== null && wallMs >= ownEndsMs - CUSTOM_EXPIRY_WARNING_MS)
    problems.push({ kind: "own-ends", endsMs: ownEndsMs });
  if (wallMs >= authorityEndsMs - AUTHORITY_EXPIRY_WARNING_MS)
    problems.push({
      kind: wallMs < authorityEndsMs ? "authority-ends" : "authority-ended",
      endsMs: authorityEndsMs,
    });
  return problems;
}
