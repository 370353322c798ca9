/**
 * Sends the cluster state from the Raft worker to the main thread. Only the changed top-level fields are
 * sent, because the state may contain thousands of roles.
 */
import type { ClusterState } from "../cluster/state.ts";

export interface StateDelta {
  readonly changed: Partial<ClusterState>;
  /** The names of the fields that the new state does not have. */
  readonly gone: readonly string[];
}

/**
 * Returns the fields in which `after` differs from `before`. `before` is null if the receiver has no state
 * yet.
 */
export function stateDeltaOf(before: ClusterState | null, after: ClusterState): StateDelta {
  const previousFields = new Map<string, unknown>(Object.entries(before ?? {}));
  const changed = Object.entries(after).filter(
    ([name, value]) => !previousFields.has(name) || previousFields.get(name) !== value,
  );
  const gone = [...previousFields.keys()].filter((name) => !Object.hasOwn(after, name));
  return { changed: Object.fromEntries(changed), gone };
}

/** Applies the received changes to the receiver's copy of the state. */
export function applyStateDelta(before: ClusterState | null, { changed, gone }: StateDelta): ClusterState {
  const retainedFields = Object.entries(before ?? {}).filter(([name]) => !gone.includes(name));
  return { ...Object.fromEntries(retainedFields), ...changed } as ClusterState;
}
