/** Whether the network between the primary and its standbys is interrupted. */
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { PrimaryStatus, StandbyStatus } from "../../cluster/observation.ts";
import { memberName, type Reign, standbyNameOf } from "../../cluster/state.ts";
import { type ClusterView, heardStandby } from "../cluster-view.ts";
import { type Lost, lost } from "./judgement.ts";

/** Commits wait although enough standbys run: they do not reach this primary, and would reach another member. */
export function judgeCommits(
  view: ClusterView,
  reign: Reign,
  { commitWaitMs = null, standbys, walFromLsn }: PrimaryStatus,
  name: string,
): Lost | null {
  const { commitsMs, streamMs } = patienceOf(view.state.spec);
  if (commitWaitMs === null || commitWaitMs < commitsMs) return null;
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
  return lost("commits-stalled", commitWaitMs, [
    `commits on ${name} have been waiting for standbys for ${Math.round(commitWaitMs)} ms`,
    `${apart.map((id) => memberName(view.state, id)).join(", ")} run, and receive nothing from it`,
  ]);
}

/** Data arrives. A connection to a dead host can stay open for long. */
function isReceiving({ walReceiver, isReplayingOwnWal }: StandbyStatus): boolean {
  return walReceiver !== null && walReceiver.silentMs === undefined && isReplayingOwnWal !== true;
}
