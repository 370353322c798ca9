/**
 * Applies the commands of a CA rotation, which replaces the cluster's CA step by step. Operators can hold,
 * resume and cancel the rotation.
 */

import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { admitOperation } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import type { OperationPhase } from "../history/operation-phase.ts";
import { closeOperation, isRunning, logOperation } from "../history/operations.ts";
import { isPasswordFrozen } from "../site/member-login.ts";
import type { ClusterState } from "../state.ts";
import { type CaRotation, caRotationPhaseOf, nextCaRotationTransition } from "./authority-change.ts";
import { withoutNonSigningAuthority } from "./trusted-authorities.ts";

/**
 * Starts a CA rotation. The members begin to trust both CAs, but the new CA does not sign their certificates
 * yet.
 */
export function startCaRotation(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"replace-authority">,
): ApplyResult {
  const { operationId, memberId, authority: other, isHeld, fingerprint } = change;
  const admitted = admitOperation(state, command, {
    id: operationId,
    kind: "authority-change",
    memberId,
    phase: "trusting",
    line: line("authority.replacing", { fingerprint, isHeld }),
  });
  if (!admitted.ok) return admitted.error;
  if (isPasswordFrozen(state)) return refuse(state, "password-unshared");
  // The new CA was created as the successor of a CA that is not the present one.
  if (state.authority.certificatePem !== change.presentPem) return refuse(state, "stale-generation");
  const authorityChange: CaRotation = {
    operationId,
    step: "trust",
    other,
    fingerprint: change.presentFingerprint,
    otherFingerprint: fingerprint,
    ...(isHeld ? { isHeld } : {}),
  };
  return accept(
    { ...admitted.value, authorityChange },
    event(command, "authority.replacing", { fingerprint, operation: operationId }),
  );
}

/** Moves the rotation to its next step, after the leader has seen that every member is ready for it. */
export function advanceCaRotation(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"advance-authority">,
): ApplyResult {
  const { authorityChange } = state;
  if (authorityChange?.operationId !== change.operationId) return refuse(state, "stale-operation");
  if (authorityChange.isHeld === true) return refuse(state, "operation-running");
  if (change.step !== nextCaRotationTransition(authorityChange)) return refuse(state, "stale-operation");
  return change.step === "sign"
    ? startSigning(state, command, authorityChange)
    : dropNonSigningCa(state, command, authorityChange);
}

function startSigning(state: ClusterState, command: Command, change: CaRotation): ApplyResult {
  const { operationId } = change;
  const { swapped, ended } = swapAuthorities(state, { ...change, step: "sign" });
  const fields = { fingerprint: change.otherFingerprint, endedJoinTokens: ended };
  const logged = logOperation(swapped, command, operationId, "signing", line("authority.signing", fields));
  return accept(logged, event(command, "authority.signing", { operation: operationId, ...fields }));
}

function dropNonSigningCa(state: ClusterState, command: Command, change: CaRotation): ApplyResult {
  const { operationId, otherFingerprint: fingerprint, cancelledBy = null } = change;
  const fields = { fingerprint, cancelledBy };
  const status = cancelledBy === null ? "succeeded" : "failed";
  const lastLine = line("authority.replaced", fields);
  const closed = closeOperation(withoutNonSigningAuthority(state), command, operationId, status, lastLine);
  return accept(closed, event(command, "authority.replaced", { operation: operationId, ...fields }));
}

/**
 * Swaps the signing CA and the other trusted CA of a rotation. Unused join tokens name the CA that signed
 * before, so they are removed. `ended` is the number of removed tokens.
 */
function swapAuthorities(
  state: ClusterState,
  change: CaRotation,
): { readonly swapped: ClusterState; readonly ended: number } {
  const { fingerprint, otherFingerprint, other } = change;
  const joinTokens = state.joinTokens.filter(({ usedBy }) => usedBy !== null);
  const swapped: ClusterState = {
    ...state,
    authority: other,
    authorityChange: {
      ...change,
      other: state.authority,
      fingerprint: otherFingerprint,
      otherFingerprint: fingerprint,
    },
    joinTokens,
  };
  return { swapped, ended: state.joinTokens.length - joinTokens.length };
}

/**
 * Holds, resumes or cancels the rotation for an operator. Once the new CA has begun to sign, a cancellation
 * swaps the CAs back and goes through the same steps.
 */
export function controlCaRotation(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"steer-authority">,
): ApplyResult {
  const { authorityChange } = state;
  const { operationId } = change;
  if (authorityChange?.operationId !== operationId)
    return refuse(state, isRunning(state, operationId) ? "not-steerable" : "stale-operation");
  const { isHeld: _isHeld, ...unheldChange } = authorityChange;
  const { by } = command;
  const acceptAndLog = (
    nextState: ClusterState,
    name: "authority.held" | "authority.resumed",
    phase: OperationPhase,
  ): ApplyResult =>
    accept(
      logOperation(nextState, command, operationId, phase, line(name, { by })),
      event(command, name, { operation: operationId }),
    );
  switch (change.wish) {
    case "hold": {
      const held = { ...state, authorityChange: { ...unheldChange, isHeld: true as const } };
      return acceptAndLog(held, "authority.held", "held");
    }
    case "resume": {
      const resumed = { ...state, authorityChange: unheldChange };
      return acceptAndLog(resumed, "authority.resumed", caRotationPhaseOf(unheldChange));
    }
    default:
      return unheldChange.cancelledBy === undefined
        ? cancelCaRotation(state, command, unheldChange)
        : refuse(state, "not-steerable");
  }
}

function cancelCaRotation(state: ClusterState, command: Command, unheldChange: CaRotation): ApplyResult {
  const { operationId } = unheldChange;
  const { by } = command;
  if (unheldChange.step === "trust") {
    const fields = { wasSigning: false, endedJoinTokens: 0 };
    const lastLine = line("authority.cancelled", { by, ...fields });
    const closed = closeOperation(
      withoutNonSigningAuthority(state),
      command,
      operationId,
      "failed",
      lastLine,
    );
    return accept(closed, event(command, "authority.cancelled", { operation: operationId, ...fields }));
  }
  const { swapped, ended } = swapAuthorities(state, { ...unheldChange, cancelledBy: by });
  const fields = { wasSigning: true, endedJoinTokens: ended };
  const cancelledLine = line("authority.cancelled", { by, ...fields });
  const logged = logOperation(swapped, command, operationId, "going-back", cancelledLine);
  return accept(logged, event(command, "authority.cancelled", { operation: operationId, ...fields }));
}
