import { type Epoch, nextEpoch } from "../../base/ids.ts";
import type { ClusterState } from "../state.ts";

/**
 * Returns the epoch that follows `previous`. After a recovery it is at least `epochFloor`, so that it is
 * never one that the lost members can have used.
 */
export function nextUnusedEpoch(state: ClusterState, previous: Epoch): Epoch {
  const next = nextEpoch(previous);
  return state.epochFloor !== undefined && state.epochFloor > next ? state.epochFloor : next;
}
