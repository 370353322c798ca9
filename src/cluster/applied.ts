/** The result of applying a command: accepted with its events, or refused with a code. */
import type { Change, ClusterEvent, Command, Outcome, RefusalCode } from "./command.ts";
import type { EventFields, EventName } from "./history/event-fields.ts";
import type { Member } from "./member.ts";
import type { ClusterState } from "./state.ts";

export interface Applied {
  /** Null only before the first command. */
  readonly state: ClusterState | null;
  readonly outcome: Outcome;
  readonly events: readonly ClusterEvent[];
  /** The exception in the rules, for the member's log. It is not part of the cluster state. Absent: there was none. */
  readonly error?: unknown;
}

export type ChangeOf<Kind extends Change["kind"]> = Extract<Change, { kind: Kind }>;

/** The state with one member replaced by a newer version. */
export function withMember(state: ClusterState, member: Member): ClusterState {
  return { ...state, members: state.members.map((each) => (each.id === member.id ? member : each)) };
}

/** An event that a command causes, with its author. */
export function event<Name extends EventName>(
  command: Command,
  name: Name,
  fields: EventFields[Name],
): ClusterEvent {
  return { name, atMs: command.atMs, fields: { ...fields, by: command.by } };
}

/** The command took effect. */
export function accept(state: ClusterState, ...events: readonly ClusterEvent[]): Applied {
  return { state, outcome: { ok: true }, events };
}

/** The command changes nothing, and `state` is returned unchanged. A cluster that follows lacks a primary for another reason than a new one. */
export function refuse(state: ClusterState | null, why: RefusalCode): Applied {
  const code = why === "not-initialized" && state?.following != null ? "following" : why;
  return { state, outcome: { ok: false, code }, events: [] };
}
