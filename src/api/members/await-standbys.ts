/**
 * Before a request takes a standby out of service, it waits briefly if commits still need that standby and
 * another standby is about to start acknowledging them. For example, the former primary needs a moment after
 * a switchover until it acknowledges commits.
 */

import { whyNotSynchronous } from "../../cluster/failover/non-synchronous-standbys.ts";
import type { Member } from "../../cluster/member.ts";
import { type ClusterSnapshot, reachablePrimaryOf } from "../../decision/cluster-snapshot.ts";
import { reliableStandbyIds } from "../../decision/failover/prediction.ts";
import { OBSTACLE_POLL_MS, OBSTACLE_WAIT_MS_MAX } from "../failover/switchover-target.ts";
import type { ApiPorts } from "../http/ports.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

/**
 * Waits until none of `members` is both needed for commits and expected to be relieved by another standby, or
 * until the time limit has passed.
 * @returns the snapshot of the cluster at that moment.
 */
export async function awaitReplacementStandbys(
  ports: ApiPorts,
  members: readonly Member[],
  isNeeded: (snapshot: ClusterSnapshot, member: Member) => boolean,
): Promise<ClusterSnapshot> {
  const untilMs = ports.clock.nowMs() + OBSTACLE_WAIT_MS_MAX;
  for (;;) {
    const snapshot = readSnapshot(ports);
    const isWorthWaiting = members.some(
      (each) => isNeeded(snapshot, each) && isOtherStandbyExpected(snapshot, each),
    );
    if (!isWorthWaiting || ports.clock.nowMs() >= untilMs) return snapshot;
    await ports.clock.sleep(OBSTACLE_POLL_MS);
  }
}

function isOtherStandbyExpected(snapshot: ClusterSnapshot, { id }: Member): boolean {
  const { state } = snapshot;
  const [reign, primary] = [state.reign, reachablePrimaryOf(snapshot)];
  if (reign === null || primary === null) return false;
  const excludedIds = [id, reign.primaryId, ...reliableStandbyIds(snapshot, id)];
  return state.members.some(
    (other) =>
      other.kind === "data" &&
      !excludedIds.includes(other.id) &&
      whyNotSynchronous(state, reign.primaryId, other) === null,
  );
}
