/**
 * Applies the commands of a CA rotation, which replaces the cluster's CA step by step. Operators can hold,
 * resume and cancel the rotation.
 */

import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { admit } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { closeOperation, isRunning, logOperation } from "../history/operations.ts";
import { isPasswordFrozen } from "../site/member-login.ts";
import type { ClusterState } from "../state.ts";
import { type AuthorityChange, authorityPhase, nextAuthorityStep } from "./authority-change.ts";
import { withoutOther } from "./trusted-authorities.ts";

/**
 * Starts a CA rotation. The members begin to trust both CAs, but the new CA does not sign their certificates
 * yet.
 */
export function replaceAuthority(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"replace-authority">,
): Applied {
  const { operationId, memberId, authority: other, isHeld, fingerprint } = change;
  const begun = admit(state, command, {
    id: operationId,
    kind: "authority-change",
    memberId,
    phase: "trusting",
    line: line("authority.replacing", { fingerprint, isHeld }),
  });
  if (!begun.ok) return begun.error;
  if (isPasswordFrozen(state)) return refuse(state, "password-unshared");
  // The new CA was created as the successor of a CA that is not the present one.
  if (state.authority.certificatePem !== change.presentPem) return refuse(state, "stale-generation");
  const authorityChange: AuthorityChange = {
    operationId,
    step: "trust",
    other,
    fingerprint: change.presentFingerprint,
    otherFingerprint: fingerprint,
    ...(isHeld ? { isHeld } : {}),
  };
  return accept(
    { ...begun.value, authorityChange },
    event(command, "authority.replacing", { fingerprint, operation: operationId }),
  );
}

/** Moves the rotation to its next step, after the leader has seen that every member is ready for it. */
export function advanceAuthority(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"advance-authority">,
): Applied {
  const { authorityChange } = state;
  if (authorityChange?.operationId !== change.operationId) return refuse(state, "stale-operation");
  if (authorityChange.isHeld === true) return refuse(state, "operation-running");
  if (change.step !== nextAuthorityStep(authorityChange)) return refuse(state, "stale-operation");
  return change.step === "sign"
    ? sign(state, command, authorityChange)
    : forget(state, command, authorityChange);
}

function sign(state: ClusterState, command: Command, change: AuthorityChange): Applied {
  const { operationId } = change;
  const { swapped, ended } = swap(state, { ...change, step: "sign" });
  const fields = { fingerprint: change.otherFingerprint, endedJoinTokens: ended };
  const told = logOperation(swapped, command, operationId, "signing", line("authority.signing", fields));
  return accept(told, event(command, "authority.signing", { operation: operationId, ...fields }));
}

function forget(state: ClusterState, command: Command, change: AuthorityChange): Applied {
  const { operationId, otherFingerprint: fingerprint, cancelledBy = null } = change;
  const fields = { fingerprint, cancelledBy };
  const status = cancelledBy === null ? "succeeded" : "failed";
  const last = line("authority.replaced", fields);
  const closed = closeOperation(withoutOther(state), command, operationId, status, last);
  return accept(closed, event(command, "authority.replaced", { operation: operationId, ...fields }));
}

/**
 * Swaps the two CAs, so that the other CA signs from now on. Unused join tokens name the CA that signed
 * before, so they are removed, and `ended` counts them.
 */
function swap(
  state: ClusterState,
  change: AuthorityChange,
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
export function steerAuthority(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"steer-authority">,
): Applied {
  const { authorityChange } = state;
  const { operationId } = change;
  if (authorityChange?.operationId !== operationId)
    return refuse(state, isRunning(state, operationId) ? "not-steerable" : "stale-operation");
  const { isHeld: _isHeld, ...going } = authorityChange;
  const { by } = command;
  const tell = (so: ClusterState, name: "authority.held" | "authority.resumed", phase: string): Applied =>
    accept(
      logOperation(so, command, operationId, phase, line(name, { by })),
      event(command, name, { operation: operationId }),
    );
  switch (change.wish) {
    case "hold": {
      const held = { ...state, authorityChange: { ...going, isHeld: true as const } };
      return tell(held, "authority.held", "held");
    }
    case "resume": {
      const resumed = { ...state, authorityChange: going };
      return tell(resumed, "authority.resumed", authorityPhase(going));
    }
    default:
      return going.cancelledBy === undefined ? cancel(state, command, going) : refuse(state, "not-steerable");
  }
}

function cancel(state: ClusterState, command: Command, going: AuthorityChange): Applied {
  const { operationId } = going;
  const { by } = command;
  if (going.step === "trust") {
    const fields = { wasSigning: false, endedJoinTokens: 0 };
    const last = line("authority.cancelled", { by, ...fields });
    const closed = closeOperation(withoutOther(state), command, operationId, "failed", last);
    return accept(closed, event(command, "authority.cancelled", { operation: operationId, ...fields }));
  }
  const { swapped, ended } = swap(state, { ...going, cancelledBy: by });
  const fields = { wasSigning: true, endedJoinTokens: ended };
  const said = line("authority.cancelled", { by, ...fields });
  const told = logOperation(swapped, command, operationId, "going-back", said);
  return accept(told, event(command, "authority.cancelled", { operation: operationId, ...fields }));
}
