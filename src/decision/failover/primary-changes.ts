/** The finished changes of the primary with their results, for hooks. */
import type { Epoch } from "../../base/ids.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";
import type { OperationLine } from "../../cluster/history/operation-lines.ts";
import { type ClusterState, type FailoverRecord, memberName, type Operation } from "../../cluster/state.ts";

export interface PrimaryChange {
  /** Permanent id of the change. */
  readonly key: string;
  readonly hook: "after-switchover" | "after-failover";
  readonly from: string;
  /** The intended new primary, or the real one. */
  readonly to: string;
  /** The primary afterwards. `from` if the change failed. */
  readonly primary: string;
  /** The epoch that followed, or that continues. */
  readonly epoch: Epoch;
  readonly result: "succeeded" | "failed";
  /** A reason, or the last line in the operation's log. */
  readonly detail: string | OperationLine;
  /** The end of the change, by the leader's wall clock. */
  readonly atMs: number;
}

/** All remembered changes, switchovers first, each kind in order. Failed switchovers are included. */
export function primaryChanges(state: ClusterState): readonly PrimaryChange[] {
  const switchovers = state.operations.flatMap((operation) => overSwitchover(state, operation));
  return [...switchovers, ...(state.failovers ?? []).flatMap(overFailover)];
}

function overSwitchover(state: ClusterState, operation: Operation): readonly PrimaryChange[] {
  const { id, status, handsOver, finishedAtMs, memberId, log } = operation;
  if (handsOver === undefined || status === "running" || finishedAtMs === null) return [];
  const record = state.failovers?.find(
    ({ epoch, kind }) => epoch === handsOver.epoch && kind === "switchover",
  );
  const from = memberName(state, handsOver.primaryId);
  return [
    {
      key: `switchover ${id}`,
      hook: "after-switchover",
      from,
      to: memberName(state, memberId),
      primary: record?.to ?? from,
      epoch: record?.nextEpoch ?? handsOver.epoch,
      result: status,
      detail: log.at(-1) ?? "",
      atMs: finishedAtMs,
    },
  ];
}

/** A failover is finished once its primary accepts writes. If that one failed earlier, another failover follows. */
function overFailover(record: FailoverRecord): readonly PrimaryChange[] {
  const { number, kind, from, to, nextEpoch, reason, atMs, phases, loss } = record;
  if (kind === "switchover" || to === null || nextEpoch === null || !hasPhase(record, "writable")) return [];
  const afterMs = phases.find(({ phase }) => phase === "writable")?.afterMs ?? 0;
  return [
    {
      key: `failover ${number}`,
      hook: "after-failover",
      from,
      to,
      primary: to,
      epoch: nextEpoch,
      result: "succeeded",
      detail: loss === null ? reason : `${reason}; ${loss}`,
      atMs: atMs + afterMs,
    },
  ];
}
