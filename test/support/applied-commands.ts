/** What the state machine makes of a command, for tests that expect one of the two outcomes. */
import { expect } from "bun:test";
import { apply } from "../../src/cluster/apply.ts";
import type { Change, Command } from "../../src/cluster/command.ts";
import type { ClusterState } from "../../src/cluster/state.ts";

let commands = 0;

/** Each has an id of its own. */
export function commandOf(change: Change, by = "ann", atMs = 1_000): Command {
  commands += 1;
  return { id: `c${commands}`, atMs, by, change };
}

/** The state after a command that must be accepted. */
export function stateAfter(state: ClusterState | null, command: Command): ClusterState {
  const { outcome, state: after } = apply(state, command);
  if (!outcome.ok) throw new Error(`${command.change.kind} was refused: ${outcome.code}`);
  if (after === null) throw new Error("an accepted command leaves a state");
  return after;
}

/** The code of a refusal, which must have changed nothing; or `accepted`. */
export function refusalOf(state: ClusterState | null, command: Command): string {
  const applied = apply(state, command);
  expect(applied.state).toBe(state);
  expect(applied.events).toEqual([]);
  return applied.outcome.ok ? "accepted" : applied.outcome.code;
}

/** The state after ann's changes, one after the other. */
export function accepted(state: ClusterState, ...changes: readonly Change[]): ClusterState {
  return changes.reduce((before, change) => stateAfter(before, commandOf(change)), state);
}

export function refusal(state: ClusterState, change: Change): string {
  return refusalOf(state, commandOf(change));
}
