/**
 * Holds the decisions in which a member of a standby cluster differs from an ordinary standby. Its upstream
 * is the source if it is the standby leader, and otherwise the standby leader. In everything else it behaves
 * like any standby.
 */

import type { MemberId, TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { ObservationView } from "../../cluster/monitoring/current-status.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { unansweredOfferOf } from "../../cluster/site/link.ts";
import { differingSiteDataOf } from "../../cluster/site/site-major.ts";
import { SOURCE_ID, sourceEpochStateOf } from "../../cluster/site/source-epoch.ts";
import {
  hasOtherFingerprint,
  isSameHistory,
  type SourcePrimary,
  type StandbyClusterState,
} from "../../cluster/site/standby-cluster.ts";
import { memberById } from "../../cluster/state.ts";
import type { MemberView, WalGapEvidence } from "../member-view.ts";
import { act, type Plan } from "../plan.ts";
import { streamingStandbyOf } from "../replication/choose-upstream.ts";
import { mayCopySlots } from "./copy-slots.ts";
import { waitForRemovedWal } from "./keep-standby-cluster-data.ts";
import { currentWalComparisonOf, isStandbyLeaderOfExternalSource } from "./same-history.ts";

type ObservedCluster = Omit<ObservationView, "nowMs">;

/**
 * Returns the member's view with the source in the place of the primary. The view is unchanged unless this is
 * a standby cluster.
 */
export function withSourceAsPrimary(view: MemberView): MemberView {
  const { state, postgres } = view;
  if (state.following == null) return view;
  // A refusal to send WAL normally means that the upstream has removed that WAL. But an upstream that is
  // behind this member refuses too, and only has to catch up.
  const ownLsn = postgres.kind === "standby" ? postgres.receivedLsn : 0;
  // A source also refuses while its slot is still occupied by an old connection, so a refusal proves nothing
  // if the member uses that slot.
  const isRefusedWal =
    view.isRefusedWal === true &&
    (upstreamPositionOf(view)?.lsn ?? 0) > ownLsn &&
    !isStandbyLeaderOfExternalSource(view) &&
    !mayCopySlots(view, observedSourcePrimary(view));
  return {
    ...view,
    state: { ...state, reign: sourceEpochStateOf(state, state.following) },
    primary: null,
    isRefusedWal,
  };
}

/**
 * Adds the known cause and the remedies to the plan's detail, if the standby leader reaches an external
 * source but still receives no WAL that it can replay.
 */
export function withWhyNoWalArrives(view: MemberView, plan: Plan): Plan {
  const { postgres } = view;
  const problem = currentWalComparisonOf(view)?.problem;
  if (problem !== undefined)
    return { ...plan, detail: `it resumes once its WAL is compared with the source's: ${problem}` };
  if (plan.reason !== "connecting" || !isStandbyLeaderOfExternalSource(view)) return plan;
  const source = observedSourcePrimary(view);
  if (source === null || postgres.kind !== "standby" || source.lsn <= postgres.replayedLsn) return plan;
  if (postgres.isReplayingOwnWal === true || postgres.isHeldUp === true || postgres.isPaused === true)
    return plan;
  // Only some iterations read how far the member's own WAL files reach, and the detail must not change from
  // one iteration to the next. So this check uses `receivedLsn`.
  if (postgres.receivedLsn < (source.walFromLsn ?? 0))
    return restoreCommandOf(view.state.spec) === "" || view.isArchiveOfNoHelp === true
      ? waitForRemovedWal()
      : plan;
  if (view.isStarved !== true) return plan;
  const likelyCause =
    source.walFromLsn === null
      ? "It may have removed that WAL, which the replication role cannot check: allow that role to connect to the database postgres, and grant it EXECUTE on pg_ls_waldir()"
      : "It still has WAL at that position, so it may have been restored from an older copy, and have written different WAL since";
  const detail = `the source answers, but sends no WAL that continues from ${formatLsn(postgres.replayedLsn)}. ${likelyCause}. PostgreSQL's log here has the cause. 'guacamole site set --anew' discards this site's data and clones the source again`;
  return { ...plan, detail };
}

/**
 * Makes a member of a standby cluster pledge for the epoch that has ended, that is, record on disk that it
 * accepts no more WAL of that epoch. A former primary has stopped by this point, and its standbys must accept
 * no more of its WAL either. Null if no pledge is due.
 */
export function decideStandbyClusterPledge({ state: { following }, promises }: MemberView): Plan | null {
  if (
    following == null ||
    promises.pledgedEpoch >= following.endedEpoch ||
    promises.walEpoch > following.endedEpoch
  )
    return null;
  return act("pledging", { kind: "pledge", epoch: following.endedEpoch });
}

/**
 * Makes the member poll faster while the other site's offer of the primary role is unanswered. That site is
 * waiting for the answer, so the leader must learn quickly which members have its last WAL record.
 */
export function withFastPollingDuringOffer({ state: { link } }: MemberView, plan: Plan): Plan {
  return link != null && unansweredOfferOf(link) !== null ? { ...plan, pace: "urgent" } : plan;
}

/**
 * Checks whether this member may clone its upstream now. Only the standby leader clones the source, because
 * the connection to the remote site may be slow and expensive.
 */
export function mayCloneSiteUpstream(view: MemberView): boolean {
  const { following } = view.state;
  if (following == null) return true;
  return following.headId === view.selfId
    ? !shouldMoveStandbyLeader(view)
    : streamingStandbyLeader(view) !== null;
}

/**
 * Checks whether another member should become the standby leader because the present one is to be cloned
 * again. The present one then clones the new standby leader instead of the source.
 */
export function shouldMoveStandbyLeader(observed: Pick<ObservedCluster, "state" | "observations">): boolean {
  const { state, observations } = observed;
  const { following } = state;
  if (following == null || memberById(state, following.headId)?.data !== "replace") return false;
  const reign = sourceEpochStateOf(state, following);
  // With an external source, any running standby will do. If the standby leader cloned that source again, the
  // other members would discard their data without a comparison.
  const isSourceExternal = following.source !== null;
  const hasReplacement = state.members.some((member) => {
    const observation = observations.get(member.id);
    const isEligible =
      member.data === "ready" && shouldRun(member) && delayOf(state.spec, member.name) === null;
    if (!isEligible || observation === undefined) return false;
    return isSourceExternal
      ? observation.status.postgres.kind === "standby"
      : streamingStandbyOf(observation, reign) !== null;
  });
  return hasReplacement && (isSourceExternal || streamingStandbyLeader(observed) !== null);
}

/**
 * Returns the id of a member's upstream: the source for the standby leader, and the standby leader for all
 * other members.
 */
export function siteUpstreamIdOf({ headId }: StandbyClusterState, selfId: MemberId): MemberId {
  return headId === selfId ? SOURCE_ID : headId;
}

/**
 * Checks whether this member may stream from its upstream. Whatever it receives is recorded as WAL of this
 * epoch. So it must not stream from a standby leader that has not compared its own WAL with the epoch,
 * because that may have another timeline with the same number. A member that already follows this epoch
 * continues while it has no status of the standby leader.
 */
export function mayStreamFromSiteUpstream(
  { state, selfId, observations, promises }: MemberView,
  following: StandbyClusterState,
): boolean {
  if (following.address === null) return false;
  const standbyLeaderPromises = observations.get(following.headId)?.status.promises ?? promises;
  // A WAL receiver reports itself as streaming until it finds that the source has another major version, so
  // the standby leader must not connect to such a source.
  return following.headId === selfId
    ? differingSiteDataOf(state) === null
    : standbyLeaderPromises.walEpoch === following.epoch;
}

/**
 * Checks whether this member's stream has led it onto a newer timeline of the source than the leader has recorded.
 * It only seems to have diverged then, and the next record shows whether it has.
 */
export function isAheadOfRecordedSource(
  { state: { following }, promises }: MemberView,
  { timeline, walReceiver }: StandbyStatus,
): boolean {
  if (following?.address == null || promises.walEpoch !== following.epoch) return false;
  return timeline > following.history.timeline && walReceiver !== null;
}

/**
 * Returns why this member's timeline is not the source's timeline with the same number, whatever the member
 * has recorded. Null if the fingerprints show no difference.
 */
export function whyTimelineDiffersFromSource(
  { state, timelineMark: fingerprint }: MemberView,
  timeline: TimelineId,
): string | null {
  const { following } = state;
  return following?.address != null &&
    fingerprint != null &&
    hasOtherFingerprint(following.history, { timeline, mark: fingerprint })
    ? `timeline ${timeline} begins with a different WAL record here than on the source`
    : null;
}

/**
 * Returns the source's recorded primary, as a member has seen it in this epoch, with the highest LSN. Null if
 * no member saw it at its last probe.
 */
export function observedSourcePrimary({
  state,
  observations,
}: Pick<ObservedCluster, "state" | "observations">): SourcePrimary | null {
  const { following } = state;
  if (following?.address == null) return null;
  const primaries = [...observations.values()].flatMap(({ status: { source }, isConnected }) => {
    const primary = isConnected && source?.epoch === following.epoch ? source.primary : null;
    const isRecordedPrimary =
      primary?.address === following.address && primary.systemIdentifier === state.systemIdentifier;
    return isRecordedPrimary && isSameHistory(primary, following.history) ? [primary] : [];
  });
  return primaries.toSorted((one, other) => other.lsn - one.lsn)[0] ?? null;
}

/** Returns the standby leader's status if it streams on the source's current timeline, or else null. */
export function streamingStandbyLeader({
  state,
  observations,
}: Pick<ObservedCluster, "state" | "observations">): StandbyStatus | null {
  const { following } = state;
  const standbyLeader = following == null ? undefined : observations.get(following.headId);
  return following == null || standbyLeader === undefined
    ? null
    : streamingStandbyOf(standbyLeader, sourceEpochStateOf(state, following));
}

/** Returns the oldest WAL position that this member's upstream still has. Null if that is not known. */
export function oldestUpstreamWalOf(observed: ObservedCluster): Omit<WalGapEvidence, "untilLsn"> | null {
  const { following } = observed.state;
  const primaryFromLsn = upstreamPositionOf(observed)?.walFromLsn ?? null;
  return following == null || primaryFromLsn === null ? null : { primaryFromLsn, epoch: following.epoch };
}

function upstreamPositionOf(
  observed: ObservedCluster,
): { readonly lsn: Lsn; readonly walFromLsn: Lsn | null } | null {
  if (observed.state.following?.headId === observed.selfId) return observedSourcePrimary(observed);
  const standbyLeader = streamingStandbyLeader(observed);
  return standbyLeader === null
    ? null
    : { lsn: standbyLeader.receivedLsn, walFromLsn: standbyLeader.walFromLsn ?? null };
}
