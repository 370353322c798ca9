/**
 * Which CAs a member trusts, and whether it needs a new certificate, while the cluster's CA is being replaced
 * (`roadmap/0012-certificates.md`). Certificates are compared as texts.
 *
 * The files of a member can be newer than the state that it knows: after a power failure, or right after it joined. So it never drops a
 * CA only because it does not know it, but only if the state lists it as a former one. Otherwise the member could lock itself out.
 */

/** The CAs in the cluster state, as far as this member knows it. */
export interface AgreedAuthorities {
  /** It signs certificates now. */
  readonly signing: string;
  /** Trusted too. Null: there is none. */
  readonly other: string | null;
  /** The other CA will sign next. A certificate of it shows that the cluster is further than this member knows. */
  readonly isOtherNext: boolean;
  /** These were trusted earlier. */
  readonly former: readonly string[];
}

/** The CAs to trust: those of the cluster state, the signing one first, then those on disk that are not listed as former ones. */
export function authoritiesToTrust(
  { signing, other, former }: AgreedAuthorities,
  onDisk: readonly string[],
): readonly string[] {
  const agreed = other === null ? [signing] : [signing, other];
  return [...agreed, ...onDisk.filter((pem) => !agreed.includes(pem) && !former.includes(pem))];
}

/** Whether a certificate of this CA may stay. Null: no trusted CA has signed it. */
export function mayStaySignedBy(agreed: AgreedAuthorities, signer: string | null): boolean {
  if (signer === null || agreed.former.includes(signer)) return false;
  if (signer === agreed.other) return agreed.isOtherNext;
  return true;
}

/**
 * The two CAs have changed places, and may do so again. So a certificate of the other CA is renewed only by a member that knows the
 * latest state: the CA that signs in an older state may not be trusted by anybody any more.
 */
export function isOnlyNewsToTell({ other, isOtherNext }: AgreedAuthorities, signer: string | null): boolean {
  return signer !== null && signer === other && !isOtherNext;
}
