/**
 * The result of applying a command, and the functions that build it. A command is either accepted, with its
 * events, or refused with a code.
 */
import type { Change, ClusterEvent, Command, Outcome, RefusalCode } from "./command.ts";
import type { EventFields, EventName } from "./history/event-fields.ts";
import type { Member } from "./member.ts";
import type { ClusterState } from "./state.ts";

export interface ApplyResult {
  /** The cluster state after the command. Null only before the cluster is formed. */
  readonly state: ClusterState | null;
  readonly outcome: Outcome;
  readonly events: readonly ClusterEvent[];
  /**
   * The exception that the command's handler threw, if any. It is meant for the member's log, and is not part
   * of the cluster state.
   */
  readonly error?: unknown;
}

export type ChangeOf<Kind extends Change["kind"]> = Extract<Change, { kind: Kind }>;

/** Returns the state in which `member` replaces the member with the same id. */
export function withMember(state: ClusterState, member: Member): ClusterState {
  return { ...state, members: state.members.map((each) => (each.id === member.id ? member : each)) };
}

/** Creates an event with the command's time and author. */
export function event<Name extends EventName>(
  command: Command,
  name: Name,
  fields: EventFields[Name],
): ClusterEvent {
  return { name, atMs: command.atMs, fields: { ...fields, by: command.by } };
}

/** Returns the result of a command that has taken effect. */
export function accept(state: ClusterState, ...events: readonly ClusterEvent[]): ApplyResult {
  return { state, outcome: { ok: true }, events };
}

/**
 * Returns the result of a refused command, with `state` unchanged. In a standby cluster `not-initialized`
 * becomes `following`, because such a cluster lacks a primary for a different reason than a new cluster does.
 */
export function refuse(state: ClusterState | null, why: RefusalCode): ApplyResult {
  const code = why === "not-initialized" && state?.following != null ? "following" : why;
  return { state, outcome: { ok: false, code }, events: [] };
}
