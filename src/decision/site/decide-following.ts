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
import { doubtOfMember } from "../../cluster/failover/known-data.ts";
import { compareWal, epochOfTimeline } from "../../cluster/failover/timelines.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { followedReign } from "../../cluster/site/followed-reign.ts";
import {
  type Following,
  isSameHistory,
  type SourcePrimary,
  type SourceStatus,
  sharedTimeline,
  withMarks,
} from "../../cluster/site/following.ts";
import { otherData, wayBackHere } from "../../cluster/site/site-major.ts";
import { memberById, memberName, type Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finish, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembers,
  heardStandby,
  isAboutToBeReplaced,
  isHeard,
  runningDataMembers,
} from "../cluster-view.ts";
import { standbyOf } from "../replication/choose-upstream.ts";
import { wordCarried } from "./copy-slots.ts";
import { decideOffer } from "./decide-handover.ts";
import { decideRenewal } from "./decide-renewal.ts";
import { decideSitePromotion } from "./decide-site-promotion.ts";
import { isHeadToMove, seenSource, streamingHead } from "./follow-source.ts";

export function decideFollowing(view: ClusterView, following: Following): ClusterDecision {
  if (following.ending !== null) return decideSitePromotion(view, following, following.ending);
  return (
    decideOffer(view, following) ??
    decideRenewal(view, following) ??
    decideSource(view, following) ??
    decideHead(view, following) ??
    decideData(view, following) ??
    decideOperations(view) ??
    whyWaiting(view, following)
  );
}

/**
 * Returns the member's last probe of the source, if the member is responsive and the probe started in this
 * epoch. An older probe may have seen a primary that has been replaced since.
 */
function lookOf(view: ClusterView, { epoch }: Following, { id }: Pick<Member, "id">): SourceStatus | null {
  const look = view.observations.get(id)?.status.source;
  return isHeard(view, id) && look?.epoch === epoch ? look : null;
}

/**
 * Records a new address or timeline of the source's primary, or halts replication if the source was reset to
 * an earlier state. Null if neither is needed.
 */
function decideSource(view: ClusterView, following: Following): ClusterDecision | null {
  const { epoch, address, history, halt } = following;
  const { link, systemIdentifier } = view.state;
  // Until the other site has reported where its timelines branch off, they cannot be distinguished from this
  // site's timelines.
  const isUntold = address === null && link != null && link.theirs.tookFrom === null && link.own.tookAt > 0;
  if (halt !== undefined || isUntold) return null;
  const looks = dataMembers(view.state).flatMap((member) => lookOf(view, following, member) ?? []);
  const found = looks.flatMap(({ primary }) =>
    primary?.systemIdentifier === systemIdentifier ? [primary] : [],
  );
  const isRecorded = (primary: SourcePrimary) =>
    primary.address === address && isSameHistory(primary, history);
  const [newest] = found
    .filter((primary) => !isFormer(view, following, primary))
    .toSorted(
      (one, other) => other.timeline - one.timeline || Number(isRecorded(other)) - Number(isRecorded(one)),
    );
  if (newest === undefined) return null;
  if (!isRecorded(newest) || (history.mark === null && newest.mark !== null))
    return propose(
      { kind: "record-source", epoch, address: newest.address, history: withMarks(newest, []) },
      "source-moved",
    );
  for (const { primary, receivedLsn } of looks) {
    if (primary === null || !isRecorded(primary) || receivedLsn === undefined || receivedLsn <= primary.lsn)
      continue;
    const why = `${address} has WAL only up to ${formatLsn(primary.lsn)}, but this site has received up to ${formatLsn(receivedLsn)} from it: it was restored from a snapshot or an older copy`;
    return propose({ kind: "halt-following", epoch, why }, "source-set-back");
  }
  for (const { primary, compared } of looks) {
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
function isFormer(
  { state: { link } }: ClusterView,
  { address, history }: Following,
  primary: SourcePrimary,
): boolean {
  // While no source is recorded, `history` is this site's own history, so the other site's report decides.
  if (address === null && link != null) return primary.timeline <= (link.theirs.tookFrom ?? 0);
  return primary.timeline < history.timeline && sharedTimeline(primary, history) === primary.timeline;
}

/**
 * Chooses the standby leader. The present one stays while it can stream, or while no other member could.
 * Otherwise the member with the most WAL replaces it, so that the others can stream from that member.
 */
function decideHead(view: ClusterView, following: Following): ClusterDecision | null {
  const { state } = view;
  const able = runningDataMembers(state).filter(
    ({ id, name }) =>
      isHeard(view, id) && delayOf(state.spec, name) === null && doubtOfMember(view, id) === null,
  );
  const head = able.find(({ id }) => id === following.headId);
  const isRunning = head !== undefined && heardStandby(view, head.id) !== null;
  const isCut = isRunning && streamingHead(view) === null && lookOf(view, following, head)?.primary === null;
  if (isRunning && !isCut && !isHeadToMove(view)) return null;
  const reaches = (member: Member) => lookOf(view, following, member)?.primary != null;
  const isHeadAtWork = head !== undefined && !isRunning && isAtWork(view, head);
  const [best] = able
    .flatMap((member) => {
      const standby = member.data === "ready" ? heardStandby(view, member.id) : null;
      const promises = view.observations.get(member.id)?.status.promises;
      if (standby === null || promises === undefined || (isCut && !reaches(member))) return [];
      if (isHeadAtWork && needsRepair(view, member, standby)) return [];
      const { timeline, receivedLsn: lsn } = standby;
      return [{ member, position: { epoch: epochOfTimeline(promises, timeline), timeline, lsn } }];
    })
    .toSorted((one, other) => compareWal(other.position, one.position));
  const next = best?.member ?? (head === undefined ? able[0] : undefined);
  return next === undefined
    ? null
    : propose({ kind: "move-head", epoch: following.epoch, memberId: next.id }, "head-moved");
}

/** Checks whether the member's server is being cloned, rewound or started. */
function isAtWork(view: ClusterView, { id }: Member): boolean {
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
  const lacksWal = receivedLsn < (seenSource(view)?.walFromLsn ?? 0);
  return lacksWal || view.observations.get(id)?.status.reason === "waiting-for-primary";
}

/** Checks whether the member is streaming the source's current timeline. */
export function isFed(
  view: Pick<ClusterView, "state" | "observations">,
  following: Following,
  { id }: Pick<Member, "id">,
): boolean {
  const observation = view.observations.get(id);
  return observation !== undefined && standbyOf(observation, followedReign(view.state, following)) !== null;
}

function decideData(view: ClusterView, following: Following): ClusterDecision | null {
  const ready = dataMembers(view.state).find(
    (member) =>
      member.data !== "ready" &&
      heardStandby(view, member.id) !== null &&
      isFed(view, following, member) &&
      !isAboutToBeReplaced(view, member.id),
  );
  return ready === undefined ? null : propose({ kind: "mark-data-ready", memberId: ready.id }, "data-ready");
}

function decideOperations(view: ClusterView): ClusterDecision | null {
  for (const operation of view.state.operations) {
    const message = operation.status === "running" ? resultOf(view, operation) : null;
    if (message !== null) return finish(operation.id, "succeeded", message);
  }
  return null;
}

/** How long a site switchover waits to see its logical slots on the other site. */
const LOOK_MS_MAX = 60_000;

/**
 * Returns the final message of an operation that has succeeded. Null if the operation is still in progress,
 * or is of a kind that other code finishes.
 */
function resultOf(view: ClusterView, { kind, memberId }: Operation): string | null {
  const { state } = view;
  const { link, following } = state;
  const members = dataMembers(state).filter(shouldRun);
  if (kind === "initialize" && members.every(({ data }) => data === "ready"))
    return `${members.map(({ name }) => name).join(", ")} follow${members.length === 1 ? "s" : ""} ${following?.address}`;
  if (kind === "reinitialize" && memberById(state, memberId)?.data === "ready")
    return `${memberName(state, memberId)} streams`;
  if (kind !== "handover" || link == null || link.theirs.servedAt <= link.own.tookAt) return null;
  const { handedSlots = [], sinceMs = 0 } = following ?? {};
  const source = seenSource(view);
  const isUnseen = handedSlots.length > 0 && source?.logical === undefined;
  if (isUnseen && Math.abs(view.nowWallMs - sinceMs) < LOOK_MS_MAX) return null;
  return `${link.other?.name} accepts writes, and has every acknowledged commit${wordCarried(handedSlots, isUnseen ? null : source)}`;
}

/** Returns the hold that explains the state of replication when there is nothing to propose. */
function whyWaiting(view: ClusterView, following: Following): ClusterDecision {
  if (following.halt !== undefined) return hold("source-set-back", following.halt);
  if (wayBackHere(view.state) !== null) return hold("site-way-back");
  if (streamingHead(view) !== null) return hold("steady");
  const look = lookOf(view, following, { id: following.headId });
  if (look?.primary != null && look.primary.systemIdentifier === otherData(view.state)?.systemIdentifier)
    return hold("major-copying", memberName(view.state, following.headId));
  if (look?.primary != null && look.primary.systemIdentifier !== view.state.systemIdentifier)
    return hold("source-away", `${look.primary.address} has a different system identifier`);
  if (look?.primary != null && isFormer(view, following, look.primary))
    return hold(
      "source-away",
      `${look.primary.address} writes on timeline ${look.primary.timeline}, which the source had already left. It is a former primary, or was restored from an older copy; run 'guacamole site set --anew' only in the second case`,
    );
  if (look === null || look.primary !== null)
    return hold("head-connecting", memberName(view.state, following.headId));
  return hold(
    "source-away",
    look.hosts.map(({ address, state, problem }) => `${address}: ${problem ?? state}`).join("; "),
  );
}
