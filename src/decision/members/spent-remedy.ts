/**
 * The restarts and clones that a member begins by itself. One that was carried out twice, and has met the same trouble again without a
 * healthy moment in between, is unlikely to help a third time. So it is told, and tried again only after pauses that grow.
 */
import { type Plan, wait } from "../plan.ts";
import type { Reason } from "../reasons.ts";
import { CLONE_REASONS } from "../replication/clone-reasons.ts";

/** The remedy that was carried out last since the server was healthy. */
export interface TriedRemedy {
  readonly name: string;
  /** How often in a row. */
  readonly count: number;
  readonly agoMs: number;
}

const RESTARTS: readonly Reason[] = [
  "not-answering",
  "restarting-sick",
  "restarting-stuck",
  "freeing-replay",
];
const TRIES = 2;
const FIRST_PAUSE_MS = 60_000;
const PAUSE_MS_MAX = 3_600_000;

/** Names a plan's remedy and its cause, without positions and counts. Null: it is none, or an operator's. */
export function remedyOf({ reason, actions }: Plan): string | null {
  for (const action of actions) {
    if (action.kind === "stop" && RESTARTS.includes(reason)) return `a restart (${reason})`;
    if (action.kind === "clone" && action.replace !== null && action.replace !== CLONE_REASONS.requested)
      return `a clone (${action.replace.replace(/[0-9A-F]+\/[0-9A-F]+|\d+/g, "…")})`;
  }
  return null;
}

/** The plan, or a wait with the reason if its remedy is not due again yet. */
export function unlessSpent(plan: Plan, tried: TriedRemedy | null | undefined): Plan {
  if (tried == null || tried.count < TRIES || tried.name !== remedyOf(plan)) return plan;
  const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** (tried.count - TRIES), PAUSE_MS_MAX);
  if (tried.agoMs >= pauseMs) return plan;
  const minutes = Math.ceil((pauseMs - tried.agoMs) / 60_000);
  return wait(
    "remedy-failed",
    `${tried.name} was tried ${tried.count} times without success; the next attempt is in ${minutes} min`,
  );
}
