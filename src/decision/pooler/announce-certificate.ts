/**
 * A pure decision that orders a change of PostgreSQL's certificate, so that poolers never reject the server:
 * 1. The poolers are made to trust both the old and the new certificate.
 * 2. The server presents the new certificate.
 * 3. The poolers stop trusting the old certificate.
 */
import type { ServerCertificateTrust } from "../../cluster/member.ts";
import { acceptsCertificate, mergeCertificateTrust } from "../../cluster/pooler/server-trust.ts";

/**
 * How long the old certificate stays trusted after PostgreSQL was given the new one. PostgreSQL reloads in
 * less time.
 */
const RELOAD_MS = 3_000;
/**
 * The longest that the new certificate is held back. Without a leader nothing can be recorded, a pooler's
 * host may be gone, and the old certificate may be about to expire.
 */
const HOLD_BACK_MS_MAX = 60_000;

export interface CertificateView {
  /**
   * What the cluster state records for the poolers to verify this server's certificate. Null if nothing is
   * recorded, so that the poolers verify no server.
   */
  readonly recordedTrust: ServerCertificateTrust | null;
  /** True if every pooler that may be running has read the CAs that the cluster state calls for. */
  readonly isLoadedByPoolers: boolean;
  /** What the poolers need to verify the certificate in the files that the user supplies. */
  readonly neededTrust: ServerCertificateTrust;
  /** True if the supervisor has given PostgreSQL the certificate in the files that the user supplies. */
  readonly isPresented: boolean;
  /** The phase of the last decision. Null if there was no decision, or its phase was `settled`. */
  readonly phase: Phase | null;
}

/**
 * `announcing` waits until the poolers trust the new certificate. `showing` lets the supervisor give it to
 * PostgreSQL, and `shown` waits for PostgreSQL's reload. In `settled`, only the new certificate is trusted.
 */
interface Phase {
  readonly reason: "announcing" | "showing" | "shown" | "settled";
  readonly sinceMs: number;
}

export interface CertificateStep extends Phase {
  /** True if PostgreSQL must keep its current certificate for the time being. */
  readonly isHeld: boolean;
  /** The trust record that the cluster state should have for this server. */
  readonly record: ServerCertificateTrust | null;
}

export function decideCertificateRollover(
  {
    recordedTrust: recorded,
    isLoadedByPoolers: isSpread,
    neededTrust: needed,
    isPresented: isShown,
    phase,
  }: CertificateView,
  nowMs: number,
): CertificateStep {
  const combinedTrust = recorded === null ? null : mergeCertificateTrust(recorded, needed);
  const ageOf = (reason: Phase["reason"]) => (phase?.reason === reason ? nowMs - phase.sinceMs : 0);
  const step = (reason: Phase["reason"], isHeld = false) => ({
    reason,
    sinceMs: nowMs - ageOf(reason),
    isHeld,
    record: combinedTrust,
  });
  const isTrustedByPoolers =
    (recorded === null || acceptsCertificate(recorded, needed)) &&
    (isSpread || phase?.reason !== "announcing");
  if (!isShown)
    return isTrustedByPoolers ? step("showing") : step("announcing", ageOf("announcing") < HOLD_BACK_MS_MAX);
  if (phase !== null && ageOf("shown") < RELOAD_MS) return step("shown");
  return { ...step("settled"), record: needed };
}
