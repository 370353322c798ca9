import { isCascaded } from "../../cluster/failover/non-synchronous-standbys.ts";
import type { Member } from "../../cluster/member.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import { type ClusterView, hasRecentContact, responsiveStandbyOf } from "../cluster-view.ts";
import { streamingStandbyOf } from "./choose-upstream.ts";

/**
 * Checks whether a standby receives WAL of the epoch, from the primary or from its configured upstream. For a
 * delayed standby, which reads the archive, it is enough to be reachable and to follow the epoch.
 */
export function isReceivingWal(
  view: ClusterView,
  reign: EpochState,
  { standbys }: PrimaryStatus,
  member: Member,
): boolean {
  const name = standbyNameOf(view.state, member.id);
  if (standbys.some((each) => each.name === name && each.state === "streaming")) return true;
  const observation = view.observations.get(member.id);
  if (delayOf(view.state.spec, member.name) !== null)
    return (
      responsiveStandbyOf(view, member.id) !== null && observation?.status.promises.walEpoch === reign.epoch
    );
  return (
    isCascaded(view.state, reign.primaryId, member) &&
    hasRecentContact(view, member.id) &&
    observation !== undefined &&
    streamingStandbyOf(observation, reign) !== null
  );
}
