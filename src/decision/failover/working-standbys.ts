/** Determines which standbys a prediction may count on to acknowledge commits. */
import type { MemberId } from "../../base/ids.ts";
import { isNeverSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import {
  STANDBY_STUCK_MS,
  streamingStandbysOf,
  syncStandbysInEffect,
} from "../../cluster/safety/writable.ts";
import { type ClusterView, dataMembers, isAboutToBeRecloned, responsiveStandbyOf } from "../cluster-view.ts";
import { isReceivingWal } from "../replication/receives-wal.ts";
import { connectionOf } from "../safety/settle-rule.ts";
import { hasDiskProblem } from "./suspicion.ts";

/** Returns the synchronous standbys that acknowledge commits now. They need neither their members nor a leader for that. */
export function acknowledgingIds(
  view: ClusterView,
  reign: EpochState,
  primary: PrimaryStatus,
): readonly MemberId[] {
  const rule = syncStandbysInEffect(view.state, reign, primary);
  return streamingStandbysOf(view.state, rule, primary).filter((id) => storesWal(view, primary, id));
}

/**
 * Returns the standbys that a leader could make synchronous, for this primary or the next. A server that merely
 * runs is not among them: whatever keeps WAL from it now may keep the next primary's WAL from it too.
 *
 * @param mayAnyJoin is true for a first rule that names too few standbys. The leader then ignores the tag `no-sync`.
 */
export function workingStandbyIds(
  view: ClusterView,
  reign: EpochState,
  primary: PrimaryStatus,
  mayAnyJoin = false,
): readonly MemberId[] {
  return dataMembers(view.state)
    .filter(
      (member) =>
        member.id !== reign.primaryId &&
        shouldRun(member) &&
        // A delayed standby reads the archive, so it acknowledges nothing, whatever the rule says.
        delayOf(view.state.spec, member.name) === null &&
        (mayAnyJoin || !isNeverSynchronous(view.state, member)),
    )
    .filter((member) => isReceivingWal(view, reign, primary, member))
    .map(({ id }) => id)
    .filter((id) => responsiveStandbyOf(view, id) !== null)
    .filter((id) => storesWal(view, primary, id) && !isAboutToBeRecloned(view, id));
}

/**
 * Returns the standbys that could be promoted, although the primary cannot connect to them, so that the other standbys
 * may not be able to either. Which standby has the most WAL at a loss is chance, so not only the present choice counts.
 */
export function unreachableCandidates(
  view: ClusterView,
  reign: EpochState,
  primary: PrimaryStatus,
): readonly Member[] {
  const unreachableIds = view.observations.get(reign.primaryId)?.status.unreachableStandbyIds ?? [];
  const workingIds = workingStandbyIds(view, reign, primary, true);
  return view.state.members.filter(
    ({ id, tags }) => unreachableIds.includes(id) && workingIds.includes(id) && !tags.isNoFailover,
  );
}

function storesWal(view: ClusterView, primary: PrimaryStatus, id: MemberId): boolean {
  return (connectionOf(view, primary, id)?.stuckMs ?? 0) < STANDBY_STUCK_MS && !hasDiskProblem(view, id);
}
