/**
 * Decides whether a member's data can be trusted in a failover.
 *
 * The proof that no acknowledged commit is lost (F1) assumes that a member still has the WAL that it
 * acknowledged. A volume that is mounted late or restored from a snapshot, or a backup that is restored by
 * hand, breaks that assumption. So a member is trusted only if its data is the directory that was recorded
 * for it, and has every WAL position that the member is known to have had.
 *
 * Otherwise its data is *unknown*: its pledge is ignored, it follows no primary, and it is not replaced. The
 * verdict is computed each time and never stored, so it lapses when the right data is back.
 */

import { EPOCH_ZERO, type MemberId } from "../../base/ids.ts";
import { comparePositions, formatPosition, mayBeInsideRecord } from "../../base/lsn.ts";
import { completeRecordEndOf, type MemberStatus, type Observation, positionOf } from "../observation.ts";
import { type ClusterState, memberById } from "../state.ts";
import { compareWal, type EpochPosition, epochOfTimeline, listedEpoch } from "./timelines.ts";

/** The fields of a member's status that describe its data. */
export type ReportedData = Pick<
  MemberStatus,
  "memberId" | "postgres" | "promises" | "isRestored" | "foundRestore" | "reach" | "presence"
>;

/** Why a member's data is unknown. */
export interface UnknownDataReason {
  /**
   * `restored` means that guacamole restored the data, and still has the backup. `without-promises` means
   * that the fencing state beside the data is missing. `kept` means that the data is the member's own, and
   * has commits that a failover has lost.
   */
  readonly kind: "restored" | "without-promises" | "kept" | "other";
  /** The reason as a clause, in which "it" is the data. */
  readonly why: string;
}

/** The cluster state, with the last status of each member. */
export type ObservedCluster = {
  readonly state: ClusterState;
  readonly observations: ReadonlyMap<MemberId, Observation>;
};

/**
 * Returns why the data may lack WAL that the member has had, or null if there is no evidence of that.
 * @param isTrusted tells whether another member's data may be used as evidence against the primary's.
 */
export function whyNotRecordedData(
  cluster: ObservedCluster,
  data: ReportedData,
  isTrusted: (other: MemberStatus) => boolean,
): UnknownDataReason | null {
  const { postgres, promises, isRestored, foundRestore } = data;
  if (isRestored === true)
    return foundRestore === undefined
      ? { kind: "restored", why: "it was restored to an earlier time" }
      : { kind: "other", why: foundRestore.foundBy };
  const member = memberById(cluster.state, data.memberId);
  if (member === undefined || !["primary", "standby", "stopped", "starting"].includes(postgres.kind))
    return null;
  const hasFencingState = promises.walEpoch !== EPOCH_ZERO;
  const hasOtherDataMembers = cluster.state.members.some(
    ({ id, kind }) => id !== member.id && kind === "data",
  );
  // A running primary without a fencing state is exempt here, because it is first stopped as a primary that
  // was never appointed.
  if (!hasFencingState && hasOtherDataMembers && member.data !== "none" && postgres.kind !== "primary")
    return { kind: "without-promises", why: "guacamole's fencing state beside it is missing" };
  // If a clone has replaced the recorded directory, the record does not apply. The check before each clone
  // (`decision/failover/data-gate.ts`) has allowed that replacement.
  const dataRecord = promises.formerDataIds?.includes(member.noted?.dataId ?? "") ? undefined : member.noted;
  if (dataRecord !== undefined && dataRecord.dataId !== (promises.dataId ?? dataRecord.dataId))
    return { kind: "other", why: "it is another directory than this member had" };
  const seenAtMs = dataRecord?.seenAtMs ?? 0;
  if (data.presence?.gaps.some(([fromMs, toMs]) => fromMs < seenAtMs && seenAtMs < toMs) === true)
    return { kind: "other", why: "its volume is an earlier copy of the one that this member had" };
  // Around a major upgrade a host can have data of the other major version, whose WAL positions cannot be
  // compared with the cluster's.
  if ("systemIdentifier" in postgres && postgres.systemIdentifier !== cluster.state.systemIdentifier)
    return null;
  if (isOutdatedSnapshot(cluster.state, data))
    return { kind: "other", why: "it is from a shutdown after which this member has run again" };
  const reportedEnd = positionOf(postgres);
  const walEnd = reportedEnd ?? data.reach;
  // A position that is still advancing is outdated when its status arrives. It is compared only once it has
  // stopped, as after a pledge.
  const isGrowing = reportedEnd !== null && (postgres.kind !== "standby" || postgres.walReceiver !== null);
  if (walEnd === undefined || isGrowing) return null;
  const walEndWithEpoch = { ...walEnd, epoch: epochOfTimeline(promises, walEnd.timeline) };
  const missingPosition = [
    ...(dataRecord === undefined ? [] : [dataRecord.position]),
    ...positionsRequiredOfPrimary(cluster, data, isTrusted),
  ]
    // After a WAL segment switch, the records in the files end before the recorded position. So an end that
    // was read from the files is not compared with a position at a page boundary.
    .filter(({ lsn }) => reportedEnd !== null || !mayBeInsideRecord(lsn))
    .find((position) => (hasFencingState ? compareWal : comparePositions)(walEndWithEpoch, position) < 0);
  if (missingPosition === undefined) return null;
  return {
    kind: "other",
    why: `it lacks WAL up to ${formatPosition(missingPosition)}, which this member had`,
  };
}

/**
 * The maximum distance from the start of a shutdown checkpoint record to its end, even if a page header is in
 * between. A small commit fits into this distance too, so it serves only where the end was not recorded.
 */
const CHECKPOINT_BYTES_MAX = 256;

/**
 * Checks whether the primary's data is still the snapshot of an earlier clean shutdown for which its epoch
 * was fenced. The right volume has WAL beyond that shutdown. Without this check:
 * 1. The primary returns from the snapshot, and pledges.
 * 2. The standby that has the later commits is down, and the other standby lags.
 * 3. The pledges of the snapshot and the lagging standby would suffice, and the later commits would be lost.
 */
function isOutdatedSnapshot({ reign }: ClusterState, { memberId, postgres, reach }: ReportedData): boolean {
  if (reign?.fence?.reason !== "primary-set-back" || reign.primaryId !== memberId) return false;
  const endLsn = positionOf(postgres)?.lsn ?? reach?.wholeLsn ?? 0;
  return endLsn <= (reign.resume?.endLsn ?? (reign.resume?.fromLsn ?? 0) + CHECKPOINT_BYTES_MAX);
}

/**
 * Returns the WAL positions that the member must have if it is the primary: the position of its appointment,
 * and every position of its epoch that was recorded for a member. Once it has pledged, the current positions
 * of the other members with known data are included too.
 */
function positionsRequiredOfPrimary(
  { state, observations }: ObservedCluster,
  data: ReportedData,
  isTrusted: (other: MemberStatus) => boolean,
): readonly EpochPosition[] {
  const { reign, members } = state;
  if (reign?.primaryId !== data.memberId) return [];
  const { appointedAt, timelines, epoch } = reign;
  const otherObservations = data.promises.pledgedEpoch < epoch ? [] : [...observations.values()];
  return [
    ...(appointedAt === null
      ? []
      : [{ ...appointedAt, epoch: listedEpoch(timelines, appointedAt.timeline) ?? EPOCH_ZERO }]),
    ...members.flatMap(({ noted }) => (noted?.position.epoch === epoch ? noted.position : [])),
    ...otherObservations.flatMap(({ status }) => {
      const { timeline, wholeLsn: lsn } = status.reach ?? {};
      const positionInFiles = timeline === undefined || lsn === undefined ? undefined : { timeline, lsn };
      const isTrustedOther = status.memberId !== data.memberId && isTrusted(status);
      return isTrustedOther ? (positionInEpoch(state, status, positionInFiles) ?? []) : [];
    }),
  ];
}

/**
 * Returns the member's position with its epoch, if that position is WAL of the current epoch, and otherwise
 * null. The position must be beyond the start of the epoch's timeline, because before that a server may
 * report a timeline of which it has no WAL yet.
 */
export function positionInEpoch(
  { reign }: ClusterState,
  status: MemberStatus,
  position = completeRecordEndOf(status.postgres),
): EpochPosition | null {
  if (reign?.lineage == null || position === null) return null;
  const { timeline, ancestors } = reign.lineage;
  const isOfCurrentEpoch = status.promises.walEpoch === reign.epoch && position.timeline === timeline;
  return isOfCurrentEpoch && position.lsn > (ancestors.at(-1)?.endLsn ?? 0)
    ? { ...position, epoch: reign.epoch }
    : null;
}
