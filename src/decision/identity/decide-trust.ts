/**
 * Decides which CAs a member trusts during a CA rotation, and whether it needs a new certificate
 * (`roadmap/0012-certificates.md`). Certificates are compared as PEM texts.
 *
 * A member's files can be newer than the cluster state that it knows, after a power failure or right after it
 * has joined. So a member never drops a CA merely because its state does not mention that CA, but only if the
 * state lists the CA as a former one. Otherwise the member could lock itself out.
 */

/** The CAs in the cluster state, as far as this member knows the state. */
export interface AgreedAuthorities {
  /** The CA that signs certificates now. */
  readonly signing: string;
  /** The second trusted CA during a rotation. Null if there is no rotation. */
  readonly other: string | null;
  /**
   * Whether the second trusted CA (`other`) will sign next. If so, a certificate from that CA shows that the
   * rotation is further along than this member knows.
   */
  readonly willOtherAuthoritySign: boolean;
  /** The CAs that were trusted earlier and have been dropped. */
  readonly former: readonly string[];
}

/**
 * Returns the CAs to trust: those of the cluster state with the signing CA first, and then those on disk that
 * are not listed as former CAs.
 */
export function authoritiesToTrust(
  { signing, other, former }: AgreedAuthorities,
  onDisk: readonly string[],
): readonly string[] {
  const agreed = other === null ? [signing] : [signing, other];
  return [...agreed, ...onDisk.filter((pem) => !agreed.includes(pem) && !former.includes(pem))];
}

/**
 * Checks whether the member may keep a certificate that `signer` has signed.
 * @param signer null if no trusted CA has signed the certificate.
 */
export function mayKeepCertificateSignedBy(agreed: AgreedAuthorities, signer: string | null): boolean {
  if (signer === null || agreed.former.includes(signer)) return false;
  if (signer === agreed.other) return agreed.willOtherAuthoritySign;
  return true;
}

/**
 * Checks whether the member must confirm that its state is the latest before it renews its certificate. That
 * is the case if the two CAs have been swapped, and the certificate is from the CA that no longer signs. A
 * cancellation may have swapped the CAs back, and then nobody may trust the CA that signs in the member's
 * older state.
 */
export function needsLatestStateToRenew(
  { other, willOtherAuthoritySign }: AgreedAuthorities,
  signer: string | null,
): boolean {
  return signer !== null && signer === other && !willOtherAuthoritySign;
}
