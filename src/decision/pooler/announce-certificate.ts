/** Orders a change of PostgreSQL's certificate: poolers trust both, then the server shows the next one, then they forget the former. Pure. */
import type { ShownTrust } from "../../cluster/member.ts";
import { takes, trustOfBoth } from "../../cluster/pooler/server-trust.ts";

/** PostgreSQL reloads in less. */
const RELOAD_MS = 3_000;
/** Without a leader nothing is recorded, a pooler's host may be gone, and a certificate may be about to expire. */
const HELD_MS_MAX = 60_000;

export interface CertificateView {
  /** What poolers go by. Null: nothing is recorded, so they verify no server. */
  readonly recorded: ShownTrust | null;
  /** Every pooler that may run has read the CAs of the cluster state. */
  readonly isSpread: boolean;
  /** Of the certificate in the owner's files. */
  readonly needed: ShownTrust;
  /** The supervisor has given that one to PostgreSQL. */
  readonly isShown: boolean;
  /** The last decision's. Null: there was none, or it was `settled`. */
  readonly phase: Phase | null;
}

interface Phase {
  readonly reason: "announcing" | "showing" | "shown" | "settled";
  readonly sinceMs: number;
}

export interface CertificateStep extends Phase {
  /** PostgreSQL keeps the certificate that it has. */
  readonly isHeld: boolean;
  readonly record: ShownTrust | null;
}

export function announceCertificate(
  { recorded, isSpread, needed, isShown, phase }: CertificateView,
  nowMs: number,
): CertificateStep {
  const both = recorded === null ? null : trustOfBoth(recorded, needed);
  const ageOf = (reason: Phase["reason"]) => (phase?.reason === reason ? nowMs - phase.sinceMs : 0);
  const step = (reason: Phase["reason"], isHeld = false) => ({
    reason,
    sinceMs: nowMs - ageOf(reason),
    isHeld,
    record: both,
  });
  const isKnown =
    (recorded === null || takes(recorded, needed)) && (isSpread || phase?.reason !== "announcing");
  if (!isShown) return isKnown ? step("showing") : step("announcing", ageOf("announcing") < HELD_MS_MAX);
  if (phase !== null && ageOf("shown") < RELOAD_MS) return step("shown");
  return { ...step("settled"), record: needed };
}
