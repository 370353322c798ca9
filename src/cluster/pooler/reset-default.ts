/**
 * Release 0.4.0 has no reset between transactions, and applications have come to rely on that: they `SET search_path` after they connect, or
 * their driver prepares an unnamed statement in a round trip of its own. So an upgrade does not turn it on.
 */
import type { ClusterState } from "../state.ts";
import { hasPoolers } from "./pooler-access.ts";
import { CHOICE_FEATURE_LEVEL, poolerOf } from "./pooler-spec.ts";

export type PooledCluster = Pick<ClusterState, "spec" | "featureLevel" | "pooledWithoutReset">;

export const RESET_IS_OFF =
  "The reset between transactions is off, so a client's SET, role and temporary tables can reach the next client. If no application relies on a SET that outlasts its transaction, run 'guacamole pooler set --reset yes'.";

/** Where the spec does not say. */
export function resetsByDefault({ featureLevel, pooledWithoutReset }: PooledCluster): boolean {
  return featureLevel >= CHOICE_FEATURE_LEVEL && pooledWithoutReset !== true;
}

/** Whether server connections are reset after each transaction. */
export function resets(state: PooledCluster): boolean {
  return poolerOf(state.spec).reset ?? resetsByDefault(state);
}

/**
 * What the state has to remember when its feature level rises to `level`. The present mode does not count: session pooling may be a step
 * of some hours, which `spec rollback` or an old file undoes.
 */
export function keptReset(state: ClusterState, level: number): Pick<ClusterState, "pooledWithoutReset"> {
  const isCrossed = state.featureLevel < CHOICE_FEATURE_LEVEL && level >= CHOICE_FEATURE_LEVEL;
  return isCrossed && hasPoolers(state) ? { pooledWithoutReset: true } : {};
}
