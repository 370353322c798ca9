import type { ClusterState } from "../state.ts";
import { isModeChosen, MODE_CHOICE_FEATURE_LEVEL, poolerOf } from "./pooler-spec.ts";

/**
 * Checks whether the cluster has poolers although nobody has chosen their mode. It is false below
 * `MODE_CHOICE_FEATURE_LEVEL`, where a choice of transaction pooling cannot be recorded, and so could not clear
 * the warning.
 */
export function lacksChosenMode({ spec, members, featureLevel }: ClusterState): boolean {
  const hasPoolers = members.some(({ hasPooler }) => hasPooler === true);
  return hasPoolers && featureLevel >= MODE_CHOICE_FEATURE_LEVEL && !isModeChosen(poolerOf(spec));
}
