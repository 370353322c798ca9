/** A cluster that follows, in the terms of one that has a primary. */
import type { MemberId } from "../../base/ids.ts";
import { synchronousStandbysOf } from "../spec/spec.ts";
import type { ClusterState, Reign } from "../state.ts";
import type { Following, Source } from "./following.ts";
import { LINK_ROLE, type SiteReport } from "./link.ts";

/** Stands for the primary elsewhere. No member has this id. */
export const SOURCE_ID = "source" as MemberId;

/**
 * The source's timeline as a reign, for the code that makes a standby follow one. It is never stored: whatever needs a primary of this
 * cluster finds `state.reign` null, and rests.
 */
export function followedReign({ spec }: Pick<ClusterState, "spec">, following: Following): Reign {
  const { epoch, sinceMs, address, history, timelines, ending } = following;
  return {
    epoch,
    primaryId: SOURCE_ID,
    appointedAt: null,
    appointedAtWallMs: sinceMs,
    reason: "following",
    // Standbys carry the rule with which they would begin to reign.
    cohort: { standbyIds: [], k: synchronousStandbysOf(spec) },
    pendingCohort: null,
    inheritedRules: [],
    timelines,
    lineage: address === null ? null : { timeline: history.timeline, ancestors: history.ancestors },
    fence:
      ending === null ? null : { reason: "site-promoted", preferredId: null, fencedAtWallMs: ending.atMs },
  };
}

/** The reign whose WAL standbys receive: the cluster's own, or the source's. */
export function reignFollowedBy(state: ClusterState): Reign | null {
  return state.following == null ? state.reign : followedReign(state, state.following);
}

/** Where the primary is looked for. Null: the cluster does not follow. */
export function sourceOf({ following, link }: ClusterState): Source | null {
  if (following == null) return null;
  if (following.source !== null || link == null) return following.source;
  return { hosts: link.other?.postgresAddresses ?? [], user: LINK_ROLE, password: link.secret, tls: "bound" };
}

/** What this site tells the other. Null: there is no link. */
export function reportOf({ link, reign, operations }: ClusterState): SiteReport | null {
  if (link == null) return null;
  const isOpening = operations.some(({ kind, status }) => kind === "promotion" && status === "running");
  return { ...link.own, servedAt: reign === null || isOpening ? 0 : link.own.tookAt };
}
