/**
 * Chooses the target of a planned change of primary. The API's routes, a scheduled switchover, the failback
 * to the preferred zone, a member's stop and a rolling restart all use these same rules.
 *
 * The target is only a preference: after the fence, `choose-successor.ts` decides by the WAL that each member
 * has at that time.
 */

import { comparePositions } from "../../base/lsn.ts";
import { switchoverRequestOf } from "../../cluster/failover/apply-switchover.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { whyNotSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import { byPreference, preferenceByTags, preferenceOf } from "../../cluster/failover/preference.ts";
import { describeForecast, forecastReplay } from "../../cluster/failover/replay-forecast.ts";
import { replayObjection } from "../../cluster/failover/replay-objection.ts";
import { risksOf } from "../../cluster/failover/risks.ts";
import { isExcludedOnlyAsUnfit, isInSyncStandbys } from "../../cluster/failover/unfit-target.ts";
import { describeBlockingOperation, findBlockingOperation } from "../../cluster/history/admit.ts";
import { type Member, shouldRun, unconfirmedDamageOf } from "../../cluster/member.ts";
import { positionOf } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { whyUnfitForAllClients, whyUnfitForSomeClients } from "../../cluster/status/fitness.ts";
import { isUnreachable } from "../cluster-snapshot.ts";
import { type ClusterView, dataMembers, responsiveStandbyOf } from "../cluster-view.ts";

/**
 * Why the primary would change. A defect that affects only part of a member, such as one unusable database,
 * merely lowers that member's rank. It excludes the member only if the present primary can just as well stay.
 */
export type SwitchoverOccasion =
  /**
   * An operator names the target of a switchover that is scheduled for a later time. The target's health is
   * checked when that time comes.
   */
  | "later"
  /**
   * An operator names the successor of a failing primary. The successor need not be streaming, because the
   * failing primary may be the reason why it is not.
   */
  | "failover"
  /**
   * An operator names the target of a switchover. The target is accepted even if it was left out of the
   * synchronous standbys for being unfit.
   */
  | "named"
  /** The present primary must be replaced, for example because its member is to be stopped. */
  | "needed"
  /**
   * The present primary can stay, and serves all databases. So it is not replaced by a member that cannot
   * serve all of them.
   */
  | "optional"
  /**
   * The automatic failback to the preferred zone. Nobody has asked for this switchover, so a defect or a
   * grave risk excludes the target.
   */
  | "return";

export interface TargetRequest {
  readonly occasion: SwitchoverOccasion;
  /**
   * The members to choose from. If absent, all members with PostgreSQL other than the primary are considered.
   */
  readonly among?: readonly Member[];
  /**
   * The id of the scheduled switchover or the operation. If the `before-switchover` hook was asked about a
   * member for this id, that member stays the target while it can take over.
   */
  readonly id?: string;
}

export interface TargetChoice {
  /** The chosen member, or null if no member can take over now. */
  readonly target: Member | null;
  /** Lists each member that cannot take over, with its name and the reason. */
  readonly why: string;
  /**
   * True if a better member than `target` has an obstacle that may disappear by itself, for example because
   * that member has just come back.
   */
  readonly mayBetterTargetAppear: boolean;
}

/** The reason why one member cannot take over. */
interface Objection {
  /** The reason, as the end of a sentence that starts with the member's name. */
  readonly why: string;
  /** True if the obstacle may disappear by itself. */
  readonly mayBeTemporary: boolean;
}

/**
 * Chooses the best of the members against which there is no objection. They are ranked in this order:
 * 1. A member without damaged data comes first.
 * 2. Then a member whose WAL replay keeps up.
 * 3. Then the member that the operators prefer (`preference.ts`).
 * 4. Then the member with the most WAL.
 */
export function chooseTarget(
  view: ClusterView,
  reign: EpochState,
  { occasion, among, id }: TargetRequest,
): TargetChoice {
  const { state, handOver } = view;
  const members = among ?? dataMembers(state).filter((member) => member.id !== reign.primaryId);
  const assessed = members.map((member) => ({
    member,
    ...(operationObjection(state, member, occasion, id) ?? objectionTo(view, reign, member, occasion)),
  }));
  const isSlow = (member: Member) => Number(responsiveStandbyOf(view, member.id)?.pace?.isSlow === true);
  const isDamaged = (member: Member) => Number(unconfirmedDamageOf(member) !== null);
  const eligible = assessed
    .flatMap(({ member, why }) => (why === undefined ? [member] : []))
    .toSorted(
      (a, b) =>
        isDamaged(a) - isDamaged(b) ||
        isSlow(a) - isSlow(b) ||
        byPreference(preferenceOf(view, a), preferenceOf(view, b)) ||
        byWalPosition(view, b, a),
    );
  const hookTargetId = handOver?.question.scheduleId === id ? handOver?.question.targetId : null;
  const target = eligible.find((member) => member.id === hookTargetId) ?? eligible[0] ?? null;
  const taggedPreference = ({ tags }: Member) => preferenceByTags(state.spec.placement?.preferredZone, tags);
  const isBetter = (member: Member) =>
    target === null ||
    ((isDamaged(member) - isDamaged(target) ||
      byPreference(taggedPreference(member), taggedPreference(target))) < 0 &&
      whyNotSynchronous(state, reign.primaryId, member) === null);
  const reasons = assessed.flatMap(({ member, why }) => (why === undefined ? [] : [`${member.name} ${why}`]));
  return {
    target,
    why: members.length === 0 ? "there is no other member with PostgreSQL" : reasons.join("; "),
    mayBetterTargetAppear: assessed.some(
      ({ member, mayBeTemporary: mayPass }) => mayPass === true && isBetter(member),
    ),
  };
}

/**
 * Returns an objection if a running operation excludes a switchover to this member now. A failover is never
 * blocked by an operation.
 */
function operationObjection(
  state: ClusterState,
  member: Member,
  occasion: SwitchoverOccasion,
  id = "",
): Objection | null {
  if (occasion === "failover" || occasion === "later" || !shouldRun(member)) return null;
  const holder = findBlockingOperation(state, switchoverRequestOf(id, member.id));
  return holder === null
    ? null
    : { why: `must wait while ${describeBlockingOperation(holder)}`, mayBeTemporary: true };
}

function byWalPosition(view: ClusterView, a: Member, b: Member): number {
  const [one, other] = [a, b].map(({ id }) => {
    const postgres = responsiveStandbyOf(view, id);
    return postgres === null ? null : positionOf(postgres);
  });
  return one == null || other == null ? 0 : comparePositions(one, other);
}

/** Returns the reason why the member cannot take over, or null if it can. */
export function objectionTo(
  view: ClusterView,
  reign: EpochState,
  member: Member,
  occasion: SwitchoverOccasion,
): Objection | null {
  const permanentReason =
    member.id === reign.primaryId ? "is the primary already" : whyExcluded(view.state, member, occasion);
  if (permanentReason !== null) return { why: permanentReason, mayBeTemporary: false };
  if (occasion === "later") return null;
  const defect = whyDefective(view, member, occasion);
  if (defect !== null) return { why: defect, mayBeTemporary: false };
  const why = whyNotReady(view, reign, member, occasion);
  return why === null ? null : { why, mayBeTemporary: true };
}

/**
 * Returns the reason why the cluster state alone excludes the member, whatever the member reports. Returns
 * null if there is no such reason.
 */
export function whyExcluded(
  { spec }: ClusterState,
  member: Member,
  occasion: SwitchoverOccasion,
): string | null {
  if (member.kind === "witness") return "has no PostgreSQL";
  if (member.isLeaving) return "is being removed";
  if (member.stopped !== undefined && occasion !== "later") return "was stopped by an operator";
  return whyNeverPrimary(spec, member);
}

function whyDefective(view: ClusterView, member: Member, occasion: SwitchoverOccasion): string | null {
  const status = view.observations.get(member.id)?.status;
  if (status?.ending !== undefined) return "is shutting down";
  const [useless, unfit] = [whyUnfitForAllClients(view, status), whyUnfitForSomeClients(view, status)];
  if (useless !== null) return useless;
  if (occasion === "optional") return unfit === null ? null : `${unfit}, and takes over only if you name it`;
  if (occasion !== "return") return null;
  const risk = risksOf(view, member).find(({ blocksUnattendedChange: isGrave }) => isGrave);
  if (risk !== undefined) return risk.why;
  return preferenceOf(view, member).lacksSocket ? "has lost its Unix socket" : unfit;
}

function whyNotReady(
  view: ClusterView,
  reign: EpochState,
  member: Member,
  occasion: SwitchoverOccasion,
): string | null {
  const { id } = member;
  const mayBeOutside =
    occasion === "failover" || (occasion === "named" && isExcludedOnlyAsUnfit(view, reign, id));
  if (!isInSyncStandbys(reign, id) && !mayBeOutside)
    return whyNotSynchronous(view.state, reign.primaryId, member) ?? "is not a synchronous standby";
  if (isUnreachable(view, id)) return "cannot be reached";
  const doubt = whyMemberDataUnknown(view, id);
  if (doubt !== null) return `has unknown data (${doubt.why})`;
  // A member without a recent status is acceptable for a failover. A Raft follower gets the other members'
  // statuses through the leader, which may have failed together with the primary.
  if (occasion === "failover") return null;
  const standby = responsiveStandbyOf(view, id);
  if (standby === null) return "does not answer as a standby";
  if (standby.walReceiver?.status !== "streaming") return "is not streaming";
  if (view.observations.get(id)?.status.isRuleUnproven === true)
    return "has not finished the checkpoint that makes its commits wait for standbys";
  return occasion === "return" && standby.pace?.isSlow === true
    ? describeForecast(forecastReplay(standby))
    : replayObjection(standby);
}
