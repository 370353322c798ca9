/**
 * Decides when a CA rotation moves to its next step, which is once every member reports that it has completed
 * the present step. The decision is a pure function of the state and the reports, so a new leader can
 * continue the rotation. The rotation waits for absent members until they are back or removed, because
 * otherwise they could not connect to anybody afterwards.
 */

import { authorityPhase, nextAuthorityStep } from "../../cluster/identity/authority-change.ts";
import { whyAuthorityWaits } from "../../cluster/identity/trusted-authorities.ts";
import type { Member } from "../../cluster/member.ts";
import { type ClusterDecision, progress, propose } from "../cluster-decision.ts";
import { type ClusterView, isHeard } from "../cluster-view.ts";

/**
 * @param otherwise the leader's decision without the rotation.
 * @returns null if no CA rotation is in progress, or nothing is due.
 */
export function decideAuthority(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { authorityChange: change, reign, restart, switchover, members } = view.state;
  // No step starts during a failover, a switchover or a restart, because a member that restarts or is
  // promoted should not need new certificates at the same time.
  const isCalm =
    otherwise.kind === "hold" && reign?.fence == null && switchover === null && restart?.step == null;
  if (change == null || !isCalm) return null;
  const { operationId } = change;
  const waits = members.flatMap((member) => {
    const seen = view.observations.get(member.id)?.status;
    const why = whyAuthorityWaits(change, isHeard(view, member.id) ? seen?.certificates : null);
    return why === null ? [] : [{ member, why }];
  });
  const silent = waits.filter(({ why }) => why === "silent").map(({ member }) => member);
  const news = tellSilent(view, silent);
  if (news !== null || waits.length > 0 || change.isHeld === true) return news;
  const next = nextAuthorityStep(change);
  return propose(
    { kind: "advance-authority", operationId, step: next },
    next === "sign" ? "authority-trusted" : "authority-unused",
  );
}

const WAITING = "waiting for ";

/**
 * Updates the operation's phase when the set of unresponsive members changes, and when all respond again.
 * Returns null if the phase is up to date.
 */
function tellSilent({ state }: ClusterView, silent: readonly Member[]): ClusterDecision | null {
  const change = state.authorityChange;
  const operation = state.operations.find(({ id }) => id === change?.operationId);
  if (change == null || operation === undefined) return null;
  const names = silent.map(({ name }) => name).join(", ");
  const isToldWaiting = operation.phase.startsWith(WAITING);
  const phase = silent.length > 0 ? `${WAITING}${names}` : authorityPhase(change);
  if (operation.phase === phase || (silent.length === 0 && !isToldWaiting)) return null;
  const message =
    silent.length > 0
      ? `waiting for ${names} (not responding). A member that misses the new CA cannot rejoin: start it, or remove it with 'guacamole member remove NAME'`
      : "all members are responding again";
  return progress(operation.id, phase, message);
}
