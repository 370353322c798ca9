/**
 * Computes the longest delay before a member must check its PostgreSQL again. `Infinity` means that the
 * function sets no limit.
 */
import type { Observation } from "../cluster/observation.ts";
import { mayDegrade } from "../cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf } from "../cluster/state.ts";
import { needsLease } from "../decision/failover/quorum.ts";
import type { Pace, Plan } from "../decision/plan.ts";
import type { LocalStatus } from "./local-status.ts";

/**
 * The longest interval between checks while the member is not idle (`status/rest-watch.ts`). Events wake the
 * loop immediately.
 */
export const AWAKE_MS = 500;
/**
 * The interval between checks while a plan is being carried out, so that the progress of long work is
 * reported.
 */
export const BUSY_MS = 200;
export const ATTENTIVE_MS = 100;
export const SOON_MS = 20;
const URGENT_MS = 4;
/**
 * The fraction of the heartbeat timeout (`suspectMs`) after which a standby closely watches the WAL stream of
 * an unresponsive primary.
 */
const SUSPICION_SHARE = 0.75;
/**
 * How many checks a primary makes during one lease. Each check renews the lease, and some renewals may be
 * lost.
 */
const LOOKS_PER_LEASE = 12;
/** Once a commit has waited this long for standbys, the primary is checked at a short interval. */
const WAIT_MS_NOTICED = 150;
const IMPATIENT_AFTER_MS = 1_000;
const RESIGNED_AFTER_MS = 10_000;

/**
 * Returns the interval between checks while a plan waits for something. The longer the wait has lasted, the
 * less often the member checks.
 */
export function expectingMs(pace: Pace, awaitedMs: number): number {
  if (pace === "calm" || awaitedMs > RESIGNED_AFTER_MS) return Infinity;
  if (awaitedMs > IMPATIENT_AFTER_MS) return ATTENTIVE_MS;
  return pace === "urgent" ? URGENT_MS : SOON_MS;
}

/**
 * Returns the interval between checks that the server's state demands. A lease must be renewed, a waiting
 * commit must be noticed, and the WAL stream of an unresponsive primary must be checked in time.
 */
export function attentionMs(
  { postgres, postmasterState }: LocalStatus,
  { pace, actions }: Plan,
  state: ClusterState,
  primary: Observation | null,
  nowMs: number,
): number {
  if (postmasterState === "stopped") return ATTENTIVE_MS;
  if (postgres.kind === "standby" && primary !== null) {
    const untilSuspicionMs = state.spec.timing.suspectMs * SUSPICION_SHARE - (nowMs - primary.heardAtMs);
    // If the primary's member is unresponsive, the leader waits for this standby to report whether the WAL
    // stream has stopped too.
    const mayBeLost = postgres.walReceiver !== null && (!primary.isConnected || untilSuspicionMs <= 0);
    return mayBeLost && pace === "calm" && actions.length === 0
      ? SOON_MS
      : Math.max(ATTENTIVE_MS, untilSuspicionMs);
  }
  if (postgres.kind !== "primary" || state.reign === null) return Infinity;
  if (needsLease(state)) return Math.min(AWAKE_MS, leaseMsOf(state) / LOOKS_PER_LEASE);
  if ((postgres.commitWaitMs ?? 0) >= WAIT_MS_NOTICED) return SOON_MS;
  return mayDegrade(state.spec) ? WAIT_MS_NOTICED : Infinity;
}
