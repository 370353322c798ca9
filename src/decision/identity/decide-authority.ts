/**
 * Decides when a CA rotation moves to its next step, which is once every member reports that it has completed
 * the present step. The decision is a pure function of the state and the reports, so a new leader can
 * continue the rotation. The rotation waits for absent members until they are back or removed, because
 * otherwise they could not connect to anybody afterwards.
 */

import { caRotationPhaseOf, nextCaRotationTransition } from "../../cluster/identity/authority-change.ts";
import { whyRotationWaitsForMember } from "../../cluster/identity/trusted-authorities.ts";
import type { Member } from "../../cluster/member.ts";
import { advanceOperation, type ClusterDecision, propose } from "../cluster-decision.ts";
import { type ClusterView, hasRecentContact } from "../cluster-view.ts";

/**
 * Decides the leader's next step in a CA rotation.
 * @param otherwise the leader's decision without the rotation.
 * @returns null if no CA rotation is in progress, or nothing is due.
 */
export function decideCaRotation(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { authorityChange: change, reign, restart, switchover, members } = view.state;
  // No step starts during a failover, a switchover or a restart, because a member that restarts or is
  // promoted should not need new certificates at the same time.
  const isIdle =
    otherwise.kind === "hold" && reign?.fence == null && switchover === null && restart?.step == null;
  if (change == null || !isIdle) return null;
  const { operationId } = change;
  const waits = members.flatMap((member) => {
    const status = view.observations.get(member.id)?.status;
    const why = whyRotationWaitsForMember(
      change,
      hasRecentContact(view, member.id) ? status?.certificates : null,
    );
    return why === null ? [] : [{ member, why }];
  });
  const unresponsive = waits.filter(({ why }) => why === "silent").map(({ member }) => member);
  const phaseUpdate = reportUnresponsive(view, unresponsive);
  if (phaseUpdate !== null || waits.length > 0 || change.isHeld === true) return phaseUpdate;
  const next = nextCaRotationTransition(change);
  return propose(
    { kind: "advance-authority", operationId, step: next },
    next === "sign" ? "authority-trusted" : "authority-unused",
  );
}

const WAITING_PHASE_PREFIX = "waiting for ";

/**
 * Updates the operation's phase when the set of unresponsive members changes, and when all respond again.
 * Returns null if the phase is up to date.
 */
function reportUnresponsive({ state }: ClusterView, unresponsive: readonly Member[]): ClusterDecision | null {
  const change = state.authorityChange;
  const operation = state.operations.find(({ id }) => id === change?.operationId);
  if (change == null || operation === undefined) return null;
  const names = unresponsive.map(({ name }) => name).join(", ");
  const isWaitingPhase = operation.phase.startsWith(WAITING_PHASE_PREFIX);
  const phase = unresponsive.length > 0 ? `${WAITING_PHASE_PREFIX}${names}` : caRotationPhaseOf(change);
  if (operation.phase === phase || (unresponsive.length === 0 && !isWaitingPhase)) return null;
  const message =
    unresponsive.length > 0
      ? `waiting for ${names} (not responding). A member that misses the new CA cannot rejoin: start it, or remove it with 'guacamole member remove NAME'`
      : "all members are responding again";
  return advanceOperation(operation.id, phase, message);
}
