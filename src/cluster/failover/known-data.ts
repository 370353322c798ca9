/**
 * Decides whether a member's data is *known*, and what the Raft log records about it. Data is unknown if it
 * may lack what its member has acknowledged (`safety/data-trust.ts`), or if it has commits that a failover has
 * lost (`lost-commits.ts`).
 */
import type { MemberId } from "../../base/ids.ts";
import type { RecordedData } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import {
  type ObservedCluster,
  positionInEpoch,
  type ReportedData,
  type UnknownDataReason,
  whyNotRecordedData,
} from "../safety/data-trust.ts";
import { compareWal } from "../safety/timelines.ts";
import { memberById } from "../state.ts";
import { lostWalIn } from "./lost-commits.ts";

/** Returns why the member's data is unknown, or null if there is no evidence against the data. */
export function whyDataUnknown(cluster: ObservedCluster, data: ReportedData): UnknownDataReason | null {
  const doubt = whyNotRecordedData(cluster, data, (other) => whyDataUnknown(cluster, other) === null);
  const lost = doubt === null ? lostWalIn(cluster.state, data) : null;
  return lost === null ? doubt : { kind: "kept", why: `it has WAL that failover ${lost.failover} has lost` };
}

/** Applies `whyDataUnknown` to the member's last received status. Returns null if there is no status. */
export function whyMemberDataUnknown(cluster: ObservedCluster, id: MemberId): UnknownDataReason | null {
  const status = cluster.observations.get(id)?.status;
  return status === undefined ? null : whyDataUnknown(cluster, status);
}

/**
 * Returns what the Raft log should now record about a member's data. Null if the data is unknown, has no id
 * yet, or has no WAL of the current epoch.
 */
export function dataRecordOf(cluster: ObservedCluster, status: MemberStatus): RecordedData | null {
  const position = positionInEpoch(cluster.state, status);
  const { dataId } = status.promises;
  if (position === null || dataId === undefined || whyDataUnknown(cluster, status) !== null) return null;
  const noted = memberById(cluster.state, status.memberId)?.noted;
  const { postgres } = status;
  // Until the standby has replayed up to `doubtedLsn`, it may have received zeros in place of WAL. A restart
  // would cut its WAL off there, and the data would then seem to have gone back in time. So no newer position
  // is recorded.
  const hasUnverifiedWal =
    postgres.kind === "standby" && postgres.replayedLsn < (cluster.state.reign?.doubtedLsn ?? 0);
  if (hasUnverifiedWal) return noted ?? null;
  // The recorded position never moves back, although a restarted standby reports lower positions while it
  // replays its WAL again.
  if (noted?.dataId === dataId && compareWal(noted.position, position) > 0) return noted;
  return {
    dataId,
    position,
    ...(status.presence === undefined ? {} : { seenAtMs: status.presence.seenAtMs }),
  };
}
