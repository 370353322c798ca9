/** What the leader thinks of its primary. */
import type { Reason } from "../reasons.ts";

export type Judgement = { readonly kind: "healthy" } | Suspect | Lost;

/** Not yet. Look again at `atMs`, or after a change. */
export interface Suspect {
  readonly kind: "suspect";
  readonly reason: Reason;
  readonly detail: string | null;
  readonly atMs: number | null;
}

/** The epoch must end. */
export interface Lost {
  readonly kind: "lost";
  readonly reason: Reason;
  /** The observations, one sentence each. */
  readonly evidence: readonly string[];
  /** How long the problem had lasted. */
  readonly detectionMs: number;
  /** Its host is known to run, and a new PostgreSQL there would work. Absent: not known. */
  readonly mayComeBack?: true;
}

export const HEALTHY: Judgement = { kind: "healthy" };

/** The judgement of a problem that is not acted on yet. */
export function suspect(reason: Reason, detail: string | null = null, atMs: number | null = null): Judgement {
  return { kind: "suspect", reason, detail, atMs };
}

/** The judgement of a problem that ends the epoch. */
export function lost(reason: Reason, detectionMs: number, evidence: readonly string[]): Lost {
  return { kind: "lost", reason, evidence, detectionMs: Math.max(0, detectionMs) };
}
