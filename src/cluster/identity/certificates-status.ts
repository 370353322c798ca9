/** What a member reports about its certificates. */
import type { CaRotationStep } from "./authority-change.ts";
import type { CustomTlsInUse } from "./custom-tls.ts";

/** A member's status of its certificates. All times are milliseconds since 1970. */
export interface CertificatesStatus {
  readonly memberEndsAtMs: number;
  /**
   * When the certificate that the API presents expires. That is the custom certificate if there is one, and
   * otherwise the member's.
   */
  readonly apiEndsAtMs: number;
  readonly authorityEndsAtMs: number;
  /** Problems that a person must solve, one sentence each. */
  readonly problems: readonly string[];
  /**
   * The SHA-256 of each CA that both the member and its PostgreSQL accept now. A CA that is only on disk is
   * not listed. Absent if this is not known yet.
   */
  readonly trusted?: readonly string[];
  /** The SHA-256 of the CA that signed the certificate in use. Absent if this is not known yet. */
  readonly issuer?: string;
  /**
   * The step of the CA rotation that the member knew when it created this status. Absent if there was no
   * rotation.
   */
  readonly step?: CaRotationStep;
  /**
   * The value of `ClusterState.revocationCount` up to which PostgreSQL refuses all revoked certificates.
   * Absent if it refuses none.
   */
  readonly revocations?: number;
  /**
   * The custom certificate and client CAs that this host's PostgreSQL uses. Absent if no host has any, or if
   * they are not known.
   */
  readonly postgres?: CustomTlsInUse;
}
