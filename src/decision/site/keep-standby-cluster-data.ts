/**
 * Protects the data of a standby cluster, which may have commits that its source acknowledged and then lost.
 * A member's data is replaced only if all of its diverged WAL is saved first, or if an operator says so.
 */
import { formatLsn, type Position } from "../../base/lsn.ts";
import type { DivergedWalProtection } from "../../cluster/machine-request.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { CLONE_REASONS } from "../replication/clone-reasons.ts";
import { awaitsWalComparison, isStandbyLeaderOfExternalSource } from "./same-history.ts";

/**
 * Returns the field of a rewind or clone request that says how diverged WAL must be saved
 * (`DivergedWalProtection`). It is set only in a standby cluster.
 */
export function divergedWalProtectionOf(
  view: MemberView,
  reign: EpochState,
): { readonly forkCare?: DivergedWalProtection } {
  if (view.state.following == null) return {};
  return { forkCare: mayDiscardData(view, reign) ? "lasting" : "whole" };
}

/**
 * Checks whether the member's data may be discarded: an operator has said so, the clone has never streamed,
 * or a rewind has already saved the diverged WAL. Only `site set --anew` leaves an epoch without any timeline
 * in common.
 */
function mayDiscardData({ state, selfId, needsClone, promises }: MemberView, reign: EpochState): boolean {
  const isAnew = reign.timelines.length === 0 && promises.walEpoch < reign.epoch;
  return isAnew || needsClone !== null || memberById(state, selfId)?.data !== "ready";
}

/**
 * Returns what the member does instead of replacing its data. Null if the data may be replaced.
 *
 * @param need why the data would be replaced.
 * @param divergence the position from which its diverged WAL would be saved.
 */
export function keepStandbyClusterData(
  view: MemberView,
  reign: EpochState,
  need: string,
  divergence: Position | null,
): Plan | null {
  const { state, selfId, postgres } = view;
  if (state.following == null || mayDiscardData(view, reign)) return null;
  if (isStandbyLeaderOfExternalSource(view) && need.startsWith(CLONE_REASONS.walGone))
    return waitForRemovedWal();
  // A new clone of the standby leader would not be compared with the old data, and all other members would
  // follow that clone.
  if (isStandbyLeaderOfExternalSource(view) && need.startsWith(CLONE_REASONS.failedStarts))
    return wait(
      "followed-data-kept",
      `${need}. 'guacamole member reinit ${memberName(state, selfId)}' discards its data and clones it again`,
    );
  if (divergence === null || postgres.kind !== "standby") return null;
  if (divergence.lsn < (postgres.walFromLsn ?? 0))
    return wait(
      "followed-data-kept",
      `its WAL diverged from the source's at ${formatLsn(divergence.lsn)}, and that WAL is no longer there to be saved, so some commits may be only in this data. Save what you need. Then 'guacamole site set --anew' discards the data of all members, or 'guacamole member reinit ${memberName(state, selfId)}' that of this member only`,
    );
  // Only the standby leader compares its WAL with an external source's. Its `walEpoch` becomes the source's
  // epoch once it has done so.
  const { headId, source, epoch } = state.following;
  if (
    source !== null &&
    headId !== selfId &&
    view.observations.get(headId)?.status.promises.walEpoch !== epoch
  )
    return wait(
      "waiting-for-primary",
      "the standby leader must first compare its WAL with that of the source",
      "soon",
    );
  return awaitsWalComparison(view)
    ? wait("connecting", "its WAL is compared with the source's first", "soon")
    : null;
}

/**
 * Returns the plan of a standby leader whose external source has removed the WAL that it needs: keep the
 * data, and wait for an operator.
 */
export function waitForRemovedWal(): Plan {
  return wait(
    "followed-data-kept",
    "the source has removed WAL that this site needs. That happens after a long outage, and also if the source was restored from an older copy, in which case some commits exist only on this site. Set a restore_command that reads the source's archive, or discard this site's data with 'guacamole site set --anew'",
  );
}
