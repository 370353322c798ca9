/** Replication slots that were declared once: remembered from then on, and forgotten when they are gone everywhere. */
import type { Generation } from "../../base/ids.ts";
import { type Applied, accept, type ChangeOf, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import { declaredSlots, type FormerSlot } from "./replication-slots.ts";

/** The slots to drop after a change of the settings. Nothing, if there were and are none. */
export function droppedSlotsAfter(
  state: ClusterState,
  spec: ClusterSpec,
  generation: Generation,
): Pick<ClusterState, "droppedSlots"> {
  const declared = declaredSlots(spec);
  const isGone = (name: string) => !declared.includes(name);
  const before = (state.droppedSlots ?? []).filter(({ name }) => isGone(name));
  const removed = declaredSlots(state.spec)
    .filter(isGone)
    .map((name) => ({ name, generation }));
  const droppedSlots = [...before, ...removed];
  return droppedSlots.length === 0 && state.droppedSlots === undefined ? {} : { droppedSlots };
}

/** The slots to drop once an initialization has begun. Those of an earlier one, which was undone, do not count. */
export function droppedSlotsWith(
  { droppedSlots: before, generation, spec }: ClusterState,
  formerSlots: readonly FormerSlot[] = [],
): Pick<ClusterState, "droppedSlots"> {
  const added = formerSlots
    .filter(({ name, isCopy }) => isCopy !== true && !declaredSlots(spec).includes(name))
    .map(({ name, memberIds }) => ({ name, generation, after: memberIds }));
  if (before === undefined && added.length === 0) return {};
  const kept = (before ?? []).filter(
    ({ name, after }) => after === undefined && !added.some((slot) => slot.name === name),
  );
  return { droppedSlots: [...kept, ...added] };
}

/** Every member has dropped these slots. One that was declared again meanwhile stays. */
export function forgetSlots(
  state: ClusterState,
  _command: Command,
  { slots }: ChangeOf<"forget-slots">,
): Applied {
  const dropped = state.droppedSlots ?? [];
  const left = dropped.filter(
    ({ name, generation }) => !slots.some((slot) => slot.name === name && slot.generation === generation),
  );
  return left.length === dropped.length
    ? refuse(state, "stale-generation")
    : accept({ ...state, droppedSlots: left });
}
