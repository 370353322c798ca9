import type { Epoch, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { Reign } from "../../cluster/state.ts";

/** How far the appointed member has replayed before it opens, and since when it is there, by the leader's monotonic clock. */
export interface ReplaySeen {
  readonly epoch: Epoch;
  readonly replayedLsn: Lsn;
  readonly sinceMs: number;
}

/** Updates the record. Null: nobody is being promoted, or the member does not report its position. */
export function seeReplay(
  seen: ReplaySeen | null,
  reign: Reign | null,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): ReplaySeen | null {
  if (reign === null || reign.lineage !== null) return null;
  const { epoch, primaryId } = reign;
  const before = seen?.epoch === epoch ? seen : null;
  const postgres = observations.get(primaryId)?.status.postgres;
  if (postgres?.kind !== "standby") return before;
  const { replayedLsn } = postgres;
  return before !== null && replayedLsn <= before.replayedLsn
    ? before
    : { epoch, replayedLsn, sinceMs: nowMs };
}
