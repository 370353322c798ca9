/** Finds in the spec's history how an object was declared before its drop, which keeps none of its fields. */
import { isRecord, valueAt } from "../../base/records.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import { specAtGeneration } from "../spec/spec-history.ts";
import type { ClusterState } from "../state.ts";

/** How many repetitions of a drop are searched. Each needs an earlier version of the spec to be rebuilt. */
const REPETITIONS_MAX = 10;

/**
 * Returns the last declaration of an object that is no drop. Returns null if the object was not managed before its
 * drop, or if the history does not reach that far.
 * @param path the object's place in the section `declared`, such as `["databases", "shop", "schemas", "sales"]`.
 */
export function declarationBeforeDrop(
  state: ClusterState,
  path: readonly string[],
): Readonly<Record<string, unknown>> | null {
  let spec: ClusterSpec = state.spec;
  for (let count = 0; count <= REPETITIONS_MAX; count += 1) {
    const found = valueAt(spec.declared, path);
    if (found === undefined) return null;
    if (isRecord(found) && found["isAbsent"] !== true) return found;
    const earlier = specAtGeneration(
      state,
      Number(valueAt(spec.declared, [...path.slice(0, 2), "since"])) - 1,
    );
    if (!earlier.ok) return null;
    spec = earlier.value;
  }
  return null;
}
