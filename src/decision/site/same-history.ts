/**
 * Guards against an external source (one that is not a linked site) whose history has changed unnoticed:
 * 1. The stream breaks, and the source is restored from a snapshot or an older copy.
 * 2. The source writes different WAL on the same timeline, past the position that this site has received.
 * 3. The standby leader reconnects, and would append that WAL to its own.
 *
 * So after a break in the stream, the standby leader resumes only once the last bytes of its WAL have been
 * compared with the source's.
 */
import type { Position } from "../../base/lsn.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { sourceEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { isSameHistory, type WalComparison } from "../../cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { relateToHistory } from "../safety/lineage.ts";

/**
 * How long a server tries to start without an upstream if it is not known whether it has the WAL that it
 * needs to start.
 */
const START_WITHOUT_UPSTREAM_MS_MAX = 3_000;

type LocalStatus = Pick<MemberStatus, "postgres" | "promises">;

/** Checks whether this member is the standby leader of a cluster whose source is not a linked site. */
export function isStandbyLeaderOfExternalSource({
  state: { following },
  selfId,
}: Pick<MemberView, "state" | "selfId">): boolean {
  return following?.headId === selfId && following.source !== null;
}

/**
 * Returns the position up to which the source should have the same WAL as this member. Null if there is no
 * such position, if it is not known yet, or if a running stream already shows that the WAL matches.
 */
export function positionToCompare(state: ClusterState, { postgres, promises }: LocalStatus): Position | null {
  const { following } = state;
  if (following == null || postgres.kind !== "standby" || postgres.isReplayingOwnWal === true) return null;
  const { timeline, receivedLsn: lsn } = postgres;
  const relation = relateToHistory(
    { timeline, replayedLsn: lsn, promises },
    sourceEpochStateOf(state, following),
  );
  // The member may have left an earlier timeline sooner than the source did. Its present timeline then has
  // nothing to compare.
  if (relation.kind === "forked")
    return relation.timeline === timeline ? { timeline, lsn: relation.atLsn } : null;
  return relation.kind === "behind" && !isConnectedToSource(state, { postgres, promises })
    ? { timeline, lsn }
    : null;
}

function isConnectedToSource({ following }: ClusterState, { postgres }: LocalStatus): boolean {
  const upstream = postgres.kind === "standby" ? postgres.walReceiver?.upstream : undefined;
  const withoutBrackets = (address: string | null | undefined) => address?.replace(/[[\]]/g, "");
  return upstream !== undefined && withoutBrackets(upstream) === withoutBrackets(following?.address);
}

/**
 * Returns the comparison that the member's last probe made for the present end of its WAL. Null if there is
 * none.
 */
export function currentWalComparisonOf(view: MemberView): WalComparison | null {
  const { following } = view.state;
  const probe = view.observations.get(view.selfId)?.status.source;
  const position = positionToCompare(view.state, view);
  if (following == null || position === null || probe?.epoch !== following.epoch) return null;
  const { primary, compared } = probe;
  if (primary?.address !== following.address || !isSameHistory(primary, following.history)) return null;
  return compared?.timeline === position.timeline && compared.lsn === position.lsn ? compared : null;
}

/**
 * Checks whether this member must neither stream from the source nor be rewound to it yet. If nothing can be
 * compared, it may do both.
 */
export function awaitsWalComparison(view: MemberView): boolean {
  if (!isStandbyLeaderOfExternalSource(view)) return false;
  const { postgres } = view;
  if (postgres.kind !== "standby") return !needsWalToStart(view);
  if (postgres.isReplayingOwnWal === true) return !isConnectedToSource(view.state, view);
  if (positionToCompare(view.state, view) === null) return false;
  const likeness = currentWalComparisonOf(view)?.likeness;
  return likeness !== "same" && likeness !== "unknown";
}

/**
 * Checks whether the server needs WAL from the source to become consistent, as after a rewind. Such a server
 * cannot be compared first, because it reports the end of its WAL only once it runs.
 */
function needsWalToStart({ postgres, reach, startingMs }: MemberView): boolean {
  if (postgres.kind !== "starting" || postgres.recovery === undefined) return false;
  const { lsn } = postgres.recovery.consistentAt;
  if (reach !== undefined && reach.lsn < lsn) return true;
  return (reach?.wholeLsn ?? 0) < lsn && (startingMs ?? 0) >= START_WITHOUT_UPSTREAM_MS_MAX;
}
