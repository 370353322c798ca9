/** Lists the finished switchovers and failovers with their results, for the hooks that run after them. */
import type { Epoch } from "../../base/ids.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";
import type { OperationLine } from "../../cluster/history/operation-lines.ts";
import { type ClusterState, type FailoverRecord, memberName, type Operation } from "../../cluster/state.ts";

export interface PrimaryChange {
  /** An id of the change that stays the same for good. */
  readonly key: string;
  readonly hook: "after-switchover" | "after-failover";
  readonly from: string;
  /** The name of the member that a switchover was meant to promote, or that a failover promoted. */
  readonly to: string;
  /** The name of the primary after the change. It equals `from` if the primary did not change. */
  readonly primary: string;
  /** The epoch that followed the change, or that continues if the primary did not change. */
  readonly epoch: Epoch;
  readonly result: "succeeded" | "failed";
  /** The reason for a failover, or the last line in the log of a switchover's operation. */
  readonly detail: string | OperationLine;
  /** When the change finished, by the leader's wall clock. */
  readonly atMs: number;
}

/**
 * Returns all finished changes that the cluster state still has, including failed switchovers. Switchovers
 * come first, and each kind is in chronological order.
 */
export function primaryChanges(state: ClusterState): readonly PrimaryChange[] {
  const switchovers = state.operations.flatMap((operation) => finishedSwitchover(state, operation));
  return [...switchovers, ...(state.failovers ?? []).flatMap(finishedFailover)];
}

function finishedSwitchover(state: ClusterState, operation: Operation): readonly PrimaryChange[] {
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

/**
 * Returns the failover as a list of one change if it is finished, which it is once its new primary accepts
 * writes. If that primary failed before then, another failover follows.
 */
function finishedFailover(record: FailoverRecord): readonly PrimaryChange[] {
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
