/**
 * Decides when the replacement of the cluster's CA continues: once every member reports that it has completed the present step. A pure
 * function at each look, so the leader can change. It waits for absent members until they are back or removed: otherwise they could not
 * connect to anybody afterwards.
 */

import { authorityPhase, nextAuthorityStep } from "../../cluster/identity/authority-change.ts";
import { whyAuthorityWaits } from "../../cluster/identity/trusted-authorities.ts";
import type { Member } from "../../cluster/member.ts";
import { type ClusterDecision, progress, propose } from "../cluster-decision.ts";
import { type ClusterView, isHeard } from "../cluster-view.ts";

/** @returns null if no CA is being replaced, or nothing is due. */
export function decideAuthority(view: ClusterView, otherwise: ClusterDecision): ClusterDecision | null {
  const { authorityChange: change, reign, restart, switchover, members } = view.state;
  // Not during a failover, a switchover or a restart: a member that restarts or is promoted should not need new certificates at the
  // same time.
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

/** Reports once which members it waits for, and once when they are heard again. */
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
