/**
 * Types and deadlines for the orderly shutdown of a host or pod. The supervisor carries the shutdown out, and
 * the member does the parts that need the cluster.
 */

/**
 * The steps of a host's shutdown, in order:
 * - `handing-over`: a primary switches over to another member.
 * - `draining`: running transactions finish.
 * - `in-turn`: members that shut down together wait for each other, so that they stop in the right order.
 * - `stopping`: PostgreSQL shuts down.
 */
export type HostShutdownStep = "handing-over" | "draining" | "in-turn" | "stopping" | "stopped";

/** The part of a member's status that shows that its host is shutting down. */
export interface HostShutdownStatus {
  readonly step: HostShutdownStep;
}

export interface HostShutdownProgress extends HostShutdownStatus {
  /**
   * Whether no transaction on this server is worth waiting for, because none has run for long, or because
   * commits are waiting for standbys anyway.
   */
  readonly isCalm: boolean;
  /** Whether the time for transactions to finish has run out. */
  readonly isLate: boolean;
  /** Messages on what the shutdown waits for or has stopped waiting for, oldest first. */
  readonly notes: readonly string[];
  /**
   * Why PostgreSQL has not shut down cleanly. Absent if it has, if it was not running, or if the step is not
   * `stopped` yet.
   */
  readonly problem?: string;
}

/** The deadlines within a shutdown, in milliseconds from its start. */
export interface ShutdownDeadlines {
  /**
   * Until this time the pooler still accepts clients, while Services and load balancers learn that it is
   * going away.
   */
  readonly withdrawMs: number;
  /** Running transactions are waited for until this time. */
  readonly drainMs: number;
  /**
   * The latest time at which PostgreSQL is signalled to stop. The remaining time is for its shutdown
   * checkpoint.
   */
  readonly stopMs: number;
}

const POOLER_WITHDRAWAL_MS_MAX = 5_000;
const CHECKPOINT_RESERVE_MS_MIN = 15_000;

/**
 * Divides the total time of a shutdown among its steps.
 * @param drainMs is the time for running transactions. If absent, they get most of the time that is not
 * reserved for the checkpoint.
 */
export function shutdownDeadlinesOf(withinMs: number, drainMs?: number): ShutdownDeadlines {
  const stopMs = withinMs - Math.max(withinMs / 3, Math.min(withinMs / 2, CHECKPOINT_RESERVE_MS_MIN));
  const drainMsMax = (stopMs * 3) / 4;
  return {
    withdrawMs: Math.min(POOLER_WITHDRAWAL_MS_MAX, drainMsMax / 3),
    drainMs: Math.min(drainMs ?? drainMsMax, drainMsMax),
    stopMs,
  };
}

/**
 * The actions that are refused during a shutdown, because they would start PostgreSQL or start work on its
 * data.
 */
export const REFUSED_DURING_SHUTDOWN = [
  "start",
  "restart-in-place",
  "initdb",
  "take-over",
  "clone",
  "rewind",
  "fetch-wal",
] as const;

/** The message that explains why PostgreSQL does not start after a shutdown, and how to undo that. */
export const WHY_HOST_SHUT_DOWN =
  "its host or pod is shutting down, so PostgreSQL starts only after the next boot, or after 'guacamole shutdown --cancel' there";
