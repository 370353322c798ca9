/**
 * Limits the remedies that a member applies by itself, which are restarts and clones. If a remedy was carried
 * out twice, and the same problem has returned without a healthy moment in between, a third attempt is
 * unlikely to help. So the member reports the failure, and tries again only after growing pauses.
 */
import { type Plan, wait } from "../plan.ts";
import type { Reason } from "../reasons.ts";
import { CLONE_REASONS } from "../replication/clone-reasons.ts";

/** The remedy that was carried out most recently, since the server was last healthy. */
export interface TriedRemedy {
  readonly name: string;
  /** How many times in a row the remedy was carried out. */
  readonly count: number;
  readonly agoMs: number;
}

/** The reasons for which a plan stops PostgreSQL in order to restart it as a remedy. */
const RESTART_REASONS: readonly Reason[] = [
  "not-answering",
  "restarting-sick",
  "restarting-stuck",
  "freeing-replay",
];
const ATTEMPTS_BEFORE_BACKOFF = 2;
const FIRST_PAUSE_MS = 60_000;
const PAUSE_MS_MAX = 3_600_000;

/**
 * Returns a name for the plan's remedy and its cause. WAL positions and numbers are left out, so that
 * repeated attempts have the same name. Returns null if the plan has no remedy, or if an operator has
 * requested the clone.
 */
export function remedyOf({ reason, actions }: Plan): string | null {
  for (const action of actions) {
    if (action.kind === "stop" && RESTART_REASONS.includes(reason)) return `a restart (${reason})`;
    if (action.kind === "clone" && action.replace !== null && action.replace !== CLONE_REASONS.requested)
      return `a clone (${action.replace.replace(/[0-9A-F]+\/[0-9A-F]+|\d+/g, "…")})`;
  }
  return null;
}

/**
 * Returns the plan unchanged, unless it repeats a failed remedy whose next attempt is not due yet. Then the
 * result is a plan to wait, with that reason.
 */
export function withRemedyBackoff(plan: Plan, tried: TriedRemedy | null | undefined): Plan {
  if (tried == null || tried.count < ATTEMPTS_BEFORE_BACKOFF || tried.name !== remedyOf(plan)) return plan;
  const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** (tried.count - ATTEMPTS_BEFORE_BACKOFF), PAUSE_MS_MAX);
  if (tried.agoMs >= pauseMs) return plan;
  const minutes = Math.ceil((pauseMs - tried.agoMs) / 60_000);
  return wait(
    "remedy-failed",
    `${tried.name} was tried ${tried.count} times without success; the next attempt is in ${minutes} min`,
  );
}
