import type { Epoch, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { Reign } from "../../cluster/state.ts";
import { advancedAtMs } from "../../cluster/status/headway.ts";

/** How far the appointed member has replayed before it opens, and when its promotion last advanced, by the leader's monotonic clock. */
export interface ReplaySeen {
  readonly epoch: Epoch;
  readonly replayedLsn: Lsn;
  readonly sinceMs: number;
}

/** Updates the record. Null: nobody is being promoted, or the member reports neither its position nor an advance. */
export function seeReplay(
  seen: ReplaySeen | null,
  reign: Reign | null,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): ReplaySeen | null {
  if (reign === null || reign.lineage !== null) return null;
  const { epoch, primaryId } = reign;
  const before = seen?.epoch === epoch ? seen : null;
  const observation = observations.get(primaryId);
  const postgres = observation?.status.postgres;
  if (postgres?.kind === "standby" && (before === null || postgres.replayedLsn > before.replayedLsn))
    return { epoch, replayedLsn: postgres.replayedLsn, sinceMs: nowMs };
  // After its replay PostgreSQL removes spare WAL and looks at every relation's files, and no position shows that.
  const sinceMs = advancedAtMs(observation);
  return sinceMs > (before?.sinceMs ?? Number.NEGATIVE_INFINITY)
    ? { epoch, replayedLsn: before?.replayedLsn ?? (0 as Lsn), sinceMs }
    : before;
}
