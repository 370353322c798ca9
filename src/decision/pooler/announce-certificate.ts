/** Orders a change of PostgreSQL's certificate: poolers trust both, then the server shows the next one, then they forget the former. Pure. */
import type { ShownTrust } from "../../cluster/member.ts";
import { takes, trustOfBoth } from "../../cluster/pooler/server-trust.ts";

/** Poolers read the cluster state each second, and PostgreSQL reloads in less. */
const SPREAD_MS = 3_000;
/** Without a leader nothing is recorded, and a certificate may be about to expire. */
const HELD_MS_MAX = 60_000;

export interface CertificateView {
  /** What poolers go by. Null: nothing is recorded, so they verify no server. */
  readonly recorded: ShownTrust | null;
  /** Of the certificate in the owner's files. */
  readonly needed: ShownTrust;
  /** The supervisor has given that one to PostgreSQL. */
  readonly isShown: boolean;
  /** The last decision's. Null: there was none, or it was `settled`. */
  readonly phase: Phase | null;
}

interface Phase {
  readonly reason: "announcing" | "spreading" | "showing" | "shown" | "settled";
  readonly sinceMs: number;
}

export interface CertificateStep extends Phase {
  /** PostgreSQL keeps the certificate that it has. */
  readonly isHeld: boolean;
  readonly record: ShownTrust | null;
}

export function announceCertificate(
  { recorded, needed, isShown, phase }: CertificateView,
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
  if (!isShown && recorded !== null && !takes(recorded, needed))
    return step("announcing", ageOf("announcing") < HELD_MS_MAX);
  const isSpreading = phase?.reason === "announcing" || phase?.reason === "spreading";
  if (!isShown)
    return isSpreading && ageOf("spreading") < SPREAD_MS ? step("spreading", true) : step("showing");
  if (phase !== null && ageOf("shown") < SPREAD_MS) return step("shown");
  return { ...step("settled"), record: needed };
}
