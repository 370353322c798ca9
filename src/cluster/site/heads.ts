import type { MemberId } from "../../base/ids.ts";
import { shouldRun } from "../member.ts";
import { delayOf } from "../replication/delays.ts";
import type { ClusterState } from "../state.ts";

/** The cluster follows, and no other member than this one could stream from the source. */
export function isOnlyHead({ following, members, spec }: ClusterState, id: MemberId): boolean {
  if (following == null) return false;
  const able = members.filter(
    (each) => each.kind === "data" && shouldRun(each) && delayOf(spec, each.name) === null,
  );
  return able.length === 1 && able[0]?.id === id;
}
