/** Decides whether the network between the primary and its standbys is interrupted. */
import { renderDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { MemberStatus, PrimaryStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { STANDBY_STUCK_MS, syncStandbysInEffect } from "../../cluster/safety/writable.ts";
import { memberById, memberName, standbyNameOf } from "../../cluster/state.ts";
import { type ClusterView, recentStatusOf, responsiveStandbyOf } from "../cluster-view.ts";
import { type LostVerdict, lost } from "./judgement.ts";

/**
 * Returns the verdict that the primary is lost if its commits wait, or would wait, for synchronous standbys
 * that run but cannot reach it. Those standbys could reach another member as their primary. Returns null
 * otherwise.
 */
export function judgeCommits(
  view: ClusterView,
  reign: EpochState,
  status: Pick<MemberStatus, "checks" | "crowding">,
  primary: PrimaryStatus,
  name: string,
): LostVerdict | null {
  const { commitWaitMs = null, standbys, walFromLsn } = primary;
  const { commitsMs, streamMs } = failureTimeoutsOf(view.state.spec);
  // After an outage of the whole network there is a new leader, and the standbys are about to reconnect. So a
  // new leader waits before it judges.
  if (view.nowMs - view.leadingSinceMs < commitsMs - streamMs) return null;
  const disconnectedIds = reign.cohort.standbyIds.filter((id) => {
    const standby = responsiveStandbyOf(view, id);
    if (standby === null || isReceiving(standby)) return false;
    // The network is not to blame if the standby cannot replay the WAL that it has. The primary may then be
    // the only member with some acknowledged commits.
    if (standby.damagedAtLsn !== undefined) return false;
    // A standby that was kept for its lost commits has not tried to connect, and is about to be rewound.
    if (standby.timeline === memberById(view.state, id)?.kept?.position.timeline) return false;
    // A standby that has diverged does not try to connect while it waits for the checkpoint that its rewind needs.
    if (recentStatusOf(view, id)?.reason === "waiting-for-primary") return false;
    // The network is not to blame either if the primary has removed the WAL that the standby needs. As a
    // successor, that standby would lack everything that was written since.
    if (standby.isReplayingOwnWal !== true && standby.receivedLsn < (walFromLsn ?? 0)) return false;
    // A standby whose programs were replaced is restarted, and could stream from no other primary before.
    if (recentStatusOf(view, id)?.obstacles?.receiver?.needsRestart === true) return false;
    // The standby itself must have received no WAL for `streamMs`. Until a moment ago, commits may have
    // waited for another reason, such as this standby's replay.
    return (standby.unfedMs ?? streamMs) >= streamMs;
  });
  const stillStreaming = standbys.filter(({ name, state }) => {
    const isDisconnected = disconnectedIds.some((id) => standbyNameOf(view.state, id) === name);
    return state === "streaming" && !isDisconnected;
  });
  if (disconnectedIds.length === 0 || stillStreaming.length > 0) return null;
  const noWalEvidence = `${disconnectedIds.map((id) => memberName(view.state, id)).join(", ")}: running, but receiving no WAL from ${name}`;
  if (commitWaitMs !== null && commitWaitMs >= commitsMs)
    return lost("commits-stalled", commitWaitMs, [
      `commits on ${name} have been waiting for standbys for ${renderDuration(commitWaitMs)}`,
      noWalEvidence,
    ]);
  const needsStandbys =
    primary.synchronous.names !== "" && syncStandbysInEffect(view.state, reign, primary).k > 0;
  // Standbys fail to connect throughout a slow promotion or restart, which is no evidence about the network.
  const admitsStandbys = primary.isEstablished === true && !keepsStandbysOut(status);
  // A standby's status may be older than its reconnection, so the primary must also see no responsive
  // standby.
  const isAnyResponsive = standbys.some(
    ({ state, stuckMs = 0 }) => state === "streaming" && stuckMs < STANDBY_STUCK_MS,
  );
  const unreachedMs =
    needsStandbys && admitsStandbys && !isAnyResponsive
      ? failingToConnectMs(view, reign, disconnectedIds)
      : 0;
  if (unreachedMs < commitsMs) return null;
  return lost("commits-stalled", unreachedMs, [
    `commits on ${name} need a standby, and none has reached it for ${renderDuration(unreachedMs)}`,
    noWalEvidence,
  ]);
}

/**
 * Returns for how long all synchronous standbys whose members respond have been failing to get WAL from the
 * primary. This time matters because a firewall or a lost route keeps out the clients together with the
 * standbys, so that no commit is seen waiting.
 *
 * Returns 0 if one of those standbys is busy with something else, such as a rewind, because it may still get
 * through.
 */
function failingToConnectMs(
  view: ClusterView,
  reign: EpochState,
  disconnectedIds: readonly MemberId[],
): number {
  const durationsMs = reign.cohort.standbyIds.flatMap((id) => {
    const reason = recentStatusOf(view, id)?.reason;
    if (reason === undefined) return [];
    const isTrying = disconnectedIds.includes(id) && (reason === "connecting" || reason === "streaming");
    return isTrying ? (responsiveStandbyOf(view, id)?.unfedMs ?? 0) : 0;
  });
  return Math.min(...durationsMs);
}

/**
 * Checks whether the primary is reachable, but reports why it admits no standby: it refuses sessions, logins
 * wait for a lock, or no WAL sender is free. Each of these causes is handled by a separate rule.
 */
function keepsStandbysOut({ checks, crowding }: Pick<MemberStatus, "checks" | "crowding">): boolean {
  return (checks?.refusal ?? checks?.lockWait) !== undefined || crowding?.senders?.left === 0;
}

/**
 * Checks whether data arrives from the standby's upstream. A WAL receiver alone is no evidence, because a
 * connection to a dead host can stay open for a long time.
 */
function isReceiving({ walReceiver, isReplayingOwnWal }: StandbyStatus): boolean {
  return walReceiver !== null && walReceiver.silentMs === undefined && isReplayingOwnWal !== true;
}
