import type { MemberId } from "../../base/ids.ts";
import { hasRespondedRecently } from "./followers.ts";
import { isJoint, votersOf } from "./quorum.ts";
import { becomeFollower } from "./roles.ts";
import type { EngineState, LeaderRole } from "./state.ts";

/**
 * Leadership transfer (thesis §3.10). The leader stops accepting proposals, lets the target catch up, and
 * then sends it `timeout-now`, which makes the target campaign at once. If the leader accepted new proposals,
 * the target might never catch up (hashicorp/raft #581).
 */

export type TransferAnswer =
  | { readonly ok: true; readonly to: MemberId }
  | {
      readonly ok: false;
      /** `no-target` means that no other voter has responded recently. */
      readonly reason: "not-leader" | "not-a-voter" | "already-leader" | "no-target";
      readonly leaderId: MemberId | null;
    };

/**
 * Starts to transfer the leadership to another voter (thesis §3.10).
 *
 * @param to the target. If null, a transfer in progress continues, or else the responsive voter with the most
 * complete log is chosen.
 * @returns whether the transfer has started. The transfer is complete once this member learns of another
 * leader.
 */
export function startTransfer(state: EngineState, to: MemberId | null): TransferAnswer {
  const { role, leaderId } = state;
  if (role.kind !== "leader") return { ok: false, reason: "not-leader", leaderId };
  if (to === state.id) return { ok: false, reason: "already-leader", leaderId };
  const target = to ?? role.transfer?.to ?? mostAdvancedVoter(state, role);
  if (target === null) return { ok: false, reason: "no-target", leaderId };
  if (!votersOf(state.membership.latest.config).includes(target)) {
    return { ok: false, reason: "not-a-voter", leaderId };
  }
  // A repeated request for the same target does not extend the transfer's timeout.
  if (role.transfer?.to === target) return { ok: true, to: target };
  role.transfer = { to: target, elapsedTicks: 0, isAsked: false };
  continueTransfer(state, role, target);
  return { ok: true, to: target };
}

/**
 * Sends `timeout-now` to the follower `from` if it is the target of the transfer and has caught up with the
 * leader's log.
 */
export function continueTransfer(state: EngineState, leader: LeaderRole, from: MemberId): void {
  const { transfer } = leader;
  if (transfer === null || transfer.to !== from || transfer.isAsked) return;
  if (leader.progress.get(from)?.matchIndex !== state.log.last.index) return;
  transfer.isAsked = true;
  state.send(from, { type: "timeout-now" });
}

/**
 * Advances the timer of a leadership transfer. After the minimum election timeout the transfer has failed,
 * and this leader continues to lead.
 */
export function tickTransfer(state: EngineState, leader: LeaderRole, trueTicks: number): void {
  if (leader.transfer === null) return;
  leader.transfer.elapsedTicks += trueTicks;
  if (leader.transfer.elapsedTicks >= state.timing.electionTicksMin) leader.transfer = null;
}

/**
 * Makes a leader step down after it was removed from the voters. The leader continues until its removal is
 * committed, without counting itself in quorums (thesis §4.2.2). Then it tries to transfer the leadership,
 * and steps down even if the transfer fails.
 */
export function stepDownIfRemoved(state: EngineState, leader: LeaderRole): void {
  const { config } = state.membership.latest;
  if (config.voters.includes(state.id) || isJoint(config) || state.isConfigPending) return;
  if (leader.transfer !== null) return;
  if (!leader.isRetiring && startTransfer(state, null).ok) leader.isRetiring = true;
  else becomeFollower(state, state.term, null);
}

function mostAdvancedVoter(state: EngineState, leader: LeaderRole): MemberId | null {
  let best: MemberId | null = null;
  for (const id of state.membership.latest.config.voters) {
    if (id === state.id || !hasRespondedRecently(state, leader, id)) continue;
    const match = leader.progress.get(id)?.matchIndex ?? 0;
    if (best === null || match > (leader.progress.get(best)?.matchIndex ?? 0)) best = id;
  }
  return best;
}
