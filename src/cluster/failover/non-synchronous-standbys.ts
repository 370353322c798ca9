/** Determines which standbys are deliberately not synchronous standbys, however well they keep up. */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import { delayOf } from "../replication/delays.ts";
import { preferredUpstreams } from "../replication/upstreams.ts";
import { prefersCrossZoneStandbys } from "../spec/spec.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import { type FitnessView, whyUnfitForSomeClients } from "../status/fitness.ts";

/** Checks whether the primary and this member both have a zone, and the zones differ. */
export function isInOtherZone(state: ClusterState, primaryId: MemberId, { tags }: Member): boolean {
  const primaryZone = memberById(state, primaryId)?.tags.zone;
  return primaryZone !== undefined && tags.zone !== undefined && primaryZone !== tags.zone;
}

/**
 * Checks whether the member streams from another standby whenever that standby can feed it. Such a member
 * cannot acknowledge commits, because only the primary receives acknowledgements.
 */
export function isCascaded(state: ClusterState, primaryId: MemberId, member: Member): boolean {
  return preferredUpstreams(state, primaryId, member).length > 0;
}

/** Checks whether commits never wait for this member, even if no other standby remains. */
export function isNeverSynchronous({ spec }: Pick<ClusterState, "spec">, { name, tags }: Member): boolean {
  return tags.isNoSync === true || delayOf(spec, name) !== null;
}

/**
 * Checks whether a standby should not be alone with the last commits, and so is synchronous only if too few others
 * are. An unfit one would win the next failover, and one that may not become the primary would hold it.
 */
export function isReserveStandby(
  view: FitnessView,
  member: Member,
  status: MemberStatus | null | undefined,
): boolean {
  return member.tags.isNoFailover || whyUnfitForSomeClients(view, status) !== null;
}

/**
 * Returns why a standby is deliberately not a synchronous standby, as the end of a sentence that starts with
 * its name. Null if it becomes one automatically. A standby that streams from another standby, or is in the
 * primary's zone, does become one if too few others keep up.
 */
export function whyNotSynchronous(state: ClusterState, primaryId: MemberId, member: Member): string | null {
  if (member.stopped !== undefined) return "was stopped by an operator";
  if (member.tags.isNoSync === true) return "has the tag no-sync, and may lack commits";
  if (delayOf(state.spec, member.name) !== null) return "replays WAL with a delay, and lacks commits";
  const [upstreamId] = preferredUpstreams(state, primaryId, member);
  if (upstreamId !== undefined)
    return `follows ${memberName(state, upstreamId)} instead of the primary, and may lack commits`;
  if (prefersCrossZoneStandbys(state.spec) && !isInOtherZone(state, primaryId, member))
    return "is in the primary's zone, and may lack commits that only other zones have (--across-zones)";
  return null;
}
