/** The warnings about the service as a whole: no writes, no failover, and members that do not respond. */
import { heardStatus } from "../../cluster/monitoring/hearing.ts";
import { isPausedForUpgrade } from "../../cluster/site/exchange.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, writability } from "../../decision/cluster-snapshot.ts";
import { failoverReadiness } from "../../decision/failover/failover-readiness.ts";
import type { Warning } from "./warning.ts";

/**
 * A cluster that is still being set up has neither writes nor a failover, which needs no warning.
 *
 * @param isQuorumLost the warning `majority-lost` stands, and says already that there is no failover.
 */
export function describeService(snapshot: ClusterSnapshot, isQuorumLost: boolean): Warning[] {
  const { state, selfId } = snapshot;
  const { reign, operations } = state;
  if (reign === null || operations.some(({ kind, status }) => kind === "initialize" && status === "running"))
    return [];
  const writes = writability(snapshot);
  const failover = isQuorumLost ? null : failoverReadiness(snapshot);
  const found: Warning[] = [];
  if (!writes.isWritable)
    found.push({
      code: "not-writable",
      reporters: [],
      text: `The cluster accepts no writes${isQuorumLost ? `, as far as ${memberName(state, selfId)} can tell` : ""}: ${writes.reason}.`,
      hint: "'guacamole explain' shows what the cluster is waiting for, and what you can do.",
    });
  // The pause of a major upgrade has stopped the standbys on purpose, and the warning above says so.
  if (failover?.isPossible === false && (writes.isWritable || !isPausedForUpgrade(state))) {
    const down = unreachableNames(snapshot).join(", ");
    found.push({
      code: "no-failover",
      reporters: [],
      text: `The cluster would not recover by itself from a failure of its current primary${down === "" ? "" : `, while ${down} cannot be reached`}. ${failover.reason}`,
      hint: `${down === "" ? "" : `Bring ${down} back. `}'guacamole explain --lost ${memberName(state, reign.primaryId)}' shows what would happen if the primary failed now.`,
    });
  }
  return found;
}

export function describeUnreachable(snapshot: ClusterSnapshot): Warning[] {
  return unreachableNames(snapshot).map((name) => ({
    code: "member-unreachable",
    member: name,
    text: `The member ${name} cannot be reached.`,
    hint: `Check that its host is up, and that guacamole runs there ('systemctl status guacamole'). If the host is lost for good: 'guacamole member replace ${name}'.`,
  }));
}

/** A host that an operator took out of service has a warning of its own. */
function unreachableNames(snapshot: ClusterSnapshot): readonly string[] {
  return snapshot.state.members
    .filter(({ id, stopped }) => id !== snapshot.selfId && stopped?.isHostAway !== true)
    .filter(({ id }) => heardStatus(snapshot, id) === null)
    .map(({ name }) => name);
}
