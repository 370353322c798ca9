/** Describes where the module that holds cancel requests is missing, and what that risks or may have cost. */
import { isFailover } from "../../cluster/failover/failover-history.ts";
import { isHoldPendingRestart, wantsCancelsHeld } from "../../cluster/failover/held-cancels.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterState, FailoverRecord } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { statusIfReachable } from "../members/describe-releases.ts";
import type { Warning } from "../status/warning.ts";
import { CANCEL_HOLD_NAME, CANCEL_RISK, type PendingCancelHold } from "./cancel-hold-texts.ts";

function isServerRunning(status: MemberStatus | null): status is MemberStatus {
  return status?.postgres.kind === "primary" || status?.postgres.kind === "standby";
}

/** Returns what a restart of the member's running server would do with the module, if anything. */
export function pendingCancelHoldOf(
  state: ClusterState,
  status: MemberStatus | null,
): PendingCancelHold | undefined {
  const hold = isServerRunning(status) ? status.cancelHold : undefined;
  if (hold === undefined || !isHoldPendingRestart(state, hold)) return undefined;
  return hold.isLoaded ? "remove" : "load";
}

function namesWithPendingHold(snapshot: ClusterSnapshot): string[] {
  const { state } = snapshot;
  return state.members
    .filter(({ id }) => pendingCancelHoldOf(state, statusIfReachable(snapshot, id)) !== undefined)
    .map(({ name }) => name);
}

/** Warns of running servers that lack the module, unless commits wait for no standby anyway. */
export function describeUnheldCancels(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  if (!wantsCancelsHeld(state) || state.spec.durability.mode === "async") return [];
  const code = "cancels-unheld";
  const textOf = (where: string, why: string) =>
    `PostgreSQL on ${where} runs without ${CANCEL_HOLD_NAME}, ${why}. ${CANCEL_RISK}`;
  const warnings = state.members.flatMap(({ id, name: member }): Warning[] => {
    const status = statusIfReachable(snapshot, id);
    if (!isServerRunning(status)) return [];
    const problem = status.cancelHold?.problem;
    if (problem === undefined) return [];
    const text = textOf(member, `which could not be loaded (${problem})`);
    const hint = `Fix the cause, check it with 'guacamole doctor' on that host, and run 'guacamole member restart ${member}'. 'guacamole topology set --hold-cancels no' accepts the risk on all members.`;
    return [{ code, member, text, hint }];
  });
  const reporters = namesWithPendingHold(snapshot);
  if (reporters.length === 0) return warnings;
  const text = textOf(reporters.join(", "), "which only a restart can load");
  const hint = "'guacamole restart --pending-only' loads it, one member at a time.";
  return [...warnings, { code, reporters, text, hint }];
}

/** Returns the sentences about the setting `holdCancels` for the topology's notice. */
export function cancelHoldNoticesOf(snapshot: ClusterSnapshot): string[] {
  const { spec } = snapshot.state;
  const isOff = spec.replication?.holdCancels === false;
  const names = namesWithPendingHold(snapshot).join(", ");
  return [
    ...(isOff && spec.durability.mode !== "async" ? [`Cancel requests are not held. ${CANCEL_RISK}`] : []),
    ...(names === ""
      ? []
      : [
          `A restart is pending on ${names}, to ${isOff ? "remove" : "load"} ${CANCEL_HOLD_NAME}: 'guacamole restart --pending-only'.`,
        ]),
  ];
}

/**
 * Says that the change may have lost commits whose wait was cancelled. Returns null if it cannot have, or if its
 * `loss` covers all commits anyway.
 */
export function describeCancelledLoss(record: FailoverRecord): string | null {
  const { from, to, loss, guaranteed, hadCancelHold } = record;
  const hasAllWal = to === from || guaranteed?.isOldPrimaryEnd === true;
  if (to === null || hasAllWal || hadCancelHold === true) return null;
  // A planned change has `guaranteed` without the old primary's end only if that primary failed meanwhile.
  if (guaranteed === undefined && (loss !== null || !isFailover(record))) return null;
  return `Commits whose wait for a standby was cancelled may be lost, because ${from} is not known to have held cancel requests. Once it has rejoined, 'guacamole member forks ${from}' lists the commits that only it had.`;
}
