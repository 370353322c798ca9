/** When a member must look again at the latest. `Infinity`: nothing here asks for a look. */
import type { Observation } from "../cluster/observation.ts";
import { mayDegrade } from "../cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf } from "../cluster/state.ts";
import { needsLease } from "../decision/failover/quorum.ts";
import type { Pace, Plan } from "../decision/plan.ts";
import type { LocalStatus } from "./local-status.ts";

/** While the member is not at rest (`status/rest-watch.ts`). Events wake the loop at once. */
export const AWAKE_MS = 500;
/** While long work runs: its progress is worth telling. */
export const BUSY_MS = 200;
export const ATTENTIVE_MS = 100;
export const SOON_MS = 20;
const URGENT_MS = 4;
/** From this share of `suspectMs` on a silent primary's stream is watched closely. */
const SUSPICION_SHARE = 0.75;
/** How often a leased primary looks, and so renews its lease: some may be lost. */
const LOOKS_PER_LEASE = 12;
/** A commit that has been waiting for standbys for so long is watched closely. */
const WAIT_MS_NOTICED = 150;
const IMPATIENT_AFTER_MS = 1_000;
const RESIGNED_AFTER_MS = 10_000;

/** What was expected soon and did not come is not looked for as often any more. */
export function expectingMs(pace: Pace, awaitedMs: number): number {
  if (pace === "calm" || awaitedMs > RESIGNED_AFTER_MS) return Infinity;
  if (awaitedMs > IMPATIENT_AFTER_MS) return ATTENTIVE_MS;
  return pace === "urgent" ? URGENT_MS : SOON_MS;
}

/** A lease must be renewed, a commit that waits be noticed, and a stream of a primary that falls silent be looked at in time. */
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
    // The primary's member is silent: whether its WAL stream is too is what the leader waits to hear.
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
