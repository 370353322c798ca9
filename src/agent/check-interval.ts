/**
 * Computes the longest delay before a member must check its PostgreSQL again. `Infinity` means that the
 * function sets no limit.
 */
import type { Observation } from "../cluster/observation.ts";
import { mayDegradeQuorum } from "../cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf } from "../cluster/state.ts";
import type { Plan, RecheckPace } from "../decision/plan.ts";
import { needsLease } from "../decision/safety/quorum.ts";
import type { LocalStatus } from "./local-status.ts";

/**
 * The longest interval between checks while the member is not idle (`status/idle-watch.ts`). Events wake the
 * loop immediately.
 */
export const ACTIVE_INTERVAL_MS = 500;
/**
 * The interval between checks while a plan is being carried out, so that the progress of long work is
 * reported.
 */
export const BUSY_INTERVAL_MS = 200;
export const SHORT_INTERVAL_MS = 100;
export const RAPID_INTERVAL_MS = 20;
const URGENT_INTERVAL_MS = 4;
/**
 * The fraction of the heartbeat timeout (`suspectMs`) after which a standby closely watches the WAL stream of
 * an unresponsive primary.
 */
const WATCH_STREAM_AFTER_TIMEOUT_FRACTION = 0.75;
/**
 * How many checks a primary makes during one lease. Each check renews the lease, and some renewals may be
 * lost.
 */
const CHECKS_PER_LEASE = 12;
/** Once a commit has waited this long for standbys, the primary is checked at a short interval. */
const LONG_COMMIT_WAIT_MS = 150;
const SLOW_DOWN_AFTER_MS = 1_000;
const STOP_POLLING_AFTER_MS = 10_000;

/**
 * Returns the interval between checks while a plan waits for something. The longer the wait has lasted, the
 * less often the member checks.
 */
export function intervalWhileWaitingMs(pace: RecheckPace, waitedMs: number): number {
  if (pace === "calm" || waitedMs > STOP_POLLING_AFTER_MS) return Infinity;
  if (waitedMs > SLOW_DOWN_AFTER_MS) return SHORT_INTERVAL_MS;
  return pace === "urgent" ? URGENT_INTERVAL_MS : RAPID_INTERVAL_MS;
}

/**
 * Returns the interval between checks that the server's state demands. A lease must be renewed, a waiting
 * commit must be noticed, and the WAL stream of an unresponsive primary must be checked in time.
 */
export function intervalForServerStateMs(
  { postgres, postmasterState }: LocalStatus,
  { pace, actions }: Plan,
  state: ClusterState,
  primary: Observation | null,
  nowMs: number,
): number {
  if (postmasterState === "stopped") return SHORT_INTERVAL_MS;
  if (postgres.kind === "standby" && primary !== null) {
    const untilSuspicionMs =
      state.spec.timing.suspectMs * WATCH_STREAM_AFTER_TIMEOUT_FRACTION - (nowMs - primary.heardAtMs);
    // If the primary's member is unresponsive, the leader waits for this standby to report whether the WAL
    // stream has stopped too.
    const mayBeLost = postgres.walReceiver !== null && (!primary.isConnected || untilSuspicionMs <= 0);
    return mayBeLost && pace === "calm" && actions.length === 0
      ? RAPID_INTERVAL_MS
      : Math.max(SHORT_INTERVAL_MS, untilSuspicionMs);
  }
  if (postgres.kind !== "primary" || state.reign === null) return Infinity;
  if (needsLease(state)) return Math.min(ACTIVE_INTERVAL_MS, leaseMsOf(state) / CHECKS_PER_LEASE);
  if ((postgres.commitWaitMs ?? 0) >= LONG_COMMIT_WAIT_MS) return RAPID_INTERVAL_MS;
  return mayDegradeQuorum(state.spec) ? LONG_COMMIT_WAIT_MS : Infinity;
}
