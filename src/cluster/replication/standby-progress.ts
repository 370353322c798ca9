/** Two members look at different moments. Under load, the WAL that is written in between is no lag. */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { type Observation, type StandbyStatus, servedAs } from "../observation.ts";
import { type ClusterState, standbyNameOf } from "../state.ts";

interface Seen {
  readonly state: ClusterState;
  readonly observations: ReadonlyMap<MemberId, Observation>;
}

/**
 * A standby, for comparing it with the primary's position. If the primary has looked later, the standby has come at
 * least as far as it had told the primary by then. No promise rests on it.
 */
export function asFarAsKnown(
  { state, observations }: Seen,
  memberId: MemberId,
  postgres: StandbyStatus,
): StandbyStatus {
  const primary = state.reign === null ? undefined : observations.get(state.reign.primaryId);
  const lookedAtMs = observations.get(memberId)?.statusAtMs ?? Number.POSITIVE_INFINITY;
  if (primary === undefined || primary.statusAtMs <= lookedAtMs) return postgres;
  const theirs = servedAs(primary.status.postgres);
  if (theirs.kind !== "primary" || postgres.walReceiver?.status !== "streaming") return postgres;
  const told = theirs.standbys.find(({ name }) => name === standbyNameOf(state, memberId));
  if (told === undefined || told.rivals !== undefined) return postgres;
  const replayedLsn = Math.max(postgres.replayedLsn, told.replayedLsn ?? 0) as Lsn;
  const receivedLsn = Math.max(postgres.receivedLsn, told.flushedLsn ?? 0, replayedLsn) as Lsn;
  return { ...postgres, receivedLsn, replayedLsn };
}
