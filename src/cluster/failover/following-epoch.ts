import { type Epoch, nextEpoch } from "../../base/ids.ts";
import type { ClusterState } from "../state.ts";

/** The next epoch: never one that a lost part of the cluster can have used. */
export function followingEpoch(state: ClusterState, previous: Epoch): Epoch {
  const next = nextEpoch(previous);
  return state.epochFloor !== undefined && state.epochFloor > next ? state.epochFloor : next;
}
