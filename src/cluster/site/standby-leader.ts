import type { MemberId } from "../../base/ids.ts";
import { shouldRun } from "../member.ts";
import { delayOf } from "../replication/delays.ts";
import type { ClusterState } from "../state.ts";

/** Checks whether this is a standby cluster in which no member but `id` could be the standby leader. */
export function isOnlyPossibleStandbyLeader(
  { following, members, spec }: ClusterState,
  id: MemberId,
): boolean {
  if (following == null) return false;
  const candidates = members.filter(
    (each) => each.kind === "data" && shouldRun(each) && delayOf(spec, each.name) === null,
  );
  return candidates.length === 1 && candidates[0]?.id === id;
}
