/**
 * Maintains `droppedSlots` in the cluster state. A replication slot that is removed from the spec stays in
 * that list until every member has dropped it.
 */
import type { Generation } from "../../base/ids.ts";
import { type ApplyResult, accept, type ChangeOf, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import { declaredSlots, type PreAdoptionSlot } from "./replication-slots.ts";

/**
 * Returns `droppedSlots` after a change of the spec. The result has no such field if the state had none and
 * no slot is to be dropped.
 */
export function droppedSlotsAfterSpecChange(
  state: ClusterState,
  spec: ClusterSpec,
  generation: Generation,
): Pick<ClusterState, "droppedSlots"> {
  const declared = declaredSlots(spec);
  const isUndeclared = (name: string) => !declared.includes(name);
  const earlierEntries = (state.droppedSlots ?? []).filter(({ name }) => isUndeclared(name));
  const removed = declaredSlots(state.spec)
    .filter(isUndeclared)
    .map((name) => ({ name, generation }));
  const droppedSlots = [...earlierEntries, ...removed];
  return droppedSlots.length === 0 && state.droppedSlots === undefined ? {} : { droppedSlots };
}

/**
 * Returns `droppedSlots` at the start of an initialization, with the physical slots that the adopted servers
 * no longer need. The entries of an earlier initialization that was undone are discarded.
 */
export function droppedSlotsAtInitialization(
  { droppedSlots: earlierEntries, generation, spec }: ClusterState,
  formerSlots: readonly PreAdoptionSlot[] = [],
): Pick<ClusterState, "droppedSlots"> {
  const added = formerSlots
    .filter(({ name, isCopy }) => isCopy !== true && !declaredSlots(spec).includes(name))
    .map(({ name, memberIds }) => ({ name, generation, after: memberIds }));
  if (earlierEntries === undefined && added.length === 0) return {};
  const retainedEntries = (earlierEntries ?? []).filter(
    ({ name, after }) => after === undefined && !added.some((slot) => slot.name === name),
  );
  return { droppedSlots: [...retainedEntries, ...added] };
}

/**
 * Removes slots that every member has dropped from `droppedSlots`. An entry with another generation stays,
 * because that slot was declared and removed again in the meantime.
 */
export function forgetSlots(
  state: ClusterState,
  _command: Command,
  { slots }: ChangeOf<"forget-slots">,
): ApplyResult {
  const dropped = state.droppedSlots ?? [];
  const remainingEntries = dropped.filter(
    ({ name, generation }) => !slots.some((slot) => slot.name === name && slot.generation === generation),
  );
  return remainingEntries.length === dropped.length
    ? refuse(state, "stale-generation")
    : accept({ ...state, droppedSlots: remainingEntries });
}
