/**
 * Tracks the progress of a promotion, so that the leader can notice one that is stuck or whose server has
 * exited.
 */
import type { Epoch, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Observation } from "../../cluster/observation.ts";
import type { Reign } from "../../cluster/state.ts";
import { advancedAtMs } from "../../cluster/status/headway.ts";

/**
 * How far the appointed member has replayed WAL during its promotion. `sinceMs` is when the promotion last
 * made progress, by the leader's monotonic clock.
 */
export interface ReplaySeen {
  readonly epoch: Epoch;
  readonly replayedLsn: Lsn;
  readonly sinceMs: number;
  /** The id of the PostgreSQL instance that was asked to promote. Absent until one was asked. */
  readonly instance?: string;
  /**
   * Set if the instance that was asked to promote has exited. The crash recovery of a later instance is not
   * progress of the promotion.
   */
  readonly hasEnded?: true;
}

/**
 * Updates the record from the appointed member's status. Returns null if no member is being promoted, or if
 * the member has reported neither its position nor any progress.
 */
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
  // After its replay, PostgreSQL removes spare WAL and visits the files of every relation. No WAL position
  // shows that work, so the supervisor's report of progress is used.
  const sinceMs = advancedAtMs(observation);
  return sinceMs > (before?.sinceMs ?? Number.NEGATIVE_INFINITY)
    ? { epoch, replayedLsn: 0 as Lsn, ...before, sinceMs }
    : before;
}
