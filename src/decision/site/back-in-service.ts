/** Decides when a member of a standby cluster is back in service after a restart or a stop. */
import type { Member } from "../../cluster/member.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import { type ClusterView, responsiveStandbyOf } from "../cluster-view.ts";
import { isStreamingSourceTimeline } from "./decide-standby-cluster.ts";
import { observedSourcePrimary } from "./follow-source.ts";

/**
 * Returns why a member is not back in service, as the end of a sentence. Null if it serves reads, and streams
 * if there is a source to stream from. Its replay may be behind, because no commit waits for it.
 */
export function whyNotBackInStandbyCluster(
  view: ClusterView,
  following: StandbyClusterState,
  member: Member,
): string | null {
  if (responsiveStandbyOf(view, member.id) === null) return "is not running as a standby";
  const mayStream = observedSourcePrimary(view) !== null && delayOf(view.state.spec, member.name) === null;
  return mayStream && !isStreamingSourceTimeline(view, following, member) ? "is not streaming" : null;
}
