import type { MemberId } from "../../base/ids.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { Observation } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { type ClusterState, isNamedByReign, type Reign } from "../../cluster/state.ts";
import { upstreamOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { feederId } from "../site/follow-source.ts";
import { standbyOf } from "./choose-upstream.ts";
import { mayLeaveCohort } from "./clone-from-backup.ts";
import { describeFailure, pauseAfter, spentCopy } from "./failed-copies.ts";

/**
 * Chooses the server from which a member is cloned. That is the usual source or, once that has failed
 * repeatedly, the primary and then any standby that is not delayed. If all sources have failed, the one whose
 * failure is oldest is tried again.
 * @returns a plan instead of a server if the member has to wait first.
 */
export function chooseCloneSource(view: MemberView, reign: Reign): Upstream | Plan {
  const { state, selfId, observations } = view;
  const usualId = cloneSource(state, reign, selfId, observations);
  const failureOf = (id: MemberId) => spentCopy(view, "clone", upstreamOf(state, id));
  const usual = failureOf(usualId);
  if (usual === null) return upstreamOf(state, usualId);
  const standbyIds = state.members.flatMap((member) => {
    const observation = observations.get(member.id);
    const isSound = member.data === "ready" && shouldRun(member) && delayOf(state.spec, member.name) === null;
    const isAble = observation !== undefined && replayLeftBytes(observation, reign) !== null;
    return member.id !== selfId && isSound && isAble ? [member.id] : [];
  });
  const isNamed = isNamedByReign(state, selfId);
  if (isNamed && standbyIds.some((id) => failureOf(id) === null) && mayLeaveCohort(view, reign))
    return wait("leaving-cohort", describeFailure(usual));
  const primaryIds = state.following == null ? [reign.primaryId] : [];
  const ids = [...new Set([usualId, ...primaryIds, ...(isNamed ? [] : standbyIds)])];
  const restedMs = (id: MemberId) => failureOf(id)?.agoMs ?? Number.MAX_VALUE;
  const [nextId = usualId] = ids.toSorted((one, other) => restedMs(other) - restedMs(one));
  const pause = failureOf(nextId) === null ? null : pauseAfter(ids.flatMap((id) => failureOf(id) ?? []));
  return pause ?? upstreamOf(state, nextId);
}

/**
 * Returns the usual source of a clone: an otherwise idle standby with the tag `clone-source` that streams
 * this epoch's timeline. Of several such standbys, the one with the least WAL to replay is chosen. If there
 * is none, the source is the primary.
 *
 * The source is also the primary while the epoch lists the member as a synchronous standby. The member may be
 * the only standby with an acknowledged commit, and a clone of a lagging standby would remove that commit
 * (invariant F1 in `roadmap/0002-failover.md`). Once no failover needs the member's pledge, its data may lack
 * any commit.
 */
function cloneSource(
  state: ClusterState,
  reign: Reign,
  selfId: MemberId,
  observations: ReadonlyMap<MemberId, Observation>,
): MemberId {
  if (state.following != null) return feederId(state.following, selfId);
  if (isNamedByReign(state, selfId)) return reign.primaryId;
  const tagged = state.members.filter(({ id, tags, isLeaving }) => {
    return tags.isCloneSource === true && isLeaving !== true && id !== selfId && id !== reign.primaryId;
  });
  const able = tagged.flatMap(({ id }) => {
    const observation = observations.get(id);
    const leftBytes = observation === undefined ? null : replayLeftBytes(observation, reign);
    return leftBytes === null ? [] : [{ id, leftBytes }];
  });
  const [best] = able.sort((a, b) => a.leftBytes - b.leftBytes || (a.id < b.id ? -1 : 1));
  return best?.id ?? reign.primaryId;
}

/**
 * Returns how much received WAL a standby has yet to replay. Null if the member cannot be the source of a
 * clone: it is busy, or it does not stream this epoch and so may have to be rewound itself.
 */
function replayLeftBytes(observation: Observation, reign: Reign): number | null {
  const standby = observation.status.work === null ? standbyOf(observation, reign) : null;
  return standby === null ? null : standby.receivedLsn - standby.replayedLsn;
}
