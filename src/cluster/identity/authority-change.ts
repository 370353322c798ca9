/**
 * The part of the cluster state that describes a CA rotation, which replaces the cluster's CA
 * (`roadmap/0012-certificates.md`).
 */
import type { OperationPhase } from "../history/operation-phase.ts";

/**
 * A CA rotation in progress, during which the members trust two CAs. `ClusterState.authority` is always the
 * CA that signs.
 */
export interface CaRotation {
  readonly operationId: string;
  /**
   * In the step `trust`, the members start to trust the CA `other`. In the step `sign`, they get new
   * certificates, and `other` will be dropped.
   */
  readonly step: "trust" | "sign";
  /**
   * The CA that does not sign: first the new CA, and in the step `sign` the old one. After a cancellation it
   * is the new CA again.
   */
  readonly other: CertificateAuthority;
  /**
   * The SHA-256 of the signing CA's certificate, in hexadecimal. `otherFingerprint` is the same for `other`.
   */
  readonly fingerprint: string;
  readonly otherFingerprint: string;
  /** True while an operator holds the rotation, so that no further step starts. */
  readonly isHeld?: true;
  /**
   * The operator who cancelled the rotation after the new CA had begun to sign, so that the old CA signs
   * again. Absent if the rotation was not cancelled.
   */
  readonly cancelledBy?: string;
}

/**
 * The step of a rotation. `back` is the rollback after a cancellation in the step `sign`. Each step occurs at
 * most once in a rotation, although the same CA may sign in two of them.
 */
export type CaRotationStep = CaRotation["step"] | "back";

/** Returns the present step, in the form in which members report it. */
export function caRotationStepOf({ step, cancelledBy }: CaRotation): CaRotationStep {
  return cancelledBy === undefined ? step : "back";
}

/**
 * The transition that follows once every member has completed a step of a CA rotation. Each transition has a
 * distinct name, so that a decision that the leader made just before a cancellation cannot drop the CA that
 * has signed the members' certificates.
 */
const NEXT_TRANSITION = { trust: "sign", sign: "forget", back: "give-up" } as const;

/**
 * A transition of a rotation. `sign` swaps the CAs, `forget` drops the old CA, and `give-up` keeps the old CA
 * and drops the new one.
 */
export type CaRotationTransition = (typeof NEXT_TRANSITION)[CaRotationStep];

/** Returns the transition that follows once every member has completed the present step. */
export function nextCaRotationTransition(change: CaRotation): CaRotationTransition {
  return NEXT_TRANSITION[caRotationStepOf(change)];
}

/**
 * Returns the phase text of the CA rotation's operation, for the case that the rotation is not waiting for an
 * unresponsive member.
 */
export function caRotationPhaseOf({ isHeld, cancelledBy, step }: CaRotation): OperationPhase {
  if (isHeld === true) return "held";
  if (cancelledBy !== undefined) return "going-back";
  return step === "trust" ? "trusting" : "signing";
}

/**
 * The CA that signs the members' certificates. Its key is replicated, so that every leader can admit a new
 * member.
 */
export interface CertificateAuthority {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
}
