/** Chooses the synchronous standbys with which a successor begins. */

import type { MemberId } from "../../base/ids.ts";
import { isNeverSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import {
  commitRulesOf,
  type EpochState,
  LEASED_SYNC_STANDBYS,
  type SyncStandbys,
} from "../../cluster/safety/epoch-state.ts";
import { compareWal } from "../../cluster/safety/timelines.ts";
import { isAsyncDurability, mayDegradeQuorum, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { type ClusterView, stayingDataMembers } from "../cluster-view.ts";
import { type Candidate, isNonSyncStandbyOfEpoch, pledgedCandidates } from "./candidate.ts";

/**
 * Returns the next primary's first synchronous standbys. They are the other pledged members, because those
 * are known to be running. An appointment never increases k. If there are too few members, commits wait with
 * `onQuorumLoss: block`, and k is reduced with `degrade`.
 */
export function nextSyncStandbys(
  view: ClusterView,
  reign: EpochState,
  chosen: Candidate,
  candidates: readonly Candidate[],
): SyncStandbys {
  const { spec } = view.state;
  if (isAsyncDurability(spec)) return LEASED_SYNC_STANDBYS;
  const k = nextRequiredStandbyCount(view, reign);
  const others = candidates.filter(({ memberId }) => memberId !== chosen.memberId);
  // A member can be a candidate for two reasons, and must still count as one standby.
  const idsOf = (members: readonly Candidate[]) => [...new Set(members.map(({ memberId }) => memberId))];
  const stayingIds = idsOf(others.filter(({ isLeaving }) => !isLeaving));
  // A member that is being removed still becomes a synchronous standby if too few others are available. Its
  // removal then has to wait, but commits do not.
  const acknowledgingIds = stayingIds.length >= k ? stayingIds : idsOf(others);
  const availableIds =
    acknowledgingIds.length >= k
      ? acknowledgingIds
      : [...new Set([...acknowledgingIds, ...extraSyncStandbyIds(view, reign, chosen)])];
  if (availableIds.length >= k) return { standbyIds: availableIds.sort(), k };
  // Members that have not pledged are never included. A standby whose member is cut off may still receive WAL
  // with old settings, and would acknowledge commits for an epoch that it does not know. If k is larger than
  // the set, commits wait until standbys that know the epoch have joined it.
  return { standbyIds: availableIds.sort(), k: mayDegradeQuorum(spec) ? availableIds.length : k };
}

/** Checks whether this successor's commits would wait, because too few standbys can follow it as they are. */
export function wouldLackStandbys(
  view: ClusterView,
  reign: EpochState,
  successor: Candidate,
  candidates: readonly Candidate[],
): boolean {
  const { standbyIds, k } = nextSyncStandbys(view, reign, successor, candidates);
  return standbyIds.length < k;
}

/**
 * Returns for how many standbys the next primary's commits wait at first. That is the smallest k of the
 * epoch's rules and the spec. A rule with a lease has no k, and is ignored.
 */
export function nextRequiredStandbyCount({ state: { spec } }: ClusterView, reign: EpochState): number {
  const synchronousRules = commitRulesOf(reign).filter(({ isLeased }) => isLeased !== true);
  return Math.min(synchronousStandbysOf(spec), ...synchronousRules.map((rule) => rule.k));
}

/**
 * Returns the members that are not synchronous standbys, but have followed the old epoch and pledged, such as
 * a cascaded standby. They can acknowledge the next primary's commits immediately, when those commits would
 * otherwise have too few standbys to wait for. A member with more WAL than the successor is left out, because
 * it must be rewound first.
 */
function extraSyncStandbyIds(view: ClusterView, reign: EpochState, chosen: Candidate): readonly MemberId[] {
  return pledgedCandidates(view, reign, spareStandbyIds(view, reign))
    .filter(({ memberId, isLeaving }) => memberId !== chosen.memberId && !isLeaving)
    .filter(({ position, confirmed }) => compareWal(confirmed ?? position, chosen.position) <= 0)
    .map(({ memberId }) => memberId);
}

/** Returns the members that have followed the epoch outside its rules, but may be synchronous. */
export function spareStandbyIds(view: ClusterView, reign: EpochState): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .filter((member) => !isNeverSynchronous(view.state, member))
    .map(({ id }) => id)
    .filter((id) => isNonSyncStandbyOfEpoch(view, reign, id));
}
