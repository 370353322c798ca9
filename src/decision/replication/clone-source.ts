import type { MemberId } from "../../base/ids.ts";
import type { Observation } from "../../cluster/observation.ts";
import { type ClusterState, isNamedByReign, type Reign } from "../../cluster/state.ts";
import { feederId } from "../site/follow-source.ts";
import { standbyOf } from "./choose-upstream.ts";

/**
 * The source of a clone: a standby with the tag `clone-source` that follows this epoch on its own timeline and does nothing else; of
 * several, the one with the least WAL left to replay. Otherwise the primary.
 *
 * Also the primary while a rule of the epoch names the member: it may be the only one with an acknowledged commit, and a copy of a
 * lagging standby would remove that commit (F1). Once its pledge is not needed, it may lack anything.
 */
export function cloneSource(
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
