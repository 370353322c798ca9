/**
 * Repairs orphaned operations. Up to feature level 6, newer operations could push a running operation off the
 * list of operations, while other fields of the state still referred to it.
 */

import type { MemberId } from "../base/ids.ts";
import type { Command } from "../cluster/command.ts";
import type { OperationKind } from "../cluster/history/operation-kind.ts";
import { line } from "../cluster/history/operation-lines.ts";
import type { OperationPhase } from "../cluster/history/operation-phase.ts";
import { beginOperation, isRunning } from "../cluster/history/operations.ts";
import { caRotationPhaseOf } from "../cluster/identity/authority-change.ts";
import type { ClusterState } from "../cluster/state.ts";

/**
 * Drops an orphaned rolling restart. An orphaned upgrade, switchover or CA replacement cannot be dropped
 * halfway, so it is added to the list again, where it excludes conflicting operations.
 */
export function withoutOrphans(state: ClusterState, command: Command): ClusterState {
  const { restart, upgrade, switchover, authorityChange, members } = state;
  let repaired =
    restart == null || isRunning(state, restart.operationId) ? state : { ...state, restart: null };
  const listAgain = (id: string, kind: OperationKind, memberId: MemberId, phase: OperationPhase) => {
    if (repaired.operations.some((each) => each.id === id)) return;
    repaired = beginOperation(repaired, command, {
      id,
      kind,
      memberId,
      phase,
      line: line("operation.listed-again", {}),
    });
  };
  if (upgrade != null)
    listAgain(
      upgrade.operationId,
      upgrade.goal === "rollback" ? "rollback" : "upgrade",
      upgrade.primaryId,
      upgrade.phase,
    );
  if (switchover !== null)
    listAgain(
      switchover.operationId,
      switchover.toSite ? "handover" : "switchover",
      switchover.targetId,
      "stopping",
    );
  if (authorityChange != null && members[0] !== undefined)
    listAgain(
      authorityChange.operationId,
      "authority-change",
      members[0].id,
      caRotationPhaseOf(authorityChange),
    );
  return repaired;
}
