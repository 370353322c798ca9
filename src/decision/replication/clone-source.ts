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
 * The usual source, or after its failures the primary and then any standby that is not delayed. If all have failed, the one that has
 * rested longest. @returns a plan if the member has to wait first.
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
 * The usual source of a clone: a standby with the tag `clone-source` that follows this epoch on its own timeline and does nothing else; of
 * several, the one with the least WAL left to replay. Otherwise the primary.
 *
 * Also the primary while a rule of the epoch names the member: it may be the only one with an acknowledged commit, and a copy of a
 * lagging standby would remove that commit (F1). Once its pledge is not needed, it may lack anything.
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

/** Null if it cannot be a source: it may itself have to be rewound. */
function replayLeftBytes(observation: Observation, reign: Reign): number | null {
  const standby = observation.status.work === null ? standbyOf(observation, reign) : null;
  return standby === null ? null : standby.receivedLsn - standby.replayedLsn;
}
