/** Which standbys do not acknowledge commits, however well they follow. */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../member.ts";
import { delayOf } from "../replication/delays.ts";
import { preferredUpstreams } from "../replication/upstreams.ts";
import { isAcrossZones } from "../spec/spec.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";

/** Whether both have a zone, and different ones. */
export function isInOtherZone(state: ClusterState, primaryId: MemberId, { tags }: Member): boolean {
  const own = memberById(state, primaryId)?.tags.zone;
  return own !== undefined && tags.zone !== undefined && own !== tags.zone;
}

/** Whether it follows another member while that one can feed it: only the primary hears acknowledgements. */
export function isCascaded(state: ClusterState, primaryId: MemberId, member: Member): boolean {
  return preferredUpstreams(state, primaryId, member).length > 0;
}

/** Whether commits never wait for it, even if no other standby is left. */
export function isNeverSynchronous({ spec }: Pick<ClusterState, "spec">, { name, tags }: Member): boolean {
  return tags.isNoSync === true || delayOf(spec, name) !== null;
}

/**
 * Why a standby is intentionally not in the cohort, as the end of a sentence. Null: it joins automatically. A standby that follows another
 * member, or that is in the primary's zone, joins too if too few others keep up.
 */
export function whyOutside(state: ClusterState, primaryId: MemberId, member: Member): string | null {
  if (member.stopped !== undefined) return "was stopped by an operator";
  if (member.tags.isNoSync === true) return "has the tag no-sync, and may lack commits";
  if (delayOf(state.spec, member.name) !== null) return "replays WAL with a delay, and lacks commits";
  const [upstreamId] = preferredUpstreams(state, primaryId, member);
  if (upstreamId !== undefined)
    return `follows ${memberName(state, upstreamId)} instead of the primary, and may lack commits`;
  if (isAcrossZones(state.spec) && !isInOtherZone(state, primaryId, member))
    return "is in the primary's zone, and may lack commits that only other zones have (--across-zones)";
  return null;
}
