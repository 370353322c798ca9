/**
 * Recognizes WAL that a failover should have preserved and did not, so that the data directory with that WAL
 * is kept instead of being rewound (F24 in `roadmap/0002-failover.md`).
 *
 * Diverged WAL is normally the unacknowledged tail of the old primary. Only two findings contradict that:
 * - A timeline begins before the position at which its primary was appointed.
 * - A standby has WAL beyond the old primary's own pledge, so the old primary had lost WAL.
 *
 * Both follow from the failover's record and the timeline history. No member is rewound or cloned before it
 * knows that history, so each member sees the evidence by itself, without waiting for the leader.
 */
import type { MemberId, TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { type ApplyResult, accept, type ChangeOf, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import type { KeptData, Member } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import { type EpochPosition, epochOfTimeline } from "../safety/timelines.ts";
import { followedEpochStateOf } from "../site/source-epoch.ts";
import { type ClusterState, type FailoverRecord, memberById } from "../state.ts";

type MemberData = Pick<MemberStatus, "memberId" | "postgres" | "promises">;

/** The part of a timeline that the cluster's history lacks, although a failover guaranteed its commits. */
interface MissingWal {
  readonly record: FailoverRecord;
  /** WAL of the timeline beyond this LSN is missing. */
  readonly afterLsn: Lsn;
  /** The position of the appointment, if the next timeline begins before it. Null if it does not. */
  readonly shortOfLsn: Lsn | null;
}

/** Returns which WAL is evidence against this failover, or null if no WAL can be. */
function missingWalOf(state: ClusterState, record: FailoverRecord): MissingWal | null {
  const [{ guaranteed }, reign] = [record, followedEpochStateOf(state)];
  if (guaranteed === undefined || reign?.lineage == null) return null;
  const { epoch, timeline, lsn, isOldPrimaryEnd } = guaranteed;
  const { ancestors } = reign.lineage;
  const index = ancestors.findIndex((each) => each.timeline === timeline);
  const writerOf = (each: TimelineId) => epochOfTimeline({ ...reign, walEpoch: reign.epoch }, each);
  const endLsn = ancestors[index]?.endLsn;
  // After a restore, the history lacks the timeline or has another one with its number.
  if (endLsn === undefined || writerOf(timeline) !== epoch) return null;
  // If the successor was lost before its promotion, the next one may rightly have less WAL.
  const isOwnPromotion = writerOf((ancestors[index + 1] ?? reign.lineage).timeline) === record.nextEpoch;
  if (isOwnPromotion && endLsn < lsn) return { record, afterLsn: endLsn, shortOfLsn: lsn };
  return isOldPrimaryEnd ? { record, afterLsn: Math.max(endLsn, lsn) as Lsn, shortOfLsn: null } : null;
}

/**
 * Returns the missing WAL that may be on this timeline of the member. Null if there is none, or if the leader
 * has released the member's data.
 */
export function missingWalOn(state: ClusterState, data: MemberData, timeline: TimelineId): MissingWal | null {
  const epoch = epochOfTimeline(data.promises, timeline);
  const { name, kept } = memberById(state, data.memberId) ?? {};
  const isReleased = ({ number }: FailoverRecord) =>
    kept?.releasedBy !== undefined && kept.failover === number && kept.dataId === data.promises.dataId;
  const candidates = (state.failovers ?? [])
    .filter(({ guaranteed }) => guaranteed?.timeline === timeline && guaranteed.epoch === epoch)
    .flatMap((record) => missingWalOf(state, record) ?? []);
  // The old primary is no witness against its own pledge, because programs such as `pg_upgrade` write WAL
  // into its stopped data.
  const missing = candidates.find(isTimelineShort) ?? candidates.find(({ record }) => record.from !== name);
  return missing === undefined || isReleased(missing.record) ? null : missing;
}

/**
 * Checks whether the timeline begins before the appointment. No torn record can explain that, because a
 * successor has shown that it can replay up to its appointment (F23).
 */
export function isTimelineShort({ shortOfLsn }: MissingWal): boolean {
  return shortOfLsn !== null;
}

/**
 * Returns the record of the member's data, if it is kept and an operator has not had it replaced. Kept data
 * follows no later epoch, so a recorded position of a later epoch is that of a clone.
 */
export function keptDataOf({ kept, noted }: Member): KeptData | null {
  if (kept === undefined || kept.releasedBy !== undefined) return null;
  return (noted?.position.epoch ?? 0) > kept.position.epoch ? null : kept;
}

/**
 * Checks whether a released member is still on the timeline of its lost WAL, because it has not been rewound.
 *
 * Such a member may lack commits that it has acknowledged. It connected to the successor before the short
 * timeline was known, and PostgreSQL compares a standby's flush position with a commit's whatever their
 * timelines are.
 */
export function awaitsRewindOfLostWal(state: ClusterState, id: MemberId, position: EpochPosition): boolean {
  const kept = memberById(state, id)?.kept;
  if (kept?.releasedBy === undefined || state.reign?.primaryId === id) return false;
  return position.epoch === kept.position.epoch && position.timeline === kept.position.timeline;
}

/**
 * Returns what the member's data has of a failover's missing WAL, as the Raft log has recorded it or else as
 * the member reports it. Null if it has none.
 *
 * Only replayed WAL counts. So a torn or damaged record is no evidence, and no member is kept that could
 * follow the primary as it is.
 */
export function lostWalIn(state: ClusterState, data: MemberData): Omit<KeptData, "dataId"> | null {
  const { memberId, postgres, promises } = data;
  const { kept } = memberById(state, memberId) ?? {};
  if (kept !== undefined && kept.releasedBy === undefined && kept.dataId === promises.dataId) return kept;
  if (postgres.kind !== "standby") return null;
  const { timeline, replayedLsn: lsn } = postgres;
  const missing = missingWalOn(state, data, timeline);
  if (missing === null || lsn <= missing.afterLsn) return null;
  return {
    failover: missing.record.number,
    position: { epoch: epochOfTimeline(promises, timeline), timeline, lsn },
  };
}

/**
 * Records that a member's data is kept, or is released because another member has all its WAL, and takes back
 * that the failover lost nothing. A release is final, because the rewind may have begun. It needs a member
 * that is not released itself, so that two leaders cannot release two members in favour of each other.
 */
export function keepData(
  state: ClusterState,
  _: Command,
  { memberId, kept }: ChangeOf<"keep-data">,
): ApplyResult {
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  if (state.reign?.primaryId === memberId) return refuse(state, "member-is-primary");
  const isOfThisLoss = (other?: KeptData) => other?.failover === kept.failover;
  const wasReleased = isOfThisLoss(member.kept) && member.kept?.releasedBy !== undefined;
  const better = kept.releasedBy === undefined ? undefined : memberById(state, kept.releasedBy)?.kept;
  const lacksBetter = kept.releasedBy !== undefined && !(isOfThisLoss(better) && !better?.releasedBy);
  if ((wasReleased && member.kept?.dataId === kept.dataId) || lacksBetter)
    return refuse(state, "noted-already");
  const members = state.members.map((each) => (each === member ? { ...member, kept } : each));
  return accept(withLosses({ ...state, members }, ({ record }) => record.number === kept.failover));
}

/**
 * Records the loss of each failover whose timeline begins too early. That need not be the latest failover,
 * because a primary can fail before its timeline is recorded.
 */
export function withShortTimelinesRecorded(state: ClusterState): ClusterState {
  return withLosses(state, isTimelineShort);
}

/** Adds the loss to the records of the failovers that `isLost` selects, unless they have it already. */
function withLosses(state: ClusterState, isLost: (missing: MissingWal) => boolean): ClusterState {
  const failovers = state.failovers?.map((record) => {
    const missing = missingWalOf(state, record);
    if (missing === null || !isLost(missing)) return record;
    const text =
      missing.shortOfLsn === null
        ? `${record.from} reported that its WAL ended at ${formatLsn(missing.afterLsn)}, but another member had more of it`
        : describeShortTimeline(record, missing.shortOfLsn, missing.afterLsn);
    if (record.loss?.includes(text) === true) return record;
    return { ...record, loss: record.loss === null ? text : `${record.loss}; ${text}` };
  });
  return failovers === undefined ? state : { ...state, failovers };
}

export function describeShortTimeline({ to }: FailoverRecord, appointedLsn: Lsn, startLsn: Lsn): string {
  return `${to} had received WAL up to ${formatLsn(appointedLsn)}, but could replay it only up to ${formatLsn(startLsn)}`;
}
