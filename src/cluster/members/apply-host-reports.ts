/**
 * Applies the reports that members make about their hosts. Except for the list of privileged roles, each only
 * adds an event to the history.
 */
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { type ClusterState, memberById } from "../state.ts";

/** Records the result of a hook. */
export function recordHookResult(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-hook">,
): ApplyResult {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { hook, isOk, attempts, detail } = change;
  return accept(
    state,
    event(command, isOk ? "hook.ran" : "hook.failed", { member: member.name, hook, attempts, detail }),
  );
}

/** Records a manual change of PostgreSQL's configuration, and whether it was undone. */
export function recordConfigDrift(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-drift">,
): ApplyResult {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { place, isLeft } = change;
  const fields = { member: member.name, place, names: change.names.join(", ") };
  return accept(state, event(command, isLeft ? "config.drift" : "config.drift-undone", fields));
}

const SESSIONS_LISTED_MAX = 5;

/**
 * Records what a member did to unblock its standby's replay while commits were waiting for it, and which
 * sessions it terminated.
 */
export function recordReplayUnblocked(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-replay-freed">,
): ApplyResult {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { how, sessions } = change;
  const sessionFields = {
    sessions: sessions.slice(0, SESSIONS_LISTED_MAX).join(", "),
    count: sessions.length,
  };
  return accept(state, event(command, "replay.freed", { member: member.name, how, ...sessionFields }));
}

/** Records the privileged roles that a break-glass superuser has left behind. */
export function recordLeftoverPrivilegedRoles(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-powerful-roles">,
): ApplyResult {
  const { role } = change;
  const names = change.names.join(", ");
  return accept(state, event(command, "break-glass.left-behind", { role, names }));
}

/**
 * Stores the list of privileged roles. They need a password under `pg_hba.conf` rules that no admin has set.
 */
export function recordPrivilegedRoles(
  state: ClusterState,
  _command: Command,
  { roles }: ChangeOf<"record-powerful-roles">,
): ApplyResult {
  return accept({ ...state, powerfulRoles: roles });
}
