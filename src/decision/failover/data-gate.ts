/**
 * The one gate before a rewind or a clone (F7): is what goes away on the primary, or did an operator give it up? Known data is, as far as
 * it was acknowledged. WAL after a fork is kept beside it.
 */

import { LSN_ZERO, type Position } from "../../base/lsn.ts";
import { type Doubt, doubtOf } from "../../cluster/failover/known-data.ts";
import { positionOf } from "../../cluster/observation.ts";
import { isLeased } from "../../cluster/spec/spec.ts";
import { memberById, type Reign } from "../../cluster/state.ts";
import { delayInForce } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";
import { whyOtherTimeline } from "../site/follow-source.ts";
import { keepFollowedData } from "../site/keep-followed-data.ts";
import { beganWithRestored, relate } from "./lineage.ts";
import { mayLackCommits } from "./quorum.ts";

/** The test of `known-data.ts`, for this member's own data. */
export function ownDoubt(view: MemberView): Doubt | null {
  return doubtOf(view, { ...view, memberId: view.selfId });
}

/**
 * What the member does instead of replacing its data. Null: the data may go.
 *
 * @param need why it would be replaced.
 */
export function keepData(view: MemberView, reign: Reign, need: string): Plan | null {
  if (ownDoubt(view) !== null) return awaitOperator(view, reign);
  // The primary has every commit of a delayed standby, but not its older state.
  const isOlder = delayInForce(view) !== null && view.needsClone === null;
  return isOlder
    ? wait("delayed-data-kept", need)
    : keepFollowedData(view, reign, need, forkToKeep(view, reign));
}

/**
 * Unknown data may be the only copy of something, so it waits for an operator. Null: it is known, or was decided about. What guacamole
 * restored waits only while this epoch is to end for it, since the backup is still there.
 */
export function awaitOperator(view: MemberView, reign: Reign): Plan | null {
  const doubt = ownDoubt(view);
  if (doubt === null) return null;
  const isDecided =
    doubt.kind === "restored"
      ? view.promises.pledgedEpoch < reign.epoch
      : isGivenUp(view, reign) || isAdopted(view, reign);
  return isDecided ? null : wait("restored", view.foundRestore?.problem ?? doubt.why);
}

/**
 * From where on a clone keeps the WAL, as a rewind does: under a lease it may have acknowledged commits that the primary lacks. Null: it
 * has none.
 */
export function forkToKeep(view: MemberView, reign: Reign): Position | null {
  const end = positionOf(view.postgres) ?? view.reach;
  const isLossy = hasOtherSite(view) || isLeased(view.state.spec) || mayLackCommits(reign);
  if (!isLossy || end === undefined || ownDoubt(view) !== null || isGivenUp(view, reign)) return null;
  const relation = relate({ timeline: end.timeline, replayedLsn: end.lsn, promises: view.promises }, reign);
  if (relation.kind === "alien" || whyOtherTimeline(view, end.timeline) !== null)
    return sharedEnd(view, reign, end) ?? { timeline: end.timeline, lsn: LSN_ZERO };
  return relation.kind === "forked" ? { timeline: relation.timeline, lsn: relation.atLsn } : null;
}

/** Also a site that writes: a member that was away may still have the history that this site gave up. */
function hasOtherSite({ state }: MemberView): boolean {
  return state.following != null || state.link != null;
}

/** Where the primary left the last timeline that this member shares. A site may have acknowledged commits on each one since. */
function sharedEnd(view: MemberView, reign: Reign, end: Position): Position | null {
  if (!hasOtherSite(view)) return null;
  const { promises } = view;
  const earlier = reign.lineage?.ancestors.filter(({ timeline }) => timeline < end.timeline) ?? [];
  const isShared = ({ timeline }: Pick<Position, "timeline">) =>
    relate({ timeline, replayedLsn: LSN_ZERO, promises }, reign).kind !== "alien";
  // If none is known to be shared, all WAL is kept.
  const shared = earlier.findLast(isShared) ?? earlier[0];
  return shared === undefined ? null : { timeline: shared.timeline, lsn: shared.endLsn };
}

function isGivenUp({ state, selfId }: MemberView, reign: Reign): boolean {
  return reign.primaryId !== selfId && memberById(state, selfId)?.data === "replace";
}

/** The epoch is to begin with this very data. Somebody may have restored other data since, or the same again after the promotion. */
function isAdopted({ selfId, postgres, promises }: MemberView, reign: Reign): boolean {
  if (reign.primaryId !== selfId || !beganWithRestored(reign) || postgres.kind !== "standby") return false;
  if (promises.walEpoch === reign.epoch) return false;
  return reign.appointedAt?.timeline === postgres.timeline && reign.appointedAt.lsn === postgres.receivedLsn;
}
