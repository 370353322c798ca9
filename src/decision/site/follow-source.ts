/** What differs for a member of a cluster that follows a primary elsewhere. All else it does like every standby. */

import type { MemberId, TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { shouldRun } from "../../cluster/member.ts";
import type { Observation, StandbyStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { followedReign, SOURCE_ID } from "../../cluster/site/followed-reign.ts";
import {
  type Following,
  hasOtherMark,
  isSameHistory,
  type SourcePrimary,
} from "../../cluster/site/following.ts";
import { openOffer } from "../../cluster/site/link.ts";
import { otherData } from "../../cluster/site/site-major.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import type { MemberView, WalReach } from "../member-view.ts";
import { act, type Plan } from "../plan.ts";
import { standbyOf } from "../replication/choose-upstream.ts";
import { mayCopySlots } from "./copy-slots.ts";
import { keepWithoutWal } from "./keep-followed-data.ts";
import { comparisonOf, isHeadOfStranger } from "./same-history.ts";

interface Seen {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  readonly observations: ReadonlyMap<MemberId, Observation>;
}

/** The view with the source as the primary. */
export function asFollower(view: MemberView): MemberView {
  const { state, postgres } = view;
  if (state.following == null) return view;
  // An upstream that is behind this member refuses it too, and only has to catch up.
  const ownLsn = postgres.kind === "standby" ? postgres.receivedLsn : 0;
  // So does a source whose slot is still occupied by an old connection.
  const isRefusedWal =
    view.isRefusedWal === true &&
    (feederOf(view)?.lsn ?? 0) > ownLsn &&
    !isHeadOfStranger(view) &&
    !mayCopySlots(view, seenSource(view));
  return {
    ...view,
    state: { ...state, reign: followedReign(state, state.following) },
    primary: null,
    isRefusedWal,
  };
}

/** Says what is known, and the ways out, where the head reaches such a source and still gets nothing that it can replay. */
export function withWhyStarved(view: MemberView, plan: Plan): Plan {
  const { postgres } = view;
  const problem = comparisonOf(view)?.problem;
  if (problem !== undefined)
    return { ...plan, detail: `it resumes once its WAL is compared with the source's: ${problem}` };
  if (plan.reason !== "connecting" || !isHeadOfStranger(view)) return plan;
  const source = seenSource(view);
  if (source === null || postgres.kind !== "standby" || source.lsn <= postgres.replayedLsn) return plan;
  if (postgres.isReplayingOwnWal === true || postgres.isHeldUp === true || postgres.isPaused === true)
    return plan;
  // Only some looks read how far its files reach, and what it says must not change between them.
  if (postgres.receivedLsn < (source.walFromLsn ?? 0))
    return restoreCommandOf(view.state.spec) === "" || view.isArchiveOfNoHelp === true
      ? keepWithoutWal()
      : plan;
  if (view.isStarved !== true) return plan;
  const guess =
    source.walFromLsn === null
      ? "It may have removed that WAL, which the replication role cannot check: allow that role to connect to the database postgres, and grant it EXECUTE on pg_ls_waldir()"
      : "It still has WAL at that position, so it may have been restored from an older copy, and have written different WAL since";
  const detail = `the source answers, but sends no WAL that continues from ${formatLsn(postgres.replayedLsn)}. ${guess}. PostgreSQL's log here has the cause. 'guacamole site set --anew' discards this site's data and clones the source again`;
  return { ...plan, detail };
}

/** A former primary has stopped by now. Its standbys, too, take no more WAL of an epoch that has ended. Null: there is nothing to do. */
export function decideFollower({ state: { following }, promises }: MemberView): Plan | null {
  if (
    following == null ||
    promises.pledgedEpoch >= following.endedEpoch ||
    promises.walEpoch > following.endedEpoch
  )
    return null;
  return act("pledging", { kind: "pledge", epoch: following.endedEpoch });
}

/** While the other site waits for an answer, the leader must soon learn who has its last record. */
export function inHandover({ state: { link } }: MemberView, plan: Plan): Plan {
  return link != null && openOffer(link) !== null ? { ...plan, pace: "urgent" } : plan;
}

/** Only the head copies the source: the way there may be slow, and paid for. */
export function mayCopyFeeder(view: MemberView): boolean {
  const { following } = view.state;
  if (following == null) return true;
  return following.headId === view.selfId ? !isHeadToMove(view) : streamingHead(view) !== null;
}

/** The head is to be cloned anew, and another member streams: that one becomes the head first, and is copied instead of the source. */
export function isHeadToMove(seen: Pick<Seen, "state" | "observations">): boolean {
  const { state, observations } = seen;
  const { following } = state;
  if (following == null || memberById(state, following.headId)?.data !== "replace") return false;
  const reign = followedReign(state, following);
  // After a new copy from such a source, the others would give up their data without a comparison.
  const isOfStranger = following.source !== null;
  const isHeir = state.members.some((member) => {
    const observation = observations.get(member.id);
    const isAble = member.data === "ready" && shouldRun(member) && delayOf(state.spec, member.name) === null;
    if (!isAble || observation === undefined) return false;
    return isOfStranger
      ? observation.status.postgres.kind === "standby"
      : standbyOf(observation, reign) !== null;
  });
  return isHeir && (isOfStranger || streamingHead(seen) !== null);
}

/** The source for the head, and the head for all others. */
export function feederId({ headId }: Following, selfId: MemberId): MemberId {
  return headId === selfId ? SOURCE_ID : headId;
}

/**
 * What a member receives counts as WAL of this epoch. A head that has not compared its own with the epoch may have another timeline of the
 * same number. A member that follows already goes on while it knows nothing of the head.
 */
export function mayFollowFeeder(
  { state, selfId, observations, promises }: MemberView,
  following: Following,
): boolean {
  if (following.address === null) return false;
  const head = observations.get(following.headId)?.status.promises ?? promises;
  // A WAL receiver calls itself streaming until it finds that the source has another major.
  return following.headId === selfId ? otherData(state) === null : head.walEpoch === following.epoch;
}

/** Why this member's timeline is not the source's of that number, whatever its record says. Null: nothing shows that. */
export function whyOtherTimeline(
  { state, timelineMark: mark }: MemberView,
  timeline: TimelineId,
): string | null {
  const { following } = state;
  return following?.address != null && mark != null && hasOtherMark(following.history, { timeline, mark })
    ? `timeline ${timeline} begins with a different WAL record here than on the source`
    : null;
}

/** The recorded primary, as a member has seen it in this epoch. Null: none has, at its last look. */
export function seenSource({
  state,
  observations,
}: Pick<Seen, "state" | "observations">): SourcePrimary | null {
  const { following } = state;
  if (following?.address == null) return null;
  const seen = [...observations.values()].flatMap(({ status: { source }, isConnected }) => {
    const primary = isConnected && source?.epoch === following.epoch ? source.primary : null;
    const isOurs =
      primary?.address === following.address && primary.systemIdentifier === state.systemIdentifier;
    return isOurs && isSameHistory(primary, following.history) ? [primary] : [];
  });
  return seen.toSorted((one, other) => other.lsn - one.lsn)[0] ?? null;
}

/** The head, if it streams on the source's present timeline. */
export function streamingHead({
  state,
  observations,
}: Pick<Seen, "state" | "observations">): StandbyStatus | null {
  const { following } = state;
  const head = following == null ? undefined : observations.get(following.headId);
  return following == null || head === undefined ? null : standbyOf(head, followedReign(state, following));
}

/** From where on this member's upstream has WAL. Null: that is not known. */
export function feederWal(seen: Seen): Omit<WalReach, "untilLsn"> | null {
  const { following } = seen.state;
  const primaryFromLsn = feederOf(seen)?.walFromLsn ?? null;
  return following == null || primaryFromLsn === null ? null : { primaryFromLsn, epoch: following.epoch };
}

function feederOf(seen: Seen): { readonly lsn: Lsn; readonly walFromLsn: Lsn | null } | null {
  if (seen.state.following?.headId === seen.selfId) return seenSource(seen);
  const head = streamingHead(seen);
  return head === null ? null : { lsn: head.receivedLsn, walFromLsn: head.walFromLsn ?? null };
}
