/** Determines since when the cluster has accepted no writes, as far as one member has observed. */
import type { Epoch } from "../../base/ids.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";
import { downForMs, downtimeBeforeFenceMs } from "../../cluster/failover/write-downtime.ts";
import type { Outage } from "../../cluster/safety/writable.ts";
import { refusesAllClients } from "../../cluster/status/refusal.ts";
import { type ClusterSnapshot, isUnreachable, writability } from "../../decision/cluster-snapshot.ts";

/** What a member remembers about the cluster's writability from one check to the next. */
export interface WritabilityObservation {
  /** The time of the check, by the monotonic clock. */
  readonly lookedAtMs: number;
  /**
   * The last epoch in which this member saw that writes were accepted. Null if it has seen none since it
   * started.
   */
  readonly writableEpoch: Epoch | null;
  /**
   * The number of the last failover record whose new primary is recorded as writable, or 0 if there is none.
   */
  readonly completed: number;
  /**
   * The current outage. Null if writes are accepted, or if the cluster is not initialized or is a standby
   * cluster.
   */
  readonly outage: Outage | null;
}

/**
 * The longest time between two checks for which the start of an outage counts as exact. A running member
 * checks more often, so after a longer gap it was frozen and has missed the moment.
 */
const CHECK_GAP_MS_MAX = 3_000;

/** Updates what the member knows about the outage. @param before is null at the member's first check. */
export function observeWritability(
  before: WritabilityObservation | null,
  snapshot: ClusterSnapshot,
  wallMs: number,
): WritabilityObservation {
  const { state, nowMs } = snapshot;
  const lastCompletedFailover = state.failovers?.findLast((each) => hasPhase(each, "writable"))?.number ?? 0;
  const observation = {
    lookedAtMs: nowMs,
    writableEpoch: before?.writableEpoch ?? null,
    completed: lastCompletedFailover,
    outage: null,
  };
  if (state.initialization === null || state.following?.ending === null) return observation;
  if (writability(snapshot).isWritable) return { ...observation, writableEpoch: state.reign?.epoch ?? null };
  const { sinceMs, isExact } = observedOutage(before, observation, wallMs);
  const reportedStarts = [
    outageStartByFailoverRecord(snapshot, observation.writableEpoch),
    outageStartByPrimaryStatus(snapshot, wallMs),
  ];
  return {
    ...observation,
    outage: { sinceMs: Math.min(sinceMs, ...reportedStarts.filter((at) => at !== null)), isExact },
  };
}

function observedOutage(
  before: WritabilityObservation | null,
  now: WritabilityObservation,
  wallMs: number,
): Outage {
  // The start is unknown at the first check. It is also unknown if a new primary has accepted writes
  // unnoticed by this member: the outage that the member knew is over, and this is a new one.
  if (before === null || (before.outage !== null && before.completed !== now.completed))
    return { sinceMs: wallMs, isExact: false };
  return (
    before.outage ?? { sinceMs: wallMs, isExact: now.lookedAtMs - before.lookedAtMs <= CHECK_GAP_MS_MAX }
  );
}

/**
 * Returns the time of the first evidence of the failure, if the last change of primary has not led to writes
 * yet. Otherwise returns null.
 */
function outageStartByFailoverRecord({ state }: ClusterSnapshot, writableEpoch: Epoch | null): number | null {
  const { failovers = [], reign } = state;
  const record = failovers.at(-1);
  if (record === undefined || reign === null || hasPhase(record, "writable")) return null;
  // The phase `writable` is recorded some time after the first write. So the record also counts as complete
  // if this member has seen writes in the new epoch.
  const isIncomplete =
    record.epoch === reign.epoch || (record.nextEpoch === reign.epoch && writableEpoch !== reign.epoch);
  return isIncomplete ? record.atMs - (downtimeBeforeFenceMs(failovers, record) ?? 0) : null;
}

/**
 * Returns the time since which the primary's own status shows that it serves no clients. Null if its status
 * does not show that, or if it is unreachable.
 */
function outageStartByPrimaryStatus(snapshot: ClusterSnapshot, wallMs: number): number | null {
  const { state, observations, nowMs } = snapshot;
  if (state.reign === null || isUnreachable(snapshot, state.reign.primaryId)) return null;
  const primary = observations.get(state.reign.primaryId);
  if (primary === undefined) return null;
  const refusal = primary.status.checks?.refusal;
  const refusedMs = refusesAllClients(refusal) ? refusal.forMs + nowMs - primary.statusAtMs : null;
  const forMs = downForMs(primary, nowMs) ?? refusedMs;
  return forMs === null ? null : wallMs - Math.round(forMs);
}
