/**
 * Chooses the member that a primary is given up for: for the routes, the schedule, the preferred zone, a stop and a restart alike.
 * After the fence, `choose-successor.ts` decides by the WAL that each member has then.
 */

import { comparePositions } from "../../base/lsn.ts";
import { wantedSwitchover } from "../../cluster/failover/apply-switchover.ts";
import { doubtOfMember } from "../../cluster/failover/known-data.ts";
import { whyOutside } from "../../cluster/failover/outside-cohort.ts";
import { byPreference, preferenceByTags, preferenceOf } from "../../cluster/failover/preference.ts";
import { forecastReplay, wordForecast } from "../../cluster/failover/replay-forecast.ts";
import { replayObjection } from "../../cluster/failover/replay-objection.ts";
import { risksOf } from "../../cluster/failover/risks.ts";
import { isInCohort, isSpare } from "../../cluster/failover/spare.ts";
import { holderOf, holderRuns } from "../../cluster/history/admit.ts";
import { type Member, openDamageOf, shouldRun } from "../../cluster/member.ts";
import { positionOf } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { ClusterState, Reign } from "../../cluster/state.ts";
import { whyUnfit, whyUseless } from "../../cluster/status/fitness.ts";
import { isUnreachable } from "../cluster-snapshot.ts";
import { type ClusterView, dataMembers, heardStandby } from "../cluster-view.ts";

/** Why the primary would change. A partial defect only ranks a member, unless the primary can just as well stay. */
export type Occasion =
  /** An operator names the target of a switchover at a later time. Its state is checked then. */
  | "later"
  /** An operator names the successor of a failing primary. It need not stream: that primary may be the cause. */
  | "failover"
  /** An operator names the target, which may then be outside the cohort for being unfit. */
  | "named"
  /** The primary has to go. */
  | "needed"
  /** The primary can stay, and serves all databases: it is not given up for a member that does not. */
  | "optional"
  /** The return to the preferred zone. Nobody has asked for it, so no defect is worth it. */
  | "return";

export interface TargetRequest {
  readonly occasion: Occasion;
  /** Absent: all other members with PostgreSQL. */
  readonly among?: readonly Member[];
  /** The schedule or operation. The member that its hook was asked about stays the target. */
  readonly id?: string;
}

export interface Choice {
  /** Null: no member can take over now. */
  readonly target: Member | null;
  /** The objection to each member that cannot, with its name. */
  readonly why: string;
  /** A member that is wanted more has an obstacle that may end by itself: for example, it has just come back. */
  readonly mayImprove: boolean;
}

interface Objection {
  /** The end of a sentence that starts with the member's name. */
  readonly why: string;
  readonly mayPass: boolean;
}

/** Of the members without an objection: an undamaged one, then one whose replay keeps up, then the preferred one, then the one with the most WAL. */
export function chooseTarget(
  view: ClusterView,
  reign: Reign,
  { occasion, among, id }: TargetRequest,
): Choice {
  const { state, handOver } = view;
  const members = among ?? dataMembers(state).filter((member) => member.id !== reign.primaryId);
  const looked = members.map((member) => ({
    member,
    ...(heldBy(state, member, occasion, id) ?? objectionTo(view, reign, member, occasion)),
  }));
  const isSlow = (member: Member) => Number(heardStandby(view, member.id)?.pace?.isSlow === true);
  const isDamaged = (member: Member) => Number(openDamageOf(member) !== null);
  const able = looked
    .flatMap(({ member, why }) => (why === undefined ? [member] : []))
    .toSorted(
      (a, b) =>
        isDamaged(a) - isDamaged(b) ||
        isSlow(a) - isSlow(b) ||
        byPreference(preferenceOf(view, a), preferenceOf(view, b)) ||
        byProgress(view, b, a),
    );
  const askedId = handOver?.question.scheduleId === id ? handOver?.question.targetId : null;
  const target = able.find((member) => member.id === askedId) ?? able[0] ?? null;
  const wished = ({ tags }: Member) => preferenceByTags(state.spec.placement?.preferredZone, tags);
  const isBetter = (member: Member) =>
    target === null ||
    ((isDamaged(member) - isDamaged(target) || byPreference(wished(member), wished(target))) < 0 &&
      whyOutside(state, reign.primaryId, member) === null);
  const whys = looked.flatMap(({ member, why }) => (why === undefined ? [] : [`${member.name} ${why}`]));
  return {
    target,
    why: members.length === 0 ? "there is no other member with PostgreSQL" : whys.join("; "),
    mayImprove: looked.some(({ member, mayPass }) => mayPass === true && isBetter(member)),
  };
}

/** The operation that excludes a switchover to this member now. A failover never asks. */
function heldBy(state: ClusterState, member: Member, occasion: Occasion, id = ""): Objection | null {
  if (occasion === "failover" || occasion === "later" || !shouldRun(member)) return null;
  const holder = holderOf(state, wantedSwitchover(id, member.id));
  return holder === null ? null : { why: `must wait while ${holderRuns(holder)}`, mayPass: true };
}

function byProgress(view: ClusterView, a: Member, b: Member): number {
  const [one, other] = [a, b].map(({ id }) => {
    const postgres = heardStandby(view, id);
    return postgres === null ? null : positionOf(postgres);
  });
  return one == null || other == null ? 0 : comparePositions(one, other);
}

/** Null: the member can take over. */
export function objectionTo(
  view: ClusterView,
  reign: Reign,
  member: Member,
  occasion: Occasion,
): Objection | null {
  const lasting =
    member.id === reign.primaryId ? "is the primary already" : whyExcluded(view.state, member, occasion);
  if (lasting !== null) return { why: lasting, mayPass: false };
  if (occasion === "later") return null;
  const defect = whyDefective(view, member, occasion);
  if (defect !== null) return { why: defect, mayPass: false };
  const why = whyNotReady(view, reign, member, occasion);
  return why === null ? null : { why, mayPass: true };
}

/** The objection that the cluster state has, whatever the member reports. Null: there is none. */
export function whyExcluded({ spec }: ClusterState, member: Member, occasion: Occasion): string | null {
  if (member.kind === "witness") return "has no PostgreSQL";
  if (member.isLeaving) return "is being removed";
  if (member.stopped !== undefined && occasion !== "later") return "was stopped by an operator";
  return whyNeverPrimary(spec, member);
}

function whyDefective(view: ClusterView, member: Member, occasion: Occasion): string | null {
  const status = view.observations.get(member.id)?.status;
  if (status?.ending !== undefined) return "is shutting down";
  const [useless, unfit] = [whyUseless(view, status), whyUnfit(view, status)];
  if (useless !== null) return useless;
  if (occasion === "optional") return unfit === null ? null : `${unfit}, and takes over only if you name it`;
  if (occasion !== "return") return null;
  const risk = risksOf(view, member).find(({ isGrave }) => isGrave);
  if (risk !== undefined) return risk.why;
  return preferenceOf(view, member).lacksSocket ? "has lost its Unix socket" : unfit;
}

function whyNotReady(view: ClusterView, reign: Reign, member: Member, occasion: Occasion): string | null {
  const { id } = member;
  const mayBeOutside = occasion === "failover" || (occasion === "named" && isSpare(view, reign, id));
  if (!isInCohort(reign, id) && !mayBeOutside)
    return whyOutside(view.state, reign.primaryId, member) ?? "is not a synchronous standby";
  if (isUnreachable(view, id)) return "cannot be reached";
  const doubt = doubtOfMember(view, id);
  if (doubt !== null) return `has unknown data (${doubt.why})`;
  // Silence is no objection either: a follower hears of the others through the leader, which may have failed with the primary.
  if (occasion === "failover") return null;
  const standby = heardStandby(view, id);
  if (standby === null) return "does not answer as a standby";
  if (standby.walReceiver?.status !== "streaming") return "is not streaming";
  return occasion === "return" && standby.pace?.isSlow === true
    ? wordForecast(forecastReplay(standby))
    : replayObjection(standby);
}
