/** Reports of members about their hosts, for the history: an event each, and nothing else. */
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { type ClusterState, memberById } from "../state.ts";

/** The result of a hook. */
export function noteHook(state: ClusterState, command: Command, change: ChangeOf<"note-hook">): Applied {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { hook, isOk, attempts, detail } = change;
  return accept(
    state,
    event(command, isOk ? "hook.ran" : "hook.failed", { member: member.name, hook, attempts, detail }),
  );
}

/** A manual change of PostgreSQL's configuration, and whether it was undone. */
export function noteDrift(state: ClusterState, command: Command, change: ChangeOf<"note-drift">): Applied {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { place, isLeft } = change;
  const fields = { member: member.name, place, names: change.names.join(", ") };
  return accept(state, event(command, isLeft ? "config.drift" : "config.drift-undone", fields));
}

const SESSIONS_NAMED = 5;

/** The sessions that a standby has ended, because commits waited for its replay. */
export function noteReplayFreed(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-replay-freed">,
): Applied {
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { how, sessions } = change;
  const named = { sessions: sessions.slice(0, SESSIONS_NAMED).join(", "), count: sessions.length };
  return accept(state, event(command, "replay.freed", { member: member.name, how, ...named }));
}

/** Privileged roles that a break-glass superuser has left behind. */
export function notePowerfulRoles(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-powerful-roles">,
): Applied {
  const { role } = change;
  const names = change.names.join(", ");
  return accept(state, event(command, "break-glass.left-behind", { role, names }));
}

/** Privileged roles. They need a password under rules that no admin set. */
export function recordPowerfulRoles(
  state: ClusterState,
  _command: Command,
  { roles }: ChangeOf<"record-powerful-roles">,
): Applied {
  return accept({ ...state, powerfulRoles: roles });
}
