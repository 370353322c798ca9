/**
 * Presents the source of a standby cluster as if it were the primary of an epoch, so that the code for
 * ordinary standbys can be reused.
 */
import type { MemberId } from "../../base/ids.ts";
import type { EpochState } from "../safety/epoch-state.ts";
import { synchronousStandbysOf } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import { LINK_ROLE, type SiteReport } from "./link.ts";
import type { Source, StandbyClusterState } from "./standby-cluster.ts";

/** The member id that represents the source's primary. No real member has this id. */
export const SOURCE_ID = "source" as MemberId;

/**
 * Returns the source's timeline as a `EpochState`, for the code that makes a standby follow a primary. The result
 * is never stored, so all work that needs a primary of this cluster finds `state.reign` null, and stays idle.
 */
export function sourceEpochStateOf(
  { spec }: Pick<ClusterState, "spec">,
  following: StandbyClusterState,
): EpochState {
  const { epoch, sinceMs, address, history, timelines, ending } = following;
  return {
    epoch,
    primaryId: SOURCE_ID,
    appointedAt: null,
    appointedAtWallMs: sinceMs,
    reason: "following",
    // Standbys are configured with the number of synchronous standbys that they would start with as primary.
    cohort: { standbyIds: [], k: synchronousStandbysOf(spec) },
    pendingCohort: null,
    inheritedRules: [],
    timelines,
    lineage: address === null ? null : { timeline: history.timeline, ancestors: history.ancestors },
    fence:
      ending === null ? null : { reason: "site-promoted", preferredId: null, fencedAtWallMs: ending.atMs },
  };
}

/**
 * Returns the epoch whose WAL the standbys receive: the cluster's own, or in a standby cluster the source's.
 */
export function followedEpochStateOf(state: ClusterState): EpochState | null {
  return state.following == null ? state.reign : sourceEpochStateOf(state, state.following);
}

/**
 * Returns the hosts and the login with which members search for the source's primary. Null if this is not a
 * standby cluster.
 */
export function sourceOf({ following, link }: ClusterState): Source | null {
  if (following == null) return null;
  if (following.source !== null || link == null) return following.source;
  return { hosts: link.other?.postgresAddresses ?? [], user: LINK_ROLE, password: link.secret, tls: "bound" };
}

/** Returns the report that this site sends to the linked site. Null if there is no link. */
export function siteReportOf({ link, reign, operations }: ClusterState): SiteReport | null {
  if (link == null) return null;
  const isPromoting = operations.some(({ kind, status }) => kind === "promotion" && status === "running");
  return { ...link.own, servedAt: reign === null || isPromoting ? 0 : link.own.tookAt };
}
