/** The replacement of the cluster's CA, as part of the cluster state (`roadmap/0012-certificates.md`). */

/** Two CAs, which all members trust. `ClusterState.authority` is always the one that signs. */
export interface AuthorityChange {
  readonly operationId: string;
  /** `trust`: members start to trust the other one. `sign`: they get new certificates, and the other one will be dropped. */
  readonly step: "trust" | "sign";
  /** The one that does not sign: first the new one, later the old one. */
  readonly other: CertificateAuthority;
  /** SHA-256 of the certificate of the signing CA, hexadecimal; and of the other one. */
  readonly fingerprint: string;
  readonly otherFingerprint: string;
  /** An operator holds the replacement: no further step starts. Absent: nobody does. */
  readonly isHeld?: true;
  /** An operator cancelled it after certificates had been signed: the old CA signs again. Absent: it was not cancelled. */
  readonly cancelledBy?: string;
}

/**
 * `back`: it was cancelled after certificates had been signed. Each step occurs once per replacement, although the same CA may sign in
 * two of them.
 */
export type AuthorityStep = AuthorityChange["step"] | "back";

/** The present step, as members report that they know it. */
export function authorityStep({ step, cancelledBy }: AuthorityChange): AuthorityStep {
  return cancelledBy === undefined ? step : "back";
}

/**
 * The step after every member has completed the present one. Each has its own name, so that a decision from just before a cancellation
 * cannot drop the CA of everybody's certificates.
 */
const NEXT = { trust: "sign", sign: "forget", back: "give-up" } as const;

/** `forget`: the old CA is dropped. `give-up`: the old one stays, and the new one is dropped. */
export type AuthorityAdvance = (typeof NEXT)[AuthorityStep];

/** The next step, once no member has to be waited for. */
export function nextAuthorityStep(change: AuthorityChange): AuthorityAdvance {
  return NEXT[authorityStep(change)];
}

/** The phase of the operation, while no member is waited for. */
export function authorityPhase({ isHeld, cancelledBy, step }: AuthorityChange): string {
  if (isHeld === true) return "held";
  if (cancelledBy !== undefined) return "going-back";
  return step === "trust" ? "trusting" : "signing";
}

/** Signs the certificates of members. The key is replicated, so that every leader can admit a new member. */
export interface CertificateAuthority {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
}
