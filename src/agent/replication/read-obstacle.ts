/**
 * Asks the supervisor what blocks a standby's replay, and adds the answer to the observation of that standby.
 */
import type { Lsn } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { SupervisorReport, SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { FindObstacle, ReplayStallWatch } from "./replay-stall-watch.ts";

interface StandbyObservation {
  readonly postgres: PostgresStatus;
  readonly supervisor: SupervisorReport;
  /** True if the standby accepts no connection, so that its position is the end of its WAL files. */
  readonly isByFiles?: true;
}

/**
 * Asks the supervisor for a report about a standby at these positions. Resolves to the reason, as a string,
 * if the supervisor does not answer.
 */
type RequestObstacleReport = (
  standsAt: NonNullable<SupervisorRequest<"look">["standsAt"]>,
) => Promise<SupervisorReport | string>;

interface ObstacleResult {
  readonly obstacle: LastingObstacle | null;
  /** The standby's status with `damagedAtLsn`, if its WAL is damaged. Otherwise null. */
  readonly damaged: StandbyStatus | null;
}

const NO_OBSTACLE: ObstacleResult = { obstacle: null, damaged: null };

/**
 * Finds the obstacle to a standby's replay. Standbys that are delayed, being promoted, or still replaying
 * their local WAL are not inspected. A delayed standby pauses on purpose, and the files of a standby change
 * during its promotion.
 */
export async function readReplayObstacle(
  { postgres, supervisor, isByFiles }: StandbyObservation,
  instance: string | null,
  stallWatch: ReplayStallWatch | undefined,
  ask: RequestObstacleReport,
): Promise<ObstacleResult> {
  if (stallWatch === undefined || postgres.kind !== "standby") return NO_OBSTACLE;
  const { timeline, replayedLsn, late, isReplayingOwnWal, isPromoting } = postgres;
  if (isReplayingOwnWal || isPromoting || late !== undefined) return NO_OBSTACLE;
  const { confirmedWal, promises } = supervisor;
  const confirmedLsn = confirmedWal?.timeline === timeline ? confirmedWal.lsn : 0;
  const receivedLsn = Math.max(postgres.receivedLsn, confirmedLsn) as Lsn;
  // After a restart, the standby's WAL may end before the position that it has confirmed. That is reported as
  // damaged WAL.
  const missingConfirmedWal: ReplayObstacle | null =
    receivedLsn > postgres.receivedLsn
      ? { kind: "damaged-wal", atLsn: postgres.damagedAtLsn ?? postgres.receivedLsn }
      : null;
  const findObstacle: FindObstacle = async () => {
    if (isByFiles) return missingConfirmedWal;
    const report = await ask({ timeline, replayedLsn, receivedLsn });
    return typeof report === "string"
      ? (missingConfirmedWal ?? undefined)
      : (report.obstacle ?? missingConfirmedWal);
  };
  const standby = { ...postgres, receivedLsn };
  const obstacle = await stallWatch.note(
    standby,
    instance,
    promises.pledgedEpoch >= promises.walEpoch,
    findObstacle,
  );
  const damaged = obstacle?.kind === "damaged-wal" ? { ...standby, damagedAtLsn: obstacle.atLsn } : null;
  return { obstacle, damaged };
}
