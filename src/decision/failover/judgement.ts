/** The leader's verdict on the primary: it is healthy, suspect, or lost. */
import type { Reason } from "../reasons.ts";

export type Judgement = { readonly kind: "healthy" } | SuspectVerdict | LostVerdict;

/**
 * The primary has a problem, but is not replaced yet. The leader judges it again at `atMs`, or after a
 * change.
 */
export interface SuspectVerdict {
  readonly kind: "suspect";
  readonly reason: Reason;
  readonly detail: string | null;
  readonly atMs: number | null;
}

/** The primary must be replaced, so its epoch must end. */
export interface LostVerdict {
  readonly kind: "lost";
  readonly reason: Reason;
  /** What the leader has observed, one sentence for each observation. */
  readonly evidence: readonly string[];
  /** How long the problem had lasted when the leader reached this verdict. */
  readonly detectionMs: number;
  /**
   * Set if the primary's host is known to run, and a restarted PostgreSQL would work there. If absent, that
   * is not known.
   */
  readonly mayComeBack?: true;
}

export const HEALTHY: Judgement = { kind: "healthy" };

/** Creates the verdict on a problem that the leader does not act on yet. */
export function suspect(reason: Reason, detail: string | null = null, atMs: number | null = null): Judgement {
  return { kind: "suspect", reason, detail, atMs };
}

/** Creates the verdict on a problem that ends the epoch. */
export function lost(reason: Reason, detectionMs: number, evidence: readonly string[]): LostVerdict {
  return { kind: "lost", reason, evidence, detectionMs: Math.max(0, detectionMs) };
}
