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
  /** The server that was told to promote. Absent: none was yet. */
  readonly instance?: string;
  /** That server has ended. Another one's crash recovery is no advance of the promotion. */
  readonly hasEnded?: true;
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
  const moved = seeAdvance(before, epoch, observation, nowMs);
  if (moved === null || observation?.status.promises.walEpoch !== epoch) return moved;
  const { postgres, instance } = observation.status;
  const isOther = instance !== undefined && instance !== (moved.instance ?? instance);
  if (postgres.kind === "stopped" || isOther) return { ...moved, hasEnded: true };
  return instance === undefined || instance === moved.instance ? moved : { ...moved, instance };
}

function seeAdvance(
  before: ReplaySeen | null,
  epoch: Epoch,
  observation: Observation | undefined,
  nowMs: number,
): ReplaySeen | null {
  const postgres = observation?.status.postgres;
  if (postgres?.kind === "standby" && (before === null || postgres.replayedLsn > before.replayedLsn))
    return { ...before, epoch, replayedLsn: postgres.replayedLsn, sinceMs: nowMs };
  // After its replay PostgreSQL removes spare WAL and looks at every relation's files, and no position shows that.
  const sinceMs = advancedAtMs(observation);
  return sinceMs > (before?.sinceMs ?? Number.NEGATIVE_INFINITY)
    ? { epoch, replayedLsn: 0 as Lsn, ...before, sinceMs }
    : before;
}
