/** Adds to a look at a standby what its supervisor finds in the way of its replay. */
import type { Lsn } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { Finding } from "../../supervisor/replication/find-obstacle.ts";
import type { SupervisorReport, SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { FindObstacle, StandstillWatch, Watched } from "./standstill-watch.ts";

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

interface Found extends Watched {
  /** The standby's status, if its WAL is damaged. */
  readonly damaged: StandbyStatus | null;
}

const NOTHING: Found = { obstacle: null, isChecking: false, damaged: null };

/** A delayed standby stands still on purpose, and the files of one that is being promoted change. Neither is looked into. */
export async function readObstacle(
  { postgres, supervisor, isByFiles }: Look,
  instance: string | null,
  standstill: StandstillWatch | undefined,
  ask: AskAt,
): Promise<Found> {
  if (standstill === undefined || postgres.kind !== "standby") return NOTHING;
  const { timeline, late, isReplayingOwnWal, isPromoting } = postgres;
  if (isReplayingOwnWal || isPromoting || late !== undefined) return NOTHING;
  const { confirmedWal, promises } = supervisor;
  const confirmedLsn = confirmedWal?.timeline === timeline ? confirmedWal.lsn : 0;
  const receivedLsn = Math.max(postgres.receivedLsn, confirmedLsn) as Lsn;
  const find: FindObstacle = async (replayedLsn, readsAhead) => {
    const standsAt = { timeline, replayedLsn, receivedLsn, ...(readsAhead && { readsAhead }) };
    const finding: Finding | string = isByFiles ? {} : await ask(standsAt);
    if (typeof finding === "string") return undefined;
    // Since a restart its WAL ends before what it has confirmed.
    const isShort =
      receivedLsn > postgres.receivedLsn && (finding.obstacle ?? finding.checkedLsn) === undefined;
    return isShort ? { obstacle: { kind: "damaged-wal", atLsn: postgres.receivedLsn } } : finding;
  };
  const standby = { ...postgres, receivedLsn };
  const watched = await standstill.note(standby, instance, promises.pledgedEpoch >= promises.walEpoch, find);
  const { obstacle } = watched;
  const damaged = obstacle?.kind === "damaged-wal" ? { ...standby, damagedAtLsn: obstacle.atLsn } : null;
  return { ...watched, damaged };
}
