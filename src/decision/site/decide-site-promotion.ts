/**
 * Chooses the first primary of a standby cluster that is being promoted (`roadmap/0025-second-site.md`).
 *
 * A promotion works like a failover: the members pledge to receive no more WAL from the source, and one of
 * them is chosen as successor. The successor must have WAL up to the position that the promotion requires.
 */
import type { MemberId } from "../../base/ids.ts";
import { formatPosition } from "../../base/lsn.ts";
import { isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import { compareWal } from "../../cluster/failover/timelines.ts";
import { carriesSlots, takenSlots } from "../../cluster/site/carried-slots.ts";
import { followedReign } from "../../cluster/site/followed-reign.ts";
import type { Ending, Following } from "../../cluster/site/following.ts";
import { isLeased, mayDegrade, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import { type ClusterView, heardStandby, isHeard, runningDataMembers } from "../cluster-view.ts";
import { byMerit, LEASED_COHORT, pledgedCandidates } from "../failover/choose-successor.ts";
import { hasSlotsToLose } from "./copy-slots.ts";

/**
 * How long the leader waits for the pledge of a responsive standby that may have more WAL than the others, or
 * be a better primary.
 */
const PLEDGE_MS_MAX = 4_000;
/**
 * How long the leader waits for the pledge of a responsive standby that is needed only as one of the first
 * synchronous standbys.
 */
const COHORT_PLEDGE_MS_MAX = 150;

/**
 * How long the leader waits for the standby leader if that has logical slots to transfer, or restarts to drop
 * them.
 */
const HEAD_MS_MAX = 30_000;

/**
 * Checks whether the member still has logical slots to drop, which takes a restart. This happens if it
 * pledged while its server was starting.
 */
function isToRestart(view: ClusterView, id: MemberId): boolean {
  const standby = heardStandby(view, id);
  return standby !== null && hasSlotsToLose(view.state, id, standby);
}

/** Checks whether the member is responsive, and its server is running or about to run. */
function isAtWork(view: ClusterView, id: MemberId): boolean {
  const status = view.observations.get(id)?.status;
  const isMaking = status?.work != null && status.work.kind !== "start";
  return isHeard(view, id) && status?.startProblem === undefined && !isMaking;
}

/**
 * Chooses the first primary of a standby cluster: among the members that have pledged, the one with the most
 * WAL.
 */
export function decideSitePromotion(
  view: ClusterView,
  following: Following,
  ending: Ending,
): ClusterDecision {
  const { state, nowMs } = view;
  const { spec } = state;
  const members = runningDataMembers(state);
  const pledged = pledgedCandidates(
    view,
    followedReign(state, following),
    members.map(({ id }) => id),
  )
    .filter(({ memberId }) => !isToRestart(view, memberId))
    .toSorted(byMerit);
  const [furthest] = pledged;
  if (
    ending.isLast === true &&
    furthest !== undefined &&
    compareWal(furthest.position, ending.position) > 0
  ) {
    const reason = `the source has written again after ${formatPosition(ending.position)}, so this site continues to replicate from it`;
    return propose({ kind: "abort-promotion", operationId: ending.operationId, reason }, "source-moved");
  }
  const able = pledged.filter(
    ({ position, isEligible }) => compareWal(position, ending.position) >= 0 && isEligible,
  );
  // If a loss was accepted, each further byte of WAL may be a commit, so a member's fitness only breaks ties.
  const best = (ending.loss === null ? able.find(({ isUnfit }) => !isUnfit) : undefined) ?? able[0];
  // Only the standby leader has the logical slots. If it fails at this moment, writes resume without the
  // slots, and the site switchover reports their loss.
  const hasSlots = takenSlots(state).length > 0;
  const head = hasSlots ? able.find(({ memberId }) => memberId === following.headId) : undefined;
  const chosen = head ?? best;
  const missing = members.filter(({ id }) => !pledged.some(({ memberId }) => memberId === id));
  if (chosen === undefined)
    return hold(
      "promotion-waiting",
      `for WAL up to ${formatPosition(ending.position)}; missing: ${missing.map(({ name }) => name).join(", ") || "nobody"}`,
    );

  const headUntilMs = (view.fenceSinceMs ?? nowMs) + HEAD_MS_MAX;
  const isHeadMissing = missing.some(({ id }) => id === following.headId);
  // A standby leader that restarts to drop its slot copies may have more WAL than all other members.
  const mayRestart = ending.loss !== null && carriesSlots(state) && isAtWork(view, following.headId);
  const isHeadDue = hasSlots || mayRestart;
  if (isHeadMissing && isHeadDue && nowMs < headUntilMs)
    return hold("promotion-waiting", `for ${memberName(state, following.headId)}`, headUntilMs);

  const { leasedId } = following;
  if (
    leasedId !== undefined &&
    nowMs < view.leaseUntilMs &&
    !pledged.some(({ memberId }) => memberId === leasedId)
  )
    return hold("waiting-for-lease-end", memberName(state, leasedId), view.leaseUntilMs);

  const others = members.filter(
    (member) => member.id !== chosen.memberId && !isNeverSynchronous(state, member),
  );
  const standbyIds = others
    .filter((member) => !missing.includes(member))
    .map(({ id }) => id)
    .sort();
  const k = Math.min(synchronousStandbysOf(spec), others.length);
  const mayImprove = ending.loss !== null || (chosen.isUnfit && head === undefined);
  const patienceMs = mayImprove ? PLEDGE_MS_MAX : standbyIds.length < k ? COHORT_PLEDGE_MS_MAX : 0;
  const untilMs = (view.fenceSinceMs ?? nowMs) + patienceMs;
  if (nowMs < untilMs && missing.some(({ id }) => heardStandby(view, id) !== null))
    return hold("standbys-pledging", memberName(state, chosen.memberId), untilMs);

  const { memberId, position, timelines } = chosen;
  return propose(
    {
      kind: "appoint",
      memberId,
      previousEpoch: following.epoch,
      cohort: isLeased(spec)
        ? LEASED_COHORT
        : { standbyIds, k: mayDegrade(spec) ? Math.min(k, standbyIds.length) : k },
      position: { timeline: position.timeline, lsn: position.lsn },
      timelines,
      reason: "site-promoted",
      passedOver: [],
    },
    "site-promoted",
  );
}
