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
import type { DataNote } from "../member.ts";
import { type MemberStatus, type Observation, positionOf, wholePositionOf } from "../observation.ts";
import { type ClusterState, memberById } from "../state.ts";
import { compareWal, type EpochPosition, epochOfTimeline, listedEpoch } from "./timelines.ts";

/** The fields of a member's status that describe its data. */
export type HeldData = Pick<
  MemberStatus,
  "memberId" | "postgres" | "promises" | "isRestored" | "foundRestore" | "reach" | "presence"
>;

/** Why a member's data is unknown. */
export interface Doubt {
  /**
   * `restored` means that guacamole restored the data, and still has the backup. `without-promises` means
   * that the fencing state beside the data is missing.
   */
  readonly kind: "restored" | "without-promises" | "other";
  /** The reason as a clause, in which "it" is the data. */
  readonly why: string;
}

type Cluster = { readonly state: ClusterState; readonly observations: ReadonlyMap<MemberId, Observation> };

/** Returns why the member's data is unknown, or null if there is no evidence against the data. */
export function doubtOf(cluster: Cluster, data: HeldData): Doubt | null {
  const { postgres, promises, isRestored, foundRestore } = data;
  if (isRestored === true)
    return foundRestore === undefined
      ? { kind: "restored", why: "it was restored to an earlier time" }
      : { kind: "other", why: foundRestore.foundBy };
  const member = memberById(cluster.state, data.memberId);
  if (member === undefined || !["primary", "standby", "stopped", "starting"].includes(postgres.kind))
    return null;
  const hasRecord = promises.walEpoch !== EPOCH_ZERO;
  const hasOthers = cluster.state.members.some(({ id, kind }) => id !== member.id && kind === "data");
  // A running primary without a fencing state is exempt here, because it is first stopped as a primary that
  // was never appointed.
  if (!hasRecord && hasOthers && member.data !== "none" && postgres.kind !== "primary")
    return { kind: "without-promises", why: "guacamole's fencing state beside it is missing" };
  // If a clone has replaced the recorded directory, the record does not apply. The check before each clone
  // (`decision/failover/data-gate.ts`) has allowed that replacement.
  const note = promises.formerDataIds?.includes(member.noted?.dataId ?? "") ? undefined : member.noted;
  if (note !== undefined && note.dataId !== (promises.dataId ?? note.dataId))
    return { kind: "other", why: "it is another directory than this member had" };
  const seenAtMs = note?.seenAtMs ?? 0;
  if (data.presence?.gaps.some(([fromMs, toMs]) => fromMs < seenAtMs && seenAtMs < toMs) === true)
    return { kind: "other", why: "its volume is an earlier copy of the one that this member had" };
  // Around a major upgrade a host can have data of the other major version, whose WAL positions cannot be
  // compared with the cluster's.
  if ("systemIdentifier" in postgres && postgres.systemIdentifier !== cluster.state.systemIdentifier)
    return null;
  if (isSetBack(cluster.state, data))
    return { kind: "other", why: "it is from a shutdown after which this member has run again" };
  const exact = positionOf(postgres);
  const end = exact ?? data.reach;
  // A position that is still advancing is outdated when its status arrives. It is compared only once it has
  // stopped, as after a pledge.
  const isGrowing = exact !== null && (postgres.kind !== "standby" || postgres.walReceiver !== null);
  if (end === undefined || isGrowing) return null;
  const own = { ...end, epoch: epochOfTimeline(promises, end.timeline) };
  const lacking = [...(note === undefined ? [] : [note.position]), ...owedByPrimary(cluster, data)]
    // After a WAL segment switch, the records in the files end before the recorded position. So an end that
    // was read from the files is not compared with a position at a page boundary.
    .filter(({ lsn }) => exact !== null || !mayBeInsideRecord(lsn))
    .find((position) => (hasRecord ? compareWal : comparePositions)(own, position) < 0);
  if (lacking === undefined) return null;
  return { kind: "other", why: `it lacks WAL up to ${formatPosition(lacking)}, which this member had` };
}

/**
 * The maximum distance from the start of a shutdown checkpoint record to its end, even if a page header is in
 * between.
 */
const CHECKPOINT_BYTES_MAX = 256;

/**
 * Checks whether the primary's data is still the snapshot of an earlier clean shutdown for which its epoch
 * was fenced. The right volume has WAL beyond that shutdown. Without this check:
 * 1. The primary returns from the snapshot, and pledges.
 * 2. The standby that has the later commits is down, and the other standby lags.
 * 3. The pledges of the snapshot and the lagging standby would suffice, and the later commits would be lost.
 */
function isSetBack({ reign }: ClusterState, { memberId, postgres, reach }: HeldData): boolean {
  if (reign?.fence?.reason !== "primary-set-back" || reign.primaryId !== memberId) return false;
  const endLsn = positionOf(postgres)?.lsn ?? reach?.wholeLsn ?? 0;
  return endLsn <= (reign.resume?.fromLsn ?? 0) + CHECKPOINT_BYTES_MAX;
}

/** Applies `doubtOf` to the member's last received status. Returns null if there is no status. */
export function doubtOfMember(cluster: Cluster, id: MemberId): Doubt | null {
  const status = cluster.observations.get(id)?.status;
  return status === undefined ? null : doubtOf(cluster, status);
}

/**
 * Returns the WAL positions that the member must have if it is the primary: the position of its appointment,
 * and every position of its epoch that was recorded for a member. Once it has pledged, the current positions
 * of the other members with known data are included too.
 */
function owedByPrimary(cluster: Cluster, data: HeldData): readonly EpochPosition[] {
  const { state, observations } = cluster;
  const { reign, members } = state;
  if (reign?.primaryId !== data.memberId) return [];
  const { appointedAt, timelines, epoch } = reign;
  const others = data.promises.pledgedEpoch < epoch ? [] : [...observations.values()];
  return [
    ...(appointedAt === null
      ? []
      : [{ ...appointedAt, epoch: listedEpoch(timelines, appointedAt.timeline) ?? EPOCH_ZERO }]),
    ...members.flatMap(({ noted }) => (noted?.position.epoch === epoch ? noted.position : [])),
    ...others.flatMap(({ status }) => {
      const { timeline, wholeLsn: lsn } = status.reach ?? {};
      const inFiles = timeline === undefined || lsn === undefined ? undefined : { timeline, lsn };
      const counts = status.memberId !== data.memberId && doubtOf(cluster, status) === null;
      return counts ? (positionInReign(state, status, inFiles) ?? []) : [];
    }),
  ];
}

/**
 * Returns what the Raft log should now record about a member's data. Null if the data is unknown, has no id
 * yet, or has no WAL of the current epoch.
 */
export function noteOf(cluster: Cluster, status: MemberStatus): DataNote | null {
  const position = positionInReign(cluster.state, status);
  const { dataId } = status.promises;
  if (position === null || dataId === undefined || doubtOf(cluster, status) !== null) return null;
  const noted = memberById(cluster.state, status.memberId)?.noted;
  const { postgres } = status;
  // Until the standby has replayed up to `doubtedLsn`, it may have received zeros in place of WAL. A restart
  // would cut its WAL off there, and the data would then seem to have gone back in time. So no newer position
  // is recorded.
  const isUnchecked =
    postgres.kind === "standby" && postgres.replayedLsn < (cluster.state.reign?.doubtedLsn ?? 0);
  if (isUnchecked) return noted ?? null;
  // The recorded position never moves back, although a restarted standby reports lower positions while it
  // replays its WAL again.
  if (noted?.dataId === dataId && compareWal(noted.position, position) > 0) return noted;
  return {
    dataId,
    position,
    ...(status.presence === undefined ? {} : { seenAtMs: status.presence.seenAtMs }),
  };
}

/**
 * Returns the member's position with its epoch, if that position is WAL of the current epoch, and otherwise
 * null. The position must be beyond the start of the epoch's timeline, because before that a server may
 * report a timeline of which it has no WAL yet.
 */
function positionInReign(
  { reign }: ClusterState,
  status: MemberStatus,
  position = wholePositionOf(status.postgres),
): EpochPosition | null {
  if (reign?.lineage == null || position === null) return null;
  const { timeline, ancestors } = reign.lineage;
  const isOfReign = status.promises.walEpoch === reign.epoch && position.timeline === timeline;
  return isOfReign && position.lsn > (ancestors.at(-1)?.endLsn ?? 0)
    ? { ...position, epoch: reign.epoch }
    : null;
}
