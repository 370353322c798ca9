/** Whether the network between the primary and its standbys is interrupted. */
import { renderDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { MemberStatus, PrimaryStatus, StandbyStatus } from "../../cluster/observation.ts";
import { memberName, type Reign, standbyNameOf } from "../../cluster/state.ts";
import { cohortInForce, MUTE_MS } from "../../cluster/status/writable.ts";
import { type ClusterView, heardStandby, statusIfHeard } from "../cluster-view.ts";
import { type Lost, lost } from "./judgement.ts";

/** Commits wait, or would wait, although enough standbys run: they do not reach this primary, and would reach another member. */
export function judgeCommits(
  view: ClusterView,
  reign: Reign,
  status: Pick<MemberStatus, "checks" | "crowding">,
  primary: PrimaryStatus,
  name: string,
): Lost | null {
  const { commitWaitMs = null, standbys, walFromLsn } = primary;
  const { commitsMs, streamMs } = patienceOf(view.state.spec);
  // After an outage of the whole network there is a new leader, and the standbys are about to dial again.
  if (view.nowMs - view.leadingSinceMs < commitsMs - streamMs) return null;
  const apart = reign.cohort.standbyIds.filter((id) => {
    const standby = heardStandby(view, id);
    if (standby === null || isReceiving(standby)) return false;
    // The network is not to blame if the standby cannot replay what it has got. The primary may then be alone with acknowledged commits.
    if (standby.damagedAtLsn !== undefined) return false;
    // Nor is it if the primary has removed its WAL. A successor would lack all that came since.
    if (standby.isReplayingOwnWal !== true && standby.receivedLsn < (walFromLsn ?? 0)) return false;
    // Commits may have waited for something else until a moment ago, such as this standby's replay.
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
  // Standbys try in vain all through a slow promotion or restart, which says nothing of the network.
  const isOpenToThem = primary.isEstablished === true && !keepsStandbysOut(status);
  // A standby's status may be older than its return, so the primary has to miss it, too.
  const isAnyHeard = standbys.some(({ state, stuckMs = 0 }) => state === "streaming" && stuckMs < MUTE_MS);
  const unreachedMs = needsStandbys && isOpenToThem && !isAnyHeard ? triedInVainMs(view, reign, apart) : 0;
  if (unreachedMs < commitsMs) return null;
  return lost("commits-stalled", unreachedMs, [
    `commits on ${name} need a standby, and none has reached it for ${renderDuration(unreachedMs)}`,
    receiveNothing,
  ]);
}

/**
 * For how long every synchronous standby that is heard has tried to get WAL from the primary. A firewall or a lost route keeps the clients out
 * together with the standbys, so no commit waits there. A standby that is busy with something else, such as a rewind, may yet get through.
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

/** The primary is reached, and says why it lets no standby in. Each of these causes has a rule of its own. */
function keepsStandbysOut({ checks, crowding }: Pick<MemberStatus, "checks" | "crowding">): boolean {
  return (checks?.refusal ?? checks?.lockWait) !== undefined || crowding?.senders?.left === 0;
}

/** Data arrives. A connection to a dead host can stay open for long. */
function isReceiving({ walReceiver, isReplayingOwnWal }: StandbyStatus): boolean {
  return walReceiver !== null && walReceiver.silentMs === undefined && isReplayingOwnWal !== true;
}
