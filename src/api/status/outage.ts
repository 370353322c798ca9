/** Since when the cluster accepts no writes, as one member has observed it. */
import type { Epoch } from "../../base/ids.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";
import { downForMs, pausedBefore } from "../../cluster/failover/write-pause.ts";
import { keepsAllOut } from "../../cluster/status/refusal.ts";
import type { Outage } from "../../cluster/status/writable.ts";
import { type ClusterSnapshot, isUnreachable, writability } from "../../decision/cluster-snapshot.ts";

/** What a member keeps from one look to the next. */
export interface WritesSeen {
  /** By the monotonic clock. */
  readonly lookedAtMs: number;
  /** The last in which it saw that writes were accepted. Null: none since it started. */
  readonly writableEpoch: Epoch | null;
  /** The number of the last change of the primary that is recorded to have led to writes. */
  readonly completed: number;
  /** Null: writes are accepted, or the cluster is not initialized. */
  readonly outage: Outage | null;
}

/** A member looks twice a second at least. After a longer gap it was frozen, and has missed the moment. */
const GAP_MS_MAX = 3_000;

/** `before` is null at a member's first look. */
export function seeWrites(before: WritesSeen | null, snapshot: ClusterSnapshot, wallMs: number): WritesSeen {
  const { state, nowMs } = snapshot;
  const completed = state.failovers?.findLast((each) => hasPhase(each, "writable"))?.number ?? 0;
  const seen = { lookedAtMs: nowMs, writableEpoch: before?.writableEpoch ?? null, completed, outage: null };
  if (state.initialization === null || state.following?.ending === null) return seen;
  if (writability(snapshot).isWritable) return { ...seen, writableEpoch: state.reign?.epoch ?? null };
  const { sinceMs, isExact } = observed(before, seen, wallMs);
  const proofs = [byRecord(snapshot, seen.writableEpoch), byReport(snapshot, wallMs)];
  return { ...seen, outage: { sinceMs: Math.min(sinceMs, ...proofs.filter((at) => at !== null)), isExact } };
}

function observed(before: WritesSeen | null, now: WritesSeen, wallMs: number): Outage {
  // Also where a new primary has accepted writes, and this member has seen none of it: the outage that it knew is over.
  if (before === null || (before.outage !== null && before.completed !== now.completed))
    return { sinceMs: wallMs, isExact: false };
  return before.outage ?? { sinceMs: wallMs, isExact: now.lookedAtMs - before.lookedAtMs <= GAP_MS_MAX };
}

/** The first sign of the failure, if a change of the primary has not led to writes yet. */
function byRecord({ state }: ClusterSnapshot, writableEpoch: Epoch | null): number | null {
  const { failovers = [], reign } = state;
  const record = failovers.at(-1);
  if (record === undefined || reign === null || hasPhase(record, "writable")) return null;
  // The phase is recorded some time after the first write.
  const isOpen =
    record.epoch === reign.epoch || (record.nextEpoch === reign.epoch && writableEpoch !== reign.epoch);
  return isOpen ? record.atMs - (pausedBefore(failovers, record) ?? 0) : null;
}

/** Since when the primary says itself that it serves no clients. */
function byReport(snapshot: ClusterSnapshot, wallMs: number): number | null {
  const { state, observations, nowMs } = snapshot;
  if (state.reign === null || isUnreachable(snapshot, state.reign.primaryId)) return null;
  const primary = observations.get(state.reign.primaryId);
  if (primary === undefined) return null;
  const refusal = primary.status.checks?.refusal;
  const refusedMs = keepsAllOut(refusal) ? refusal.forMs + nowMs - primary.statusAtMs : null;
  const forMs = downForMs(primary, nowMs) ?? refusedMs;
  return forMs === null ? null : wallMs - Math.round(forMs);
}
