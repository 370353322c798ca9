/**
 * Asks the supervisor what blocks a standby's replay, and adds the answer to the observation of that standby.
 */
import type { Lsn } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { SupervisorReport, SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { FindObstacle, StandstillWatch } from "./standstill-watch.ts";

interface Look {
  readonly postgres: PostgresStatus;
  readonly supervisor: SupervisorReport;
  /** True if the standby accepts no connection, so that its position is the end of its WAL files. */
  readonly isByFiles?: true;
}

/**
 * Asks the supervisor for a report about a standby at these positions. Resolves to the reason, as a string,
 * if the supervisor does not answer.
 */
type AskAt = (
  standsAt: NonNullable<SupervisorRequest<"look">["standsAt"]>,
) => Promise<SupervisorReport | string>;

interface Found {
  readonly obstacle: LastingObstacle | null;
  /** The standby's status with `damagedAtLsn`, if its WAL is damaged. Otherwise null. */
  readonly damaged: StandbyStatus | null;
}

const NOTHING: Found = { obstacle: null, damaged: null };

/**
 * Finds the obstacle to a standby's replay. Standbys that are delayed, being promoted, or still replaying
 * their local WAL are not inspected. A delayed standby pauses on purpose, and the files of a standby change
 * during its promotion.
 */
export async function readObstacle(
  { postgres, supervisor, isByFiles }: Look,
  instance: string | null,
  standstill: StandstillWatch | undefined,
  ask: AskAt,
): Promise<Found> {
  if (standstill === undefined || postgres.kind !== "standby") return NOTHING;
  const { timeline, replayedLsn, late, isReplayingOwnWal, isPromoting } = postgres;
  if (isReplayingOwnWal || isPromoting || late !== undefined) return NOTHING;
  const { confirmedWal, promises } = supervisor;
  const confirmedLsn = confirmedWal?.timeline === timeline ? confirmedWal.lsn : 0;
  const receivedLsn = Math.max(postgres.receivedLsn, confirmedLsn) as Lsn;
  // After a restart, the standby's WAL may end before the position that it has confirmed. That is reported as
  // damaged WAL.
  const short: ReplayObstacle | null =
    receivedLsn > postgres.receivedLsn ? { kind: "damaged-wal", atLsn: postgres.receivedLsn } : null;
  const find: FindObstacle = async () => {
    if (isByFiles) return short;
    const report = await ask({ timeline, replayedLsn, receivedLsn });
    return typeof report === "string" ? (short ?? undefined) : (report.obstacle ?? short);
  };
  const standby = { ...postgres, receivedLsn };
  const obstacle = await standstill.note(standby, instance, promises.pledgedEpoch >= promises.walEpoch, find);
  const damaged = obstacle?.kind === "damaged-wal" ? { ...standby, damagedAtLsn: obstacle.atLsn } : null;
  return { obstacle, damaged };
}
