/**
 * A source that is no linked site may be set back while this site does not see it, and write other WAL on the same timeline. So its head goes
 * on after a break of the stream only once the last bytes of its WAL were compared with the source's.
 */
import type { Position } from "../../base/lsn.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { followedReign } from "../../cluster/site/followed-reign.ts";
import { type Comparison, isSameHistory } from "../../cluster/site/following.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { relate } from "../failover/lineage.ts";
import type { MemberView } from "../member-view.ts";

/** A server that may or may not have the WAL for its start is left to try for so long. */
const STARTING_ALONE_MS = 3_000;

type Own = Pick<MemberStatus, "postgres" | "promises">;

/** Its source is no linked site. */
export function isHeadOfStranger({
  state: { following },
  selfId,
}: Pick<MemberView, "state" | "selfId">): boolean {
  return following?.headId === selfId && following.source !== null;
}

/** Up to where the source should have this member's WAL. Null: nowhere, it is not known yet, or a stream shows it. */
export function positionToCompare(state: ClusterState, { postgres, promises }: Own): Position | null {
  const { following } = state;
  if (following == null || postgres.kind !== "standby" || postgres.isReplayingOwnWal === true) return null;
  const { timeline, receivedLsn: lsn } = postgres;
  const relation = relate({ timeline, replayedLsn: lsn, promises }, followedReign(state, following));
  // It may have left an earlier timeline sooner than the source did.
  if (relation.kind === "forked")
    return relation.timeline === timeline ? { timeline, lsn: relation.atLsn } : null;
  return relation.kind === "behind" && !isConnected(state, { postgres, promises }) ? { timeline, lsn } : null;
}

function isConnected({ following }: ClusterState, { postgres }: Own): boolean {
  const upstream = postgres.kind === "standby" ? postgres.walReceiver?.upstream : undefined;
  const plain = (address: string | null | undefined) => address?.replace(/[[\]]/g, "");
  return upstream !== undefined && plain(upstream) === plain(following?.address);
}

/** What the member's last look has found for the present end of its WAL. Null: nothing. */
export function comparisonOf(view: MemberView): Comparison | null {
  const { following } = view.state;
  const look = view.observations.get(view.selfId)?.status.source;
  const wanted = positionToCompare(view.state, view);
  if (following == null || wanted === null || look?.epoch !== following.epoch) return null;
  const { primary, compared } = look;
  if (primary?.address !== following.address || !isSameHistory(primary, following.history)) return null;
  return compared?.timeline === wanted.timeline && compared.lsn === wanted.lsn ? compared : null;
}

/** Whether this member must neither stream from the source nor be rewound to it yet. Where nothing can be compared, it may. */
export function awaitsComparison(view: MemberView): boolean {
  if (!isHeadOfStranger(view)) return false;
  const { postgres } = view;
  if (postgres.kind !== "standby") return !needsWalToStart(view);
  if (postgres.isReplayingOwnWal === true) return !isConnected(view.state, view);
  if (positionToCompare(view.state, view) === null) return false;
  const likeness = comparisonOf(view)?.likeness;
  return likeness !== "same" && likeness !== "unknown";
}

/** As after a rewind. It tells the end of its WAL only once it runs. */
function needsWalToStart({ postgres, reach, startingMs }: MemberView): boolean {
  if (postgres.kind !== "starting" || postgres.recovery === undefined) return false;
  const { lsn } = postgres.recovery.consistentAt;
  if (reach !== undefined && reach.lsn < lsn) return true;
  return (reach?.wholeLsn ?? 0) < lsn && (startingMs ?? 0) >= STARTING_ALONE_MS;
}
