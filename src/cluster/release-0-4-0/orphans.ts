/**
 * Repairs orphaned operations when the feature level rises above 6. Up to level 6, newer operations can push
 * a running operation off the list of operations, while other fields of the state still refer to it.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Command } from "../command.ts";
import type { OperationKind } from "../history/operation-kind.ts";
import { line } from "../history/operation-lines.ts";
import type { OperationPhase } from "../history/operation-phase.ts";
import { beginOperation, isRunning } from "../history/operations.ts";
import { caRotationPhaseOf } from "../identity/authority-change.ts";
import type { ClusterState } from "../state.ts";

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
