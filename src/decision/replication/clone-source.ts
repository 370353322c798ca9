import type { MemberId } from "../../base/ids.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { Observation } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, isNeededByEpoch } from "../../cluster/state.ts";
import { upstreamOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { siteUpstreamIdOf } from "../site/follow-source.ts";
import { streamingStandbyOf } from "./choose-upstream.ts";
import { mayLeaveSyncStandbys } from "./clone-from-backup.ts";
import { backoffAfter, describeFailure, failureThatRulesOutSource } from "./failed-copies.ts";

/**
 * Chooses the server from which a member is cloned. That is the usual source or, once that has failed
 * repeatedly, the primary and then any standby that is not delayed. If all sources have failed, the one whose
 * failure is oldest is tried again.
 * @returns a plan instead of a server if the member has to wait first.
 */
export function chooseCloneSource(view: MemberView, reign: EpochState): Upstream | Plan {
  const { state, selfId, observations } = view;
  const usualId = usualCloneSourceOf(state, reign, selfId, observations);
  const failureOf = (id: MemberId) => failureThatRulesOutSource(view, "clone", upstreamOf(state, id));
  const usualSourceFailure = failureOf(usualId);
  if (usualSourceFailure === null) return upstreamOf(state, usualId);
  const standbyIds = state.members.flatMap((member) => {
    const observation = observations.get(member.id);
    const isEligible =
      member.data === "ready" && shouldRun(member) && delayOf(state.spec, member.name) === null;
    const canBeSource = observation !== undefined && replayBacklogBytesOf(observation, reign) !== null;
    return member.id !== selfId && isEligible && canBeSource ? [member.id] : [];
  });
  const isListedInEpoch = isNeededByEpoch(state, selfId);
  if (isListedInEpoch && standbyIds.some((id) => failureOf(id) === null) && mayLeaveSyncStandbys(view, reign))
    return wait("leaving-cohort", describeFailure(usualSourceFailure));
  const primaryIds = state.following == null ? [reign.primaryId] : [];
  const candidateIds = [...new Set([usualId, ...primaryIds, ...(isListedInEpoch ? [] : standbyIds)])];
  const sinceFailureMsOf = (id: MemberId) => failureOf(id)?.agoMs ?? Number.MAX_VALUE;
  const [nextId = usualId] = candidateIds.toSorted(
    (one, other) => sinceFailureMsOf(other) - sinceFailureMsOf(one),
  );
  const backoffPlan =
    failureOf(nextId) === null ? null : backoffAfter(candidateIds.flatMap((id) => failureOf(id) ?? []));
  return backoffPlan ?? upstreamOf(state, nextId);
}

/**
 * Returns the usual source of a clone: an otherwise idle standby with the tag `clone-source` that streams the
 * timeline of this epoch (the primary's term of office). Of several such standbys, the one with the least WAL
 * to replay is chosen. If there is none, the source is the primary.
 *
 * The source is also the primary while the epoch lists the member as a synchronous standby. The member may be
 * the only standby with an acknowledged commit, and a clone of a lagging standby would remove that commit
 * (invariant F1 in `roadmap/0002-failover.md`). Once no failover needs the member's pledge (its record that
 * it accepts no more WAL of the epoch), its data may lack any commit.
 */
function usualCloneSourceOf(
  state: ClusterState,
  reign: EpochState,
  selfId: MemberId,
  observations: ReadonlyMap<MemberId, Observation>,
): MemberId {
  if (state.following != null) return siteUpstreamIdOf(state.following, selfId);
  if (isNeededByEpoch(state, selfId)) return reign.primaryId;
  const taggedMembers = state.members.filter(({ id, tags, isLeaving }) => {
    return tags.isCloneSource === true && isLeaving !== true && id !== selfId && id !== reign.primaryId;
  });
  const usableSources = taggedMembers.flatMap(({ id }) => {
    const observation = observations.get(id);
    const backlogBytes = observation === undefined ? null : replayBacklogBytesOf(observation, reign);
    return backlogBytes === null ? [] : [{ id, leftBytes: backlogBytes }];
  });
  const [best] = usableSources.sort((a, b) => a.leftBytes - b.leftBytes || (a.id < b.id ? -1 : 1));
  return best?.id ?? reign.primaryId;
}

/**
 * Returns how much received WAL a standby has yet to replay. Null if the member cannot be the source of a
 * clone: it is busy, or it does not stream this epoch and so may have to be rewound itself.
 */
function replayBacklogBytesOf(observation: Observation, reign: EpochState): number | null {
  const standby = observation.status.work === null ? streamingStandbyOf(observation, reign) : null;
  return standby === null ? null : standby.receivedLsn - standby.replayedLsn;
}
