/**
 * Decides what the Raft leader of a standby cluster does next (`roadmap/0025-second-site.md`).
 *
 * The members probe the source, and the leader records what they find: where the source's primary is, and on
 * which timeline. It halts replication if the source turns out to have lost WAL that this site has received.
 * It also chooses the standby leader. No commit waits for the standby leader, so replacing it needs no fence.
 *
 * A promotion in progress takes precedence over everything else.
 */

import { formatLsn } from "../../base/lsn.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { compareWal, epochOfTimeline } from "../../cluster/safety/timelines.ts";
import { differingSiteDataOf, standbySiteRollbackWindowOf } from "../../cluster/site/site-major.ts";
import { sourceEpochStateOf } from "../../cluster/site/source-epoch.ts";
import {
  historyWithFingerprints,
  isSameHistory,
  newestSharedTimeline,
  type SourcePrimary,
  type SourceStatus,
  type StandbyClusterState,
} from "../../cluster/site/standby-cluster.ts";
import { memberById, memberName, type Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finishOperation, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembers,
  dataMembersThatShouldRun,
  hasRecentContact,
  isAboutToBeRecloned,
  responsiveStandbyOf,
} from "../cluster-view.ts";
import { streamingStandbyOf } from "../replication/choose-upstream.ts";
import { describeTransferredSlots } from "./copy-slots.ts";
import { decideAnswerToOffer } from "./decide-handover.ts";
import { decideMajorReclone } from "./decide-major-reclone.ts";
import { decideSitePromotion } from "./decide-site-promotion.ts";
import { observedSourcePrimary, shouldMoveStandbyLeader, streamingStandbyLeader } from "./follow-source.ts";

export function decideStandbyCluster(view: ClusterView, following: StandbyClusterState): ClusterDecision {
  if (following.ending !== null) return decideSitePromotion(view, following, following.ending);
  return (
    decideAnswerToOffer(view, following) ??
    decideMajorReclone(view, following) ??
    decideSourceUpdate(view, following) ??
    decideStandbyLeader(view, following) ??
    decideDataReady(view, following) ??
    decideFinishedOperations(view) ??
    decideHold(view, following)
  );
}

/**
 * Returns the member's last probe of the source, if the member is responsive and the probe started in this
 * epoch. An older probe may have seen a primary that has been replaced since.
 */
function sourceProbeOf(
  view: ClusterView,
  { epoch }: StandbyClusterState,
  { id }: Pick<Member, "id">,
): SourceStatus | null {
  const probe = view.observations.get(id)?.status.source;
  return hasRecentContact(view, id) && probe?.epoch === epoch ? probe : null;
}

/**
 * Records a new address or timeline of the source's primary, or halts replication if the source was reset to
 * an earlier state. Null if neither is needed.
 */
function decideSourceUpdate(view: ClusterView, following: StandbyClusterState): ClusterDecision | null {
  const { epoch, address, history, halt } = following;
  const { link, systemIdentifier } = view.state;
  // Until the other site has reported where its timelines branch off, they cannot be distinguished from this
  // site's timelines.
  const isBranchPointUnknown =
    address === null && link != null && link.theirs.tookFrom === null && link.own.tookAt > 0;
  if (halt !== undefined || isBranchPointUnknown) return null;
  const probes = dataMembers(view.state).flatMap((member) => sourceProbeOf(view, following, member) ?? []);
  const primaries = probes.flatMap(({ primary }) =>
    primary?.systemIdentifier === systemIdentifier ? [primary] : [],
  );
  const isRecorded = (primary: SourcePrimary) =>
    primary.address === address && isSameHistory(primary, history);
  const [newest] = primaries
    .filter((primary) => !isFormerPrimary(view, following, primary))
    .toSorted(
      (one, other) => other.timeline - one.timeline || Number(isRecorded(other)) - Number(isRecorded(one)),
    );
  if (newest === undefined) return null;
  if (!isRecorded(newest) || (history.mark === null && newest.mark !== null))
    return propose(
      { kind: "record-source", epoch, address: newest.address, history: historyWithFingerprints(newest, []) },
      "source-moved",
    );
  for (const { primary, receivedLsn } of probes) {
    if (primary === null || !isRecorded(primary) || receivedLsn === undefined || receivedLsn <= primary.lsn)
      continue;
    const why = `${address} has WAL only up to ${formatLsn(primary.lsn)}, but this site has received up to ${formatLsn(receivedLsn)} from it: it was restored from a snapshot or an older copy`;
    return propose({ kind: "halt-following", epoch, why }, "source-set-back");
  }
  for (const { primary, compared } of probes) {
    if (primary === null || !isRecorded(primary) || compared?.likeness !== "other") continue;
    const why = `${address} has different WAL before ${formatLsn(compared.lsn)} than this site has received: it was restored from a snapshot or an older copy`;
    return propose({ kind: "halt-following", epoch, why }, "source-set-back");
  }
  return null;
}

/**
 * Checks whether the server is a former primary of the source. A primary that does not know of its
 * replacement still accepts writes, on a timeline that the source has left. A lower timeline number alone
 * proves nothing, because a successor continues the numbering only from the timelines that it has received.
 */
function isFormerPrimary(
  { state: { link } }: ClusterView,
  { address, history }: StandbyClusterState,
  primary: SourcePrimary,
): boolean {
  // While no source is recorded, `history` is this site's own history, so the other site's report decides.
  if (address === null && link != null) return primary.timeline <= (link.theirs.tookFrom ?? 0);
  return primary.timeline < history.timeline && newestSharedTimeline(primary, history) === primary.timeline;
}

/**
 * Chooses the standby leader. The present one stays while it can stream, or while no other member could.
 * Otherwise the member with the most WAL replaces it, so that the others can stream from that member.
 */
function decideStandbyLeader(view: ClusterView, following: StandbyClusterState): ClusterDecision | null {
  const { state } = view;
  const candidates = dataMembersThatShouldRun(state).filter(
    ({ id, name }) =>
      hasRecentContact(view, id) &&
      delayOf(state.spec, name) === null &&
      whyMemberDataUnknown(view, id) === null,
  );
  const standbyLeader = candidates.find(({ id }) => id === following.headId);
  const isRunning = standbyLeader !== undefined && responsiveStandbyOf(view, standbyLeader.id) !== null;
  const isCutOffFromSource =
    isRunning &&
    streamingStandbyLeader(view) === null &&
    sourceProbeOf(view, following, standbyLeader)?.primary === null;
  if (isRunning && !isCutOffFromSource && !shouldMoveStandbyLeader(view)) return null;
  const reachesSource = (member: Member) => sourceProbeOf(view, following, member)?.primary != null;
  const isStandbyLeaderBusy =
    standbyLeader !== undefined && !isRunning && isBeingRepairedOrStarted(view, standbyLeader);
  const [best] = candidates
    .flatMap((member) => {
      const standby = member.data === "ready" ? responsiveStandbyOf(view, member.id) : null;
      const promises = view.observations.get(member.id)?.status.promises;
      if (standby === null || promises === undefined || (isCutOffFromSource && !reachesSource(member)))
        return [];
      if (isStandbyLeaderBusy && needsRepair(view, member, standby)) return [];
      const { timeline, receivedLsn: lsn } = standby;
      return [{ member, position: { epoch: epochOfTimeline(promises, timeline), timeline, lsn } }];
    })
    .toSorted((one, other) => compareWal(other.position, one.position));
  const next = best?.member ?? (standbyLeader === undefined ? candidates[0] : undefined);
  return next === undefined
    ? null
    : propose({ kind: "move-head", epoch: following.epoch, memberId: next.id }, "head-moved");
}

/** Checks whether the member's server is being cloned, rewound or started. */
function isBeingRepairedOrStarted(view: ClusterView, { id }: Member): boolean {
  const status = view.observations.get(id)?.status;
  if (status === undefined || status.startProblem !== undefined) return false;
  return status.work !== null || ["stopped", "starting"].includes(status.postgres.kind);
}

/**
 * Checks whether the member lacks WAL that the source has removed, or waits for its upstream. As standby
 * leader it would have to stop too, and fetch or clone from the remote site what the present standby leader
 * is already fetching.
 */
function needsRepair(view: ClusterView, { id }: Member, { receivedLsn }: StandbyStatus): boolean {
  const lacksWal = receivedLsn < (observedSourcePrimary(view)?.walFromLsn ?? 0);
  return lacksWal || view.observations.get(id)?.status.reason === "waiting-for-primary";
}

/** Checks whether the member is streaming the source's current timeline. */
export function isStreamingSourceTimeline(
  view: Pick<ClusterView, "state" | "observations">,
  following: StandbyClusterState,
  { id }: Pick<Member, "id">,
): boolean {
  const observation = view.observations.get(id);
  return (
    observation !== undefined &&
    streamingStandbyOf(observation, sourceEpochStateOf(view.state, following)) !== null
  );
}

function decideDataReady(view: ClusterView, following: StandbyClusterState): ClusterDecision | null {
  const readyMember = dataMembers(view.state).find(
    (member) =>
      member.data !== "ready" &&
      responsiveStandbyOf(view, member.id) !== null &&
      isStreamingSourceTimeline(view, following, member) &&
      !isAboutToBeRecloned(view, member.id),
  );
  return readyMember === undefined
    ? null
    : propose({ kind: "mark-data-ready", memberId: readyMember.id }, "data-ready");
}

function decideFinishedOperations(view: ClusterView): ClusterDecision | null {
  for (const operation of view.state.operations) {
    const message = operation.status === "running" ? successMessageOf(view, operation) : null;
    if (message !== null) return finishOperation(operation.id, "succeeded", message);
  }
  return null;
}

/** How long a site switchover waits to see its logical slots on the other site. */
const SLOT_CHECK_MS_MAX = 60_000;

/**
 * Returns the final message of an operation that has succeeded. Null if the operation is still in progress,
 * or is of a kind that other code finishes.
 */
function successMessageOf(view: ClusterView, { kind, memberId }: Operation): string | null {
  const { state } = view;
  const { link, following } = state;
  const members = dataMembers(state).filter(shouldRun);
  if (kind === "initialize" && members.every(({ data }) => data === "ready"))
    return `${members.map(({ name }) => name).join(", ")} follow${members.length === 1 ? "s" : ""} ${following?.address}`;
  if (kind === "reinitialize" && memberById(state, memberId)?.data === "ready")
    return `${memberName(state, memberId)} streams`;
  if (kind !== "handover" || link == null || link.theirs.servedAt <= link.own.tookAt) return null;
  const { handedSlots = [], sinceMs = 0 } = following ?? {};
  const source = observedSourcePrimary(view);
  const areSlotsUnchecked = handedSlots.length > 0 && source?.logical === undefined;
  if (areSlotsUnchecked && Math.abs(view.nowWallMs - sinceMs) < SLOT_CHECK_MS_MAX) return null;
  return `${link.other?.name} accepts writes, and has every acknowledged commit${describeTransferredSlots(handedSlots, areSlotsUnchecked ? null : source)}`;
}

/**
 * Returns the decision to wait when there is nothing to propose, with a reason that describes the state of
 * replication.
 */
function decideHold(view: ClusterView, following: StandbyClusterState): ClusterDecision {
  if (following.halt !== undefined) return hold("source-set-back", following.halt);
  if (standbySiteRollbackWindowOf(view.state) !== null) return hold("site-way-back");
  if (streamingStandbyLeader(view) !== null) return hold("steady");
  const probe = sourceProbeOf(view, following, { id: following.headId });
  if (
    probe?.primary != null &&
    probe.primary.systemIdentifier === differingSiteDataOf(view.state)?.systemIdentifier
  )
    return hold("major-copying", memberName(view.state, following.headId));
  if (probe?.primary != null && probe.primary.systemIdentifier !== view.state.systemIdentifier)
    return hold("source-away", `${probe.primary.address} has a different system identifier`);
  if (probe?.primary != null && isFormerPrimary(view, following, probe.primary))
    return hold(
      "source-away",
      `${probe.primary.address} writes on timeline ${probe.primary.timeline}, which the source had already left. It is a former primary, or was restored from an older copy; run 'guacamole site set --anew' only in the second case`,
    );
  if (probe === null || probe.primary !== null)
    return hold("head-connecting", memberName(view.state, following.headId));
  return hold(
    "source-away",
    probe.hosts.map(({ address, state, problem }) => `${address}: ${problem ?? state}`).join("; "),
  );
}
