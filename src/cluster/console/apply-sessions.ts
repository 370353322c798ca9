/**
 * Applies the Raft commands that end console sessions. Signing in changes no cluster state, so that it works
 * without a majority.
 */
import { type ApplyResult, accept, type ChangeOf, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { withSignedOut } from "./signed-out.ts";

/** Records a session as signed out, so that its tickets are refused from now on. */
export function signOut(state: ClusterState, command: Command, change: ChangeOf<"sign-out">): ApplyResult {
  const session = { id: change.sessionId, by: command.by, endsAtMs: change.endsAtMs };
  const signedOut = withSignedOut(state.signedOut ?? [], session, command.atMs);
  return signedOut === null ? refuse(state, "too-many-sign-outs") : accept({ ...state, signedOut });
}

/**
 * Ends all sessions and sign-in links by increasing `signOutAllCount`. Each of them carries the count from
 * its creation, so no clock is needed to decide which are older.
 */
export function signOutAll(state: ClusterState): ApplyResult {
  return accept({ ...state, signedOut: [], signOutAllCount: (state.signOutAllCount ?? 0) + 1 });
}
