/** Whether commits go on while a standby restarts. */
import type { MemberId } from "../../base/ids.ts";
import { isNeverSynchronous } from "../failover/outside-cohort.ts";
import { type Member, shouldRun } from "../member.ts";
import { preferredUpstreams } from "../replication/upstreams.ts";
import type { ClusterState, Reign } from "../state.ts";

interface Standbys {
  /** Those that stream from the primary, and can acknowledge commits. */
  readonly acknowledging: readonly MemberId[];
  isReached(id: MemberId): boolean;
}

/** A sentence without its full stop. Null: enough standbys remain. */
export function whyStall(
  state: ClusterState,
  { cohort, primaryId }: Reign,
  { id, name }: Member,
  { acknowledging, isReached }: Standbys,
): string | null {
  // Commits wait already, or not for this one.
  if (!acknowledging.includes(id) || acknowledging.length < cohort.k) return null;
  // Its followers go to the primary first.
  const followers = state.members.filter((each) => {
    const [upstreamId, other] = preferredUpstreams(state, primaryId, each);
    const mayStepIn = shouldRun(each) && !isNeverSynchronous(state, each) && isReached(each.id);
    return upstreamId === id && other === undefined && mayStepIn && !acknowledging.includes(each.id);
  });
  const left = acknowledging.length - 1 + (state.featureLevel < 6 ? 0 : followers.length);
  if (left >= cohort.k) return null;
  return `A commit needs ${cohort.k} ${cohort.k === 1 ? "standby" : "standbys"}, and without ${name} ${left === 0 ? "none is" : `only ${left} ${left === 1 ? "is" : "are"}`} left: commits would wait until it is back`;
}
