/**
 * Tracks the progress of a promotion, so that the leader can notice one that is stuck or whose server has
 * exited.
 */
import type { Epoch, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Observation, PostgresStatus } from "../../cluster/observation.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { lastProgressAtMs } from "../../cluster/status/progress-report.ts";

/**
 * How far the appointed member has replayed WAL during its promotion. `sinceMs` is when the promotion last
 * made progress, by the leader's monotonic clock.
 */
export interface PromotionProgress {
  readonly epoch: Epoch;
  readonly replayedLsn: Lsn;
  readonly sinceMs: number;
  /** The id of the PostgreSQL instance that replays for the promotion, or was asked to promote. Absent until then. */
  readonly instance?: string;
  /**
   * Set if that instance has exited. The crash recovery of a later instance is not
   * progress of the promotion.
   */
  readonly hasEnded?: true;
}

/**
 * Updates the record from the appointed member's status. Returns null if no member is being promoted, or if
 * the member has reported neither its position nor any progress.
 */
export function updatePromotionProgress(
  lastRecord: PromotionProgress | null,
  reign: EpochState | null,
  observations: ReadonlyMap<MemberId, Observation>,
  nowMs: number,
): PromotionProgress | null {
  if (reign === null || reign.lineage !== null) return null;
  const { epoch, primaryId } = reign;
  const previous = lastRecord?.epoch === epoch ? lastRecord : null;
  const observation = observations.get(primaryId);
  const progress = withLatestProgress(previous, epoch, observation, nowMs);
  if (progress === null || observation === undefined) return progress;
  const { postgres, instance, promises } = observation.status;
  // The member restarts a server whose replay stays blocked. Before the promote signal, the next instance can
  // still be promoted in this epoch, so that exit does not end the promotion.
  const isBlocked = postgres.kind === "standby" && (postgres.isHeldUp === true || postgres.isPaused === true);
  if (isBlocked && promises.walEpoch !== epoch) {
    const { instance: _blockedInstance, ...withoutInstance } = progress;
    return withoutInstance;
  }
  const hasBegun =
    progress.instance !== undefined ||
    promises.walEpoch === epoch ||
    isReplayingForPromotion(postgres, reign);
  if (!hasBegun) return progress;
  const isOtherInstance = instance !== undefined && instance !== (progress.instance ?? instance);
  if (postgres.kind === "stopped" || isOtherInstance) return { ...progress, hasEnded: true };
  return instance === undefined || instance === progress.instance ? progress : { ...progress, instance };
}

/** Checks whether the server has the WAL with which it was appointed, and has yet to replay some of it. */
function isReplayingForPromotion(postgres: PostgresStatus, { appointedAt }: EpochState): boolean {
  if (postgres.kind !== "standby" || appointedAt === null) return false;
  return postgres.replayedLsn < appointedAt.lsn && appointedAt.lsn <= postgres.receivedLsn;
}

function withLatestProgress(
  previous: PromotionProgress | null,
  epoch: Epoch,
  observation: Observation | undefined,
  nowMs: number,
): PromotionProgress | null {
  const postgres = observation?.status.postgres;
  if (postgres?.kind === "standby" && (previous === null || postgres.replayedLsn > previous.replayedLsn))
    return { ...previous, epoch, replayedLsn: postgres.replayedLsn, sinceMs: nowMs };
  // After its replay, PostgreSQL removes spare WAL and visits the files of every relation. No WAL position
  // shows that work, so the supervisor's report of progress is used.
  const sinceMs = lastProgressAtMs(observation);
  return sinceMs > (previous?.sinceMs ?? Number.NEGATIVE_INFINITY)
    ? { epoch, replayedLsn: 0 as Lsn, ...previous, sinceMs }
    : previous;
}
