/**
 * Defines, pair by pair, which operations exclude each other up to feature level 6. Members of releases 0.2.0
 * to 0.4.0 use these rules, and a member whose results differ from the majority's stops. The rules must
 * therefore never change, which `released-logs.test.ts` checks.
 */
import type { MemberId } from "../../base/ids.ts";
import type { OperationKind } from "../history/operation-kind.ts";
import type { ClusterState, Operation } from "../state.ts";

type RequestedOperation = Pick<Operation, "kind" | "memberId"> & { readonly partOf?: string | undefined };

const HOST_JOB_KINDS: readonly OperationKind[] = [
  "backup",
  "restore",
  "restore-adopt",
  "restore-forget",
  "rehearsal",
];

/** Checks whether the requested operation must be refused with `operation-running`. */
export function isExcluded(state: ClusterState, requested: RequestedOperation): boolean {
  const { switchover, restart, upgrade, authorityChange } = state;
  const { kind, partOf = null } = requested;
  switch (kind) {
    case "switchover":
      return switchover !== null || restart?.step != null;
    case "handover":
      return switchover !== null || restart != null;
    case "restart":
      return partOf === null ? restart != null : switchover !== null;
    case "stop":
      return isMemberBusy(state, requested) || restart != null || switchover !== null;
    case "reinitialize":
    case "remove":
      return isMemberBusy(state, requested);
    case "upgrade":
      return isClusterBusy(state, partOf);
    case "rollback":
      return upgrade?.goal === "rollback";
    case "authority-change":
      return authorityChange != null;
    default:
      return false;
  }
}

/** Returns the running operations that fail when the requested operation starts. */
export function endedBy(state: ClusterState, { kind, memberId }: RequestedOperation): readonly Operation[] {
  const memberOperations = operationsRunningOn(state, memberId);
  switch (kind) {
    case "stop":
    case "start":
      return memberOperations
        .filter((each) => each.kind === (kind === "stop" ? "start" : "stop"))
        .slice(0, 1);
    case "remove":
      return state.featureLevel < 5
        ? []
        : memberOperations.filter(
            (each) => each.kind === "reinitialize" || HOST_JOB_KINDS.includes(each.kind),
          );
    case "rollback": {
      const ids = [state.upgrade?.operationId, state.switchover?.operationId, state.restart?.operationId];
      return state.operations.filter(({ id, status }) => status === "running" && ids.includes(id));
    }
    default:
      return [];
  }
}

function operationsRunningOn({ operations }: ClusterState, id: MemberId): readonly Operation[] {
  return operations.filter(({ status, memberId }) => status === "running" && memberId === id);
}

/**
 * Checks whether a running operation occupies the member of the requested operation. A replacement of the CA
 * occupies no member. From feature level 5 on, a rolling restart occupies only the member that is currently
 * restarting.
 */
function isMemberBusy(state: ClusterState, requested: RequestedOperation): boolean {
  const { featureLevel, restart } = state;
  const supersededOperations = endedBy(state, requested);
  const isClusterWide = (kind: OperationKind) =>
    kind === "authority-change" || (kind === "restart" && featureLevel >= 5);
  const hasMemberOperation = operationsRunningOn(state, requested.memberId).some(
    (each) =>
      !supersededOperations.includes(each) &&
      !isClusterWide(each.kind) &&
      !HOST_JOB_KINDS.includes(each.kind),
  );
  return hasMemberOperation || (featureLevel >= 5 && restart?.step?.memberId === requested.memberId);
}

/**
 * Checks whether another operation is running that would break if all servers were stopped for a major
 * upgrade.
 */
function isClusterBusy({ operations, upgrade, switchover }: ClusterState, ownId: string | null): boolean {
  const isOther = ({ id, kind, status }: Operation) =>
    status === "running" && id !== ownId && kind !== "backup" && kind !== "rehearsal";
  return (upgrade?.operationId ?? ownId) !== ownId || switchover !== null || operations.some(isOther);
}
