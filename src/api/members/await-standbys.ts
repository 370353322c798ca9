/**
 * A request that takes a standby out of service waits briefly for another standby that is about to
 * acknowledge commits. The former primary is such a standby just after a switchover.
 */

import { whyOutside } from "../../cluster/failover/outside-cohort.ts";
import type { Member } from "../../cluster/member.ts";
import { ableToAcknowledge, type ClusterSnapshot, seenPrimary } from "../../decision/cluster-snapshot.ts";
import { PATIENCE_MS, POLL_MS } from "../failover/switchover-target.ts";
import type { ApiPorts } from "../http/ports.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

/**
 * Waits until commits need none of `members`, or no other standby is expected to replace them, or the time is
 * over.
 * @returns the snapshot of the cluster at that moment.
 */
export async function awaitStandbys(
  ports: ApiPorts,
  members: readonly Member[],
  isNeeded: (snapshot: ClusterSnapshot, member: Member) => boolean,
): Promise<ClusterSnapshot> {
  const untilMs = ports.clock.nowMs() + PATIENCE_MS;
  for (;;) {
    const snapshot = readSnapshot(ports);
    const mayPass = members.some((each) => isNeeded(snapshot, each) && isOtherExpected(snapshot, each));
    if (!mayPass || ports.clock.nowMs() >= untilMs) return snapshot;
    await ports.clock.sleep(POLL_MS);
  }
}

function isOtherExpected(snapshot: ClusterSnapshot, { id }: Member): boolean {
  const { state } = snapshot;
  const [reign, primary] = [state.reign, seenPrimary(snapshot)];
  if (reign === null || primary === null) return false;
  const known = [id, reign.primaryId, ...ableToAcknowledge(snapshot, reign, primary)];
  return state.members.some(
    (other) =>
      other.kind === "data" &&
      !known.includes(other.id) &&
      whyOutside(state, reign.primaryId, other) === null,
  );
}
