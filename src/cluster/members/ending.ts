/** The orderly end of a host or pod. Its supervisor carries it out, and its member adds what needs the cluster. */

/**
 * `handing-over`: a primary gets a successor. `draining`: running transactions end. `in-turn`: members that end together stop in an order.
 * `stopping`: PostgreSQL shuts down.
 */
export type EndingStep = "handing-over" | "draining" | "in-turn" | "stopping" | "stopped";

/** Part of a member's status. */
export interface EndingStatus {
  readonly step: EndingStep;
}

export interface Ending extends EndingStatus {
  /** No transaction here is worth waiting for: none has run for long, or commits wait for standbys anyway. */
  readonly isCalm: boolean;
  /** The time for transactions is over. */
  readonly isLate: boolean;
  /** What it waits for, or has not waited for any longer, oldest first. */
  readonly notes: readonly string[];
  /** Why PostgreSQL has not ended cleanly. Absent: it has, did not run, or is not `stopped` yet. */
  readonly problem?: string;
}

/** In milliseconds from the beginning. */
export interface EndingTimes {
  /** Until then the pooler still accepts clients, while Services and load balancers learn that it does not serve. */
  readonly withdrawMs: number;
  readonly drainMs: number;
  /** PostgreSQL is told to stop then at the latest. The rest is for its checkpoint. */
  readonly stopMs: number;
}

const WITHDRAW_MS = 5_000;
const RESERVE_MS_MIN = 15_000;

/** Divides one deadline. @param drainMs absent: most of what the checkpoint leaves. */
export function endingTimes(withinMs: number, drainMs?: number): EndingTimes {
  const stopMs = withinMs - Math.max(withinMs / 3, Math.min(withinMs / 2, RESERVE_MS_MIN));
  const latestMs = (stopMs * 3) / 4;
  return {
    withdrawMs: Math.min(WITHDRAW_MS, latestMs / 3),
    drainMs: Math.min(drainMs ?? latestMs, latestMs),
    stopMs,
  };
}

/** These would start PostgreSQL, or begin work on its data. */
export const NOT_WHILE_ENDING = [
  "start",
  "restart-in-place",
  "initdb",
  "take-over",
  "clone",
  "rewind",
  "fetch-wal",
] as const;

/** Why nothing starts, with the way back. */
export const WHY_ENDED =
  "its host or pod is shutting down, so PostgreSQL starts only after the next boot, or after 'guacamole shutdown --cancel' there";
