/**
 * The one test of whose word counts (F1). A member is believed to have what it acknowledged only if its data is the directory that was
 * noted, and covers every position that it is known to have had. Otherwise its data is *unknown*: it is not counted, follows nobody, and
 * is not replaced. The verdict is stored nowhere, so it ends when the right data is back.
 */
import { EPOCH_ZERO, type MemberId } from "../../base/ids.ts";
import { comparePositions, formatPosition, mayBeInsideRecord } from "../../base/lsn.ts";
import type { DataNote } from "../member.ts";
import { type MemberStatus, type Observation, positionOf, wholePositionOf } from "../observation.ts";
import { type ClusterState, memberById } from "../state.ts";
import { compareWal, type EpochPosition, epochOfTimeline, listedEpoch } from "./timelines.ts";

/** What a member's host says of its data. */
export type HeldData = Pick<
  MemberStatus,
  "memberId" | "postgres" | "promises" | "isRestored" | "foundRestore" | "reach" | "presence"
>;

export interface Doubt {
  /** `restored`: by guacamole, which still has the backup. */
  readonly kind: "restored" | "without-promises" | "other";
  /** A clause about the data. */
  readonly why: string;
}

type Cluster = { readonly state: ClusterState; readonly observations: ReadonlyMap<MemberId, Observation> };

/** Null: nothing speaks against the data. */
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
  // A primary without promises is stopped first, as one that nobody has appointed.
  if (!hasRecord && hasOthers && member.data !== "none" && postgres.kind !== "primary")
    return { kind: "without-promises", why: "guacamole's fencing state beside it is missing" };
  // A clone has passed the gate, and takes the place of the directory that was noted.
  const note = promises.formerDataIds?.includes(member.noted?.dataId ?? "") ? undefined : member.noted;
  if (note !== undefined && note.dataId !== (promises.dataId ?? note.dataId))
    return { kind: "other", why: "it is another directory than this member had" };
  const seenAtMs = note?.seenAtMs ?? 0;
  if (data.presence?.gaps.some(([fromMs, toMs]) => fromMs < seenAtMs && seenAtMs < toMs) === true)
    return { kind: "other", why: "its volume is an earlier copy of the one that this member had" };
  // Around a major upgrade a host has the other major's data, whose positions say nothing about this one's.
  if ("systemIdentifier" in postgres && postgres.systemIdentifier !== cluster.state.systemIdentifier)
    return null;
  if (isSetBack(cluster.state, data))
    return { kind: "other", why: "it is from a shutdown after which this member has run again" };
  const exact = positionOf(postgres);
  const end = exact ?? data.reach;
  // A position that grows is outdated when it arrives. It counts only once the member has pledged.
  const isGrowing = exact !== null && (postgres.kind !== "standby" || postgres.walReceiver !== null);
  if (end === undefined || isGrowing) return null;
  const own = { ...end, epoch: epochOfTimeline(promises, end.timeline) };
  const lacking = [...(note === undefined ? [] : [note.position]), ...owedByPrimary(cluster, data)]
    // After a switch of segments the files end before the position.
    .filter(({ lsn }) => exact !== null || !mayBeInsideRecord(lsn))
    .find((position) => (hasRecord ? compareWal : comparePositions)(own, position) < 0);
  if (lacking === undefined) return null;
  return { kind: "other", why: `it lacks WAL up to ${formatPosition(lacking)}, which this member had` };
}

/** A shutdown checkpoint ends within so many bytes of its beginning, also across a page header. */
const CHECKPOINT_BYTES_MAX = 256;

/**
 * The epoch was fenced because the primary came back from a snapshot of a clean stop. If the snapshot's pledge counted, it would make a
 * quorum with a standby that lags, without the commits of a standby that is off. The right volume has WAL beyond that stop.
 */
function isSetBack({ reign }: ClusterState, { memberId, postgres, reach }: HeldData): boolean {
  if (reign?.fence?.reason !== "primary-set-back" || reign.primaryId !== memberId) return false;
  const endLsn = positionOf(postgres)?.lsn ?? reach?.wholeLsn ?? 0;
  return endLsn <= (reign.resume?.fromLsn ?? 0) + CHECKPOINT_BYTES_MAX;
}

/** The same for a member as it was last heard. */
export function doubtOfMember(cluster: Cluster, id: MemberId): Doubt | null {
  const status = cluster.observations.get(id)?.status;
  return status === undefined ? null : doubtOf(cluster, status);
}

/**
 * The primary had the position of its appointment, and all that its standbys were noted to have of its epoch. Once it has pledged, also all
 * that those with known data have.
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

/** What the log should note of a member's data now. Null: it is unknown, or has no WAL of the present epoch. */
export function noteOf(cluster: Cluster, status: MemberStatus): DataNote | null {
  const position = positionInReign(cluster.state, status);
  const { dataId } = status.promises;
  if (position === null || dataId === undefined || doubtOf(cluster, status) !== null) return null;
  const noted = memberById(cluster.state, status.memberId)?.noted;
  const { postgres } = status;
  // A restart would cut this standby's WAL off at zeros that it may have been sent, and the data would then seem to be set back.
  const isUnchecked =
    postgres.kind === "standby" && postgres.replayedLsn < (cluster.state.reign?.doubtedLsn ?? 0);
  if (isUnchecked) return noted ?? null;
  // After a restart a standby replays again what it had.
  if (noted?.dataId === dataId && compareWal(noted.position, position) > 0) return noted;
  return {
    dataId,
    position,
    ...(status.presence === undefined ? {} : { seenAtMs: status.presence.seenAtMs }),
  };
}

/** Only beyond the beginning of the epoch's timeline: before it, a server may name a timeline of which it has no WAL yet. */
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
