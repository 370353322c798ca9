/** Tells the history that a failover rests on data which may be a snapshot of the old primary's volume. */
import { commitRulesOf, type EpochState } from "../../cluster/safety/epoch-state.ts";
import { memberName } from "../../cluster/state.ts";
import type { ClusterView } from "../cluster-view.ts";
import type { Pledge } from "../safety/pledges.ts";

/** A checkpoint's record ends within this distance, even if a page header interrupts it. */
const CHECKPOINT_BYTES_MAX = 192;

/**
 * Describes what the successor may lack although it has all WAL that the old primary shows. If that WAL ends at a
 * shutdown from which an earlier member process was allowed to start, later commits may exist. Only the standbys can
 * rule that out. Returns null if enough of them have pledged.
 */
export function describeSnapshotDoubt(
  { state, observations }: ClusterView,
  reign: EpochState,
  { position }: Pledge,
  pledged: readonly Pledge[],
): string | null {
  const { resume, primaryId } = reign;
  if (resume === undefined || observations.get(primaryId)?.status.bootId === resume.bootId) return null;
  if (position.lsn > (resume.endLsn ?? resume.fromLsn + CHECKPOINT_BYTES_MAX)) return null;
  const unheardIds = commitRulesOf(reign).flatMap(({ k, standbyIds, isOfBefore }) => {
    const ids = standbyIds.filter((id) => !pledged.some(({ memberId }) => memberId === id));
    return k > 0 && isOfBefore !== true && ids.length >= k ? ids : [];
  });
  if (unheardIds.length === 0) return null;
  const names = [...new Set(unheardIds)].map((id) => memberName(state, id)).join(", ");
  return `if the volume of ${memberName(state, primaryId)} was restored from a snapshot, later commits are only on ${names}`;
}
