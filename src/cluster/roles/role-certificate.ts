/**
 * The record of a client certificate that was issued for a role. The private key is never part of the cluster
 * state.
 */
export interface RoleCertificate {
  /** The serial number in hexadecimal, as in the certificate. */
  readonly serial: string;
  readonly role: string;
  /** The SHA-256 fingerprint of the issuing CA's certificate, in hexadecimal. */
  readonly authority: string;
  readonly by: string;
  readonly atMs: number;
  readonly expiresAtMs: number;
  /** Set if the certificate was revoked, so that it is refused even before it expires. */
  readonly revoked?: RoleCertificateRevocation;
  /**
   * Set if the certificate's CA is not trusted any more. The record stays as the basis of a warning, until
   * the role has another certificate.
   */
  readonly isEnded?: true;
}

/**
 * Returns for each role the last issued certificate that has neither expired nor been revoked. That is
 * presumably the certificate that the role's application uses.
 */
export function newestCertificates(
  certificates: readonly RoleCertificate[],
  wallMs: number,
): RoleCertificate[] {
  const valid = certificates.filter(
    ({ expiresAtMs, revoked }) => expiresAtMs > wallMs && revoked === undefined,
  );
  return [...new Map(valid.map((each) => [each.role, each])).values()];
}

export interface RoleCertificateRevocation {
  /**
   * The value of `ClusterState.revocationCount` after this revocation. Members report up to which number they
   * have applied the revocations.
   */
  readonly number: number;
  readonly by: string;
  readonly atMs: number;
}

/**
 * The maximum number of certificates that have not expired. No more are issued, because every certificate
 * must be recorded in order to be revocable.
 */
export const ROLE_CERTIFICATES_MAX = 1000;
