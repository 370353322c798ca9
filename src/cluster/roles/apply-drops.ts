/** Keeps the targets of declared drops in the cluster state. */
import { type Applied, accept, type ChangeOf } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { type DeclaredDrop, DROP_TARGETS_LEVEL, declaredDrops, holdsData } from "./drop-targets.ts";

/** The first note of a drop's target stands. */
export function noteDrops(state: ClusterState, _command: Command, change: ChangeOf<"note-drops">): Applied {
  const targets = { ...change.targets, ...state.dropTargets };
  return accept(withTargets(state, ({ key }) => targets[key]));
}

/** After any command: forgets the targets of drops that are no longer declared, and ends the drops that meant other data. */
export function withDropsFollowed(before: ClusterState | null, applied: Applied): Applied {
  const after = applied.state;
  if (before === null || after === null || after.featureLevel < DROP_TARGETS_LEVEL) return applied;
  const { restorePause: pause } = after;
  const isRestored =
    pause !== undefined && pause.reason !== "major-upgrade" && pause.epoch !== before.restorePause?.epoch;
  // Another site or an older release has carried out the drops so far, and has noted nothing here.
  const isUnnoted =
    before.featureLevel < DROP_TARGETS_LEVEL || (before.following != null && after.following == null);
  if (!isRestored && !isUnnoted && before.spec.declared === after.spec.declared) return applied;
  const targetOf = (drop: DeclaredDrop) =>
    isRestored || (isUnnoted && holdsData(drop)) ? null : after.dropTargets?.[drop.key];
  return { ...applied, state: withTargets(after, targetOf) };
}

function withTargets(
  state: ClusterState,
  targetOf: (drop: DeclaredDrop) => number | null | undefined,
): ClusterState {
  const entries = declaredDrops(state.spec.declared).flatMap((drop) => {
    const target = targetOf(drop);
    return target === undefined ? [] : [[drop.key, target] as const];
  });
  const { dropTargets, ...rest } = state;
  if (entries.length > 0) return { ...rest, dropTargets: Object.fromEntries(entries) };
  return dropTargets === undefined ? state : rest;
}
