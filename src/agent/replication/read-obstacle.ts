/** Adds to a look at a standby what its supervisor finds in the way of its replay. */
import type { Lsn } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { SupervisorReport, SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { FindObstacle, StandstillWatch } from "./standstill-watch.ts";

interface Look {
  readonly postgres: PostgresStatus;
  readonly supervisor: SupervisorReport;
  /** The standby admits no session, and its position is where its files end. */
  readonly isByFiles?: true;
}

/** Resolves to the reason if the supervisor does not answer. */
type AskAt = (
  standsAt: NonNullable<SupervisorRequest<"look">["standsAt"]>,
) => Promise<SupervisorReport | string>;

interface Found {
  readonly obstacle: LastingObstacle | null;
  /** The standby's status, if its WAL is damaged. */
  readonly damaged: StandbyStatus | null;
}

const NOTHING: Found = { obstacle: null, damaged: null };

/** A delayed standby stands still on purpose, and the files of one that is being promoted change. Neither is looked into. */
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
  // Since a restart its WAL may end before what it has confirmed.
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
