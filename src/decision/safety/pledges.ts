/**
 * Reads from a member's status what it has pledged, and compares the WAL of pledged members. A *pledge* is a
 * member's record on disk that it accepts no more WAL of an epoch.
 */
import type { Brand } from "../../base/brand.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { FencingState, MemberStatus } from "../../cluster/observation.ts";
import type { ObservedCluster } from "../../cluster/safety/data-trust.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import {
  type EpochPosition,
  epochOfTimeline,
  listedEpoch,
  type TimelineEpoch,
  withTimeline,
} from "../../cluster/safety/timelines.ts";
import type { ClusterState } from "../../cluster/state.ts";

/** A member that has pledged, and whose WAL is completely known and cannot grow in that epoch. */
export type Pledge = Brand<PledgedWal, "Pledge">;

interface PledgedWal {
  readonly memberId: MemberId;
  readonly position: EpochPosition;
  /**
   * The position up to which the member has acknowledged WAL, if damage keeps it from replaying that far.
   * Null if `position` covers everything that it has acknowledged.
   */
  readonly confirmed: EpochPosition | null;
  /** Which epochs wrote the timelines up to `position`. */
  readonly timelines: readonly TimelineEpoch[];
  readonly promises: FencingState;
  readonly replayLeftBytes: number;
  /** Whether the member has yet to show that a promotion would reach `position`. */
  readonly isReplayUnproven: boolean;
}

/** Returns the member's pledge for this epoch. Null if it has none, or if the end of its WAL is not known. */
export function pledgeOf(
  { systemIdentifier }: ClusterState,
  { epoch }: EpochState,
  { memberId, postgres, promises }: MemberStatus,
): Pledge | null {
  if (promises.pledgedEpoch < epoch) return null;
  // A position is usable only if it is the end of that server's WAL: the server has replayed all WAL that it
  // had at its start, and its WAL receiver has exited after the pledge.
  if (postgres.kind !== "standby" || postgres.walReceiver !== null || postgres.isReplayingOwnWal) return null;
  if (postgres.systemIdentifier !== systemIdentifier) return null;
  const { timeline, receivedLsn, replayedLsn, damagedAtLsn } = postgres;
  const received = { epoch: epochOfTimeline(promises, timeline), timeline, lsn: receivedLsn };
  const position = { ...received, lsn: damagedAtLsn ?? receivedLsn };
  const pledged: PledgedWal = {
    memberId,
    position,
    confirmed: damagedAtLsn === undefined ? null : received,
    timelines: withTimeline(promises, timeline),
    promises,
    replayLeftBytes: position.lsn - replayedLsn,
    isReplayUnproven: postgres.isReplayUnproven === true,
  };
  return pledged as Pledge;
}

/**
 * Checks whether the old primary has stopped and pledged. Its supervisor then refuses to promote it in this
 * epoch, so nobody has to wait for its lease.
 */
export function hasPrimaryStopped(view: ObservedCluster, reign: EpochState): boolean {
  const observation = view.observations.get(reign.primaryId);
  if (observation === undefined || observation.status.promises.pledgedEpoch < reign.epoch) return false;
  const { kind } = observation.status.postgres;
  return kind === "stopped" || kind === "starting" || kind === "standby" || kind === "absent";
}

/**
 * Returns the position just past the start of the old primary's shutdown checkpoint, if that primary has
 * stopped cleanly and pledged. It has written nothing after that record. So a standby on the same timeline
 * that has reached this position has every commit (F1), and no further commit can be acknowledged (F5).
 *
 * @param status the old primary's last status. Its data must be known.
 */
export function shutdownRecordOf(reign: EpochState, status: MemberStatus | undefined): EpochPosition | null {
  // The server must have shut down as a primary. A stopped standby's control file names an older checkpoint,
  // after which there is more WAL.
  if (status?.postgres.kind !== "stopped" || status.postgres.isFinal !== true) return null;
  const { promises, postgres } = status;
  // The shutdown must have ended this epoch, not an earlier one.
  if (promises.pledgedEpoch < reign.epoch || promises.walEpoch !== reign.epoch) return null;
  if (postgres.timeline !== reign.lineage?.timeline) return null;
  return { epoch: reign.epoch, timeline: postgres.timeline, lsn: (postgres.checkpointLsn + 1) as Lsn };
}

/**
 * Checks whether a member's WAL contains everything up to the given position: it is on the same timeline,
 * written in the same epoch, and at least as long. An epoch has only one writer, so the shorter WAL is a
 * prefix of the longer.
 *
 * @param history which epochs wrote the timelines up to that position. A member whose record contradicts this
 * history is not trusted.
 */
export function hasWalUpTo(
  { position, timelines }: Pledge,
  { epoch, timeline, lsn }: EpochPosition,
  history: readonly TimelineEpoch[] = [],
): boolean {
  const isSameTimeline = position.epoch === epoch && position.timeline === timeline;
  return isSameTimeline && position.lsn >= lsn && areHistoriesConsistent(timelines, history);
}

/**
 * Checks whether a member has all WAL that the epoch's primary had at its appointment. The member must have
 * reached that position, either on the same timeline as written in the same epoch, or on the timeline that
 * branched off it. The previous primary has that WAL, unless it has lost data since.
 */
export function hasEpochStartWal({ epoch, appointedAt, timelines }: EpochState, pledge: Pledge): boolean {
  if (appointedAt === null) return false;
  const onParentTimeline = { ...appointedAt, epoch: listedEpoch(timelines, appointedAt.timeline) ?? epoch };
  const onChildTimeline = { ...appointedAt, epoch, timeline: pledge.position.timeline };
  return [onParentTimeline, onChildTimeline].some((point) => hasWalUpTo(pledge, point, timelines));
}

/**
 * Checks that two lists of timelines never name different epochs for the same timeline. If they do, the lists
 * belong to different WAL histories.
 */
function areHistoriesConsistent(one: readonly TimelineEpoch[], other: readonly TimelineEpoch[]): boolean {
  return one.every(({ timeline, epoch }) => {
    const otherEntry = other.find((each) => each.timeline === timeline);
    return otherEntry === undefined || otherEntry.epoch === epoch;
  });
}
