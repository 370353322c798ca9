/** The target of a planned switchover, and the hook before-switchover on the primary's host. */

import type { MemberId } from "../../base/ids.ts";
import { comparePositions } from "../../base/lsn.ts";
import { whyOutside } from "../../cluster/failover/outside-cohort.ts";
import { byPreference, preferenceOf } from "../../cluster/failover/preference.ts";
import { replayObjection } from "../../cluster/failover/replay-objection.ts";
import { isInCohort, isSpare } from "../../cluster/failover/spare.ts";
import type { Member } from "../../cluster/member.ts";
import { positionOf } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import { whyUnfit, whyUseless } from "../../cluster/status/fitness.ts";
import { type ClusterDecision, hold } from "../cluster-decision.ts";
import { type ClusterView, heardStandby, stayingDataMembers } from "../cluster-view.ts";

export interface WantedHandOver {
  /** The id of the schedule or operation. */
  readonly id: string;
  readonly primaryId: MemberId;
  /** Null: the best standby. */
  readonly targetId: MemberId | null;
}

/**
 * The named member if it can take over now. Otherwise the one that would be chosen, as for an immediate switchover.
 *
 * @param mayStay the primary need not go, so it is not given up for an unfit member that nobody has named.
 * @param isNamed an operator has named the target, which may then be outside the cohort for being unfit.
 */
export function chooseTarget(
  view: ClusterView,
  { id, targetId }: Pick<WantedHandOver, "id" | "targetId">,
  mayStay = false,
  isNamed = false,
): { readonly id: MemberId } | { readonly why: string } {
  const { reign } = view.state;
  const others = stayingDataMembers(view.state).filter((member) => member.id !== reign?.primaryId);
  const asked = view.handOver?.question.scheduleId === id ? view.handOver.question.targetId : null;
  const wanted = others.filter((member) => targetId === null || member.id === targetId);
  const whyNot = (member: Member) =>
    (mayStay && targetId === null ? whyUnfit(view, view.observations.get(member.id)?.status) : null) ??
    objectionTo(view, member, isNamed);
  const able = wanted.filter((member) => whyNot(member) === null);
  // The member that the hook was asked about stays the target.
  const best = able.find((member) => member.id === asked) ?? bestOf(view, able);
  if (best !== undefined) return { id: best.id };
  const objections = wanted.map((member) => `${member.name} ${whyNot(member)}`);
  return {
    why: objections.length === 0 ? "there is no other member with PostgreSQL" : objections.join("; "),
  };
}

/** Of standbys that could all take over: the preferred one, then the one with the most WAL. */
export function bestOf(view: ClusterView, able: readonly Member[]): Member | undefined {
  return able.toSorted(
    (a, b) => byPreference(preferenceOf(view, a), preferenceOf(view, b)) || compareProgress(view, b.id, a.id),
  )[0];
}

function compareProgress(view: ClusterView, a: MemberId, b: MemberId): number {
  const [one, other] = [a, b].map((id) => {
    const postgres = heardStandby(view, id);
    return postgres === null ? null : positionOf(postgres);
  });
  return one == null || other == null ? 0 : comparePositions(one, other);
}

/** Why a standby cannot take over now, as the end of a sentence that begins with its name. Null: it can. */
export function objectionTo(view: ClusterView, member: Member, isNamed = false): string | null {
  const agreed =
    agreedObjection(view.state, member) ?? whyUseless(view, view.observations.get(member.id)?.status);
  if (agreed !== null) return agreed;
  const { reign } = view.state;
  if (reign !== null && !isInCohort(reign, member.id) && !(isNamed && isSpare(view, reign, member.id)))
    return whyOutside(view.state, reign.primaryId, member) ?? "is not a synchronous standby";
  const standby = heardStandby(view, member.id);
  if (standby === null) return "does not answer as a standby";
  return standby.walReceiver?.status === "streaming" ? replayObjection(standby) : "does not stream";
}

/** An objection that waiting does not remove, as the end of a sentence. Null: there is none. */
export function agreedObjection({ spec }: ClusterState, member: Member): string | null {
  const { kind, isLeaving, stopped } = member;
  if (kind === "witness") return "has no PostgreSQL";
  if (isLeaving) return "is being removed";
  if (stopped !== undefined) return "was stopped by an operator";
  return whyNeverPrimary(spec, member);
}

/**
 * The question to the hook before-switchover. Null: there is no hook, or it has agreed.
 *
 * @param giveUp the decision if the hook refuses, with its message.
 */
export function askFirst(
  view: ClusterView,
  { id: scheduleId, primaryId }: Pick<WantedHandOver, "id" | "primaryId">,
  targetId: MemberId,
  giveUp: (why: string) => ClusterDecision,
): ClusterDecision | null {
  if (view.observations.get(primaryId)?.status.hooks?.guardsSwitchover !== true) return null;
  const { question, answer = null } = view.handOver ?? {};
  if (question?.scheduleId !== scheduleId || question.targetId !== targetId)
    return {
      kind: "ask-hand-over",
      question: { scheduleId, primaryId, targetId },
      reason: "switchover-asking",
    };
  if (answer === null) return hold("switchover-asking", memberName(view.state, primaryId));
  if (answer.ok) return null;
  const name = memberName(view.state, primaryId);
  return giveUp(`the hook before-switchover of ${name} refuses the switchover: ${answer.error}`);
}
