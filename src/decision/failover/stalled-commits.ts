/** Decides whether the network between the primary and its standbys is interrupted. */
import { renderDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { MemberStatus, PrimaryStatus, StandbyStatus } from "../../cluster/observation.ts";
import { memberName, type Reign, standbyNameOf } from "../../cluster/state.ts";
import { cohortInForce, MUTE_MS } from "../../cluster/status/writable.ts";
import { type ClusterView, heardStandby, statusIfHeard } from "../cluster-view.ts";
import { type Lost, lost } from "./judgement.ts";

/**
 * Returns the verdict that the primary is lost if its commits wait, or would wait, for synchronous standbys
 * that run but cannot reach it. Those standbys could reach another member as their primary. Returns null
 * otherwise.
 */
export function judgeCommits(
  view: ClusterView,
  reign: Reign,
  status: Pick<MemberStatus, "checks" | "crowding">,
  primary: PrimaryStatus,
  name: string,
): Lost | null {
  const { commitWaitMs = null, standbys, walFromLsn } = primary;
  const { commitsMs, streamMs } = patienceOf(view.state.spec);
  // After an outage of the whole network there is a new leader, and the standbys are about to reconnect. So a
  // new leader waits before it judges.
  if (view.nowMs - view.leadingSinceMs < commitsMs - streamMs) return null;
  const apart = reign.cohort.standbyIds.filter((id) => {
    const standby = heardStandby(view, id);
    if (standby === null || isReceiving(standby)) return false;
    // The network is not to blame if the standby cannot replay the WAL that it has. The primary may then be
    // the only member with some acknowledged commits.
    if (standby.damagedAtLsn !== undefined) return false;
    // The network is not to blame either if the primary has removed the WAL that the standby needs. As a
    // successor, that standby would lack everything that was written since.
    if (standby.isReplayingOwnWal !== true && standby.receivedLsn < (walFromLsn ?? 0)) return false;
    // The standby itself must have received no WAL for `streamMs`. Until a moment ago, commits may have
    // waited for another reason, such as this standby's replay.
    return (standby.unfedMs ?? streamMs) >= streamMs;
  });
  const areLeft = standbys.filter(({ name, state }) => {
    const isApart = apart.some((id) => standbyNameOf(view.state, id) === name);
    return state === "streaming" && !isApart;
  });
  if (apart.length === 0 || areLeft.length > 0) return null;
  const receiveNothing = `${apart.map((id) => memberName(view.state, id)).join(", ")}: running, but receiving no WAL from ${name}`;
  if (commitWaitMs !== null && commitWaitMs >= commitsMs)
    return lost("commits-stalled", commitWaitMs, [
      `commits on ${name} have been waiting for standbys for ${renderDuration(commitWaitMs)}`,
      receiveNothing,
    ]);
  const needsStandbys = primary.synchronous.names !== "" && cohortInForce(view.state, reign, primary).k > 0;
  // Standbys fail to connect throughout a slow promotion or restart, which is no evidence about the network.
  const isOpenToThem = primary.isEstablished === true && !keepsStandbysOut(status);
  // A standby's status may be older than its reconnection, so the primary must also see no responsive
  // standby.
  const isAnyHeard = standbys.some(({ state, stuckMs = 0 }) => state === "streaming" && stuckMs < MUTE_MS);
  const unreachedMs = needsStandbys && isOpenToThem && !isAnyHeard ? triedInVainMs(view, reign, apart) : 0;
  if (unreachedMs < commitsMs) return null;
  return lost("commits-stalled", unreachedMs, [
    `commits on ${name} need a standby, and none has reached it for ${renderDuration(unreachedMs)}`,
    receiveNothing,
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
function triedInVainMs(view: ClusterView, reign: Reign, apart: readonly MemberId[]): number {
  const triedMs = reign.cohort.standbyIds.flatMap((id) => {
    const reason = statusIfHeard(view, id)?.reason;
    if (reason === undefined) return [];
    const isTrying = apart.includes(id) && (reason === "connecting" || reason === "streaming");
    return isTrying ? (heardStandby(view, id)?.unfedMs ?? 0) : 0;
  });
  return Math.min(...triedMs);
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
