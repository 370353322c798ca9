/** Determines whether commits would stall while a standby restarts. */
import type { MemberId } from "../../base/ids.ts";
import { isNeverSynchronous } from "../failover/outside-cohort.ts";
import { type Member, shouldRun } from "../member.ts";
import { preferredUpstreams } from "../replication/upstreams.ts";
import type { ClusterState, Reign } from "../state.ts";

interface Standbys {
  /** The standbys that stream from the primary and can acknowledge commits. */
  readonly acknowledging: readonly MemberId[];
  isReached(id: MemberId): boolean;
}

/**
 * Returns why commits would stall during this member's restart, as a sentence without its full stop. Null if
 * the restart would not cause a stall.
 */
export function whyStall(
  state: ClusterState,
  { cohort, primaryId }: Reign,
  { id, name }: Member,
  { acknowledging, isReached }: Standbys,
): string | null {
  // The restart changes nothing if this member acknowledges no commits, or if commits are already stalled.
  if (!acknowledging.includes(id) || acknowledging.length < cohort.k) return null;
  // Cascading standbys of this member switch to the primary before the restart, so they can acknowledge
  // commits in its place.
  const followers = state.members.filter((each) => {
    const [upstreamId, other] = preferredUpstreams(state, primaryId, each);
    const mayStepIn = shouldRun(each) && !isNeverSynchronous(state, each) && isReached(each.id);
    return upstreamId === id && other === undefined && mayStepIn && !acknowledging.includes(each.id);
  });
  const left = acknowledging.length - 1 + (state.featureLevel < 6 ? 0 : followers.length);
  if (left >= cohort.k) return null;
  return `A commit needs ${cohort.k} ${cohort.k === 1 ? "standby" : "standbys"}, and without ${name} ${left === 0 ? "none is" : `only ${left} ${left === 1 ? "is" : "are"}`} left: commits would wait until it is back`;
}
