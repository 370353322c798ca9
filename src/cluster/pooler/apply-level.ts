/** What the migration of a cluster below feature level 11 does to the spec (`roadmap/0023-pooler.md`). */
import { type ApplyResult, accept } from "../applied.ts";
import type { Command } from "../command.ts";
import { changeSpec } from "../failover/apply-policy.ts";
import type { ClusterState } from "../state.ts";
import { hasPoolers } from "./pooler-access.ts";
import { isModeChosen, poolerOf, withChosenMode } from "./pooler-spec.ts";

/**
 * Stores the pool mode in the spec. Running poolers keep their mode, because they may have more clients than
 * session pooling can serve.
 */
export function storePoolMode(state: ClusterState, command: Command): ApplyResult {
  const present = poolerOf(state.spec);
  const pooler = isModeChosen(present) || hasPoolers(state) ? present : withChosenMode(present, "session");
  if (pooler === state.spec.pooler) return accept(state);
  const spec = { ...state.spec, pooler };
  return changeSpec(state, command, { kind: "change-spec", generation: state.generation, spec });
}
