/** Decides when a member of a standby cluster is back in service after a restart or a stop. */
import type { Member } from "../../cluster/member.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { Following } from "../../cluster/site/following.ts";
import { type ClusterView, heardStandby } from "../cluster-view.ts";
import { isFed } from "./decide-following.ts";
import { seenSource } from "./follow-source.ts";

/**
 * Returns why a member is not back in service, as the end of a sentence. Null if it serves reads, and streams
 * if there is a source to stream from. Its replay may be behind, because no commit waits for it.
 */
export function whyNotFollowing(view: ClusterView, following: Following, member: Member): string | null {
  if (heardStandby(view, member.id) === null) return "is not running as a standby";
  const mayStream = seenSource(view) !== null && delayOf(view.state.spec, member.name) === null;
  return mayStream && !isFed(view, following, member) ? "is not streaming" : null;
}
