/**
 * Estimates a standby's position for measuring its lag. The primary and the standby are probed at different
 * moments, and under load the WAL that is written between the two probes must not be reported as lag.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { ObservationView } from "../monitoring/current-status.ts";
import { asSeenByClients, type StandbyStatus } from "../observation.ts";
import { standbyNameOf } from "../state.ts";

type ObservedCluster = Pick<ObservationView, "state" | "observations">;

/**
 * Returns a standby's status with the furthest positions known, for comparison with the primary's position.
 * If the primary was probed later than the standby, the standby has reached at least the positions that it
 * had reported to the primary by then. No safety guarantee depends on the result.
 */
export function withLatestKnownPositions(
  { state, observations }: ObservedCluster,
  memberId: MemberId,
  postgres: StandbyStatus,
): StandbyStatus {
  const primary = state.reign === null ? undefined : observations.get(state.reign.primaryId);
  const standbyProbedAtMs = observations.get(memberId)?.statusAtMs ?? Number.POSITIVE_INFINITY;
  if (primary === undefined || primary.statusAtMs <= standbyProbedAtMs) return postgres;
  const primaryPostgres = asSeenByClients(primary.status.postgres);
  if (primaryPostgres.kind !== "primary" || postgres.walReceiver?.status !== "streaming") return postgres;
  const walSender = primaryPostgres.standbys.find(({ name }) => name === standbyNameOf(state, memberId));
  if (walSender === undefined || walSender.rivals !== undefined) return postgres;
  const replayedLsn = Math.max(postgres.replayedLsn, walSender.replayedLsn ?? 0) as Lsn;
  const receivedLsn = Math.max(postgres.receivedLsn, walSender.flushedLsn ?? 0, replayedLsn) as Lsn;
  return { ...postgres, receivedLsn, replayedLsn };
}
