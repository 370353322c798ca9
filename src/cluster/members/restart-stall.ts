/** Determines whether commits would stall while a standby restarts. */
import type { MemberId } from "../../base/ids.ts";
import { isNeverSynchronous } from "../failover/non-synchronous-standbys.ts";
import { type Member, shouldRun } from "../member.ts";
import { preferredUpstreams } from "../replication/upstreams.ts";
import type { ClusterState, EpochState } from "../state.ts";

interface StandbyAvailability {
  /** The standbys that stream from the primary and can acknowledge commits. */
  readonly acknowledging: readonly MemberId[];
  isReached(id: MemberId): boolean;
}

/**
 * Returns why commits would stall during this member's restart, as a sentence without its full stop. Null if
 * the restart would not cause a stall.
 */
export function whyCommitsWouldStall(
  state: ClusterState,
  { cohort, primaryId }: EpochState,
  { id, name }: Member,
  { acknowledging, isReached: isReachable }: StandbyAvailability,
): string | null {
  // The restart changes nothing if this member acknowledges no commits, or if commits are already stalled.
  if (!acknowledging.includes(id) || acknowledging.length < cohort.k) return null;
  // Cascading standbys of this member switch to the primary before the restart, so they can acknowledge
  // commits in its place.
  const cascadingStandbys = state.members.filter((each) => {
    const [upstreamId, fallbackUpstreamId] = preferredUpstreams(state, primaryId, each);
    const canAcknowledge = shouldRun(each) && !isNeverSynchronous(state, each) && isReachable(each.id);
    return (
      upstreamId === id &&
      fallbackUpstreamId === undefined &&
      canAcknowledge &&
      !acknowledging.includes(each.id)
    );
  });
  const remaining = acknowledging.length - 1 + (state.featureLevel < 6 ? 0 : cascadingStandbys.length);
  if (remaining >= cohort.k) return null;
  return `A commit needs ${cohort.k} ${cohort.k === 1 ? "standby" : "standbys"}, and without ${name} ${remaining === 0 ? "none is" : `only ${remaining} ${remaining === 1 ? "is" : "are"}`} left: commits would wait until it is back`;
}
