/**
 * Warnings about the service as a whole: the cluster accepts no writes, could not fail over, or has members
 * that do not respond.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { currentStatusOf } from "../../cluster/monitoring/current-status.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isPausedForUpgrade } from "../../cluster/site/exchange.ts";
import { mayDegradeQuorum } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import {
  type ClusterSnapshot,
  hasOpenStream,
  lacksStatusWithoutLeader,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { dataMembers } from "../../decision/cluster-view.ts";
import type { ExplainedLoss } from "../../decision/failover/explain.ts";
import { predictLoss, predictPrimaryLoss } from "../../decision/failover/prediction.ts";
import { voterOfPair } from "../../decision/members/pair.ts";
import { REASONS } from "../../decision/reasons.ts";
import { quoteConnectionFailures } from "./describe-connection-failures.ts";
import type { Warning } from "./warning.ts";

/**
 * Warns if the cluster accepts no writes or could not fail over. Both are normal, and give no warning, while
 * the cluster is still being initialized.
 *
 * @param isQuorumLost is true if the warning `majority-lost` is shown, which already says that no failover is
 * possible.
 */
export function describeAvailabilityProblems(snapshot: ClusterSnapshot, isQuorumLost: boolean): Warning[] {
  const { state, selfId } = snapshot;
  const { reign, operations } = state;
  if (reign === null || operations.some(({ kind, status }) => kind === "initialize" && status === "running"))
    return [];
  const writes = writability(snapshot);
  const failover = isQuorumLost ? null : predictPrimaryLoss(snapshot);
  const warnings: Warning[] = [];
  if (!writes.isWritable)
    warnings.push({
      code: "not-writable",
      reporters: [],
      text: writes.isUnknown
        ? `It is unknown whether the cluster accepts writes: ${writes.reason}.`
        : `The cluster accepts no writes${isQuorumLost ? `, as far as ${memberName(state, selfId)} can tell` : ""}: ${writes.reason}.`,
      hint: "'guacamole explain' shows what the cluster is waiting for, and what you can do.",
    });
  // While a major upgrade pauses writes, the standbys are stopped on purpose, and the warning `not-writable`
  // already explains that.
  if (failover === null || (!writes.isWritable && isPausedForUpgrade(state))) return warnings;
  const voterId = voterOfPair(state, snapshot.raft.voterIds);
  if (voterId !== null) return [...warnings, describePair(snapshot, reign, voterId, failover)];
  // An unknown answer keeps the warning too, because its end would be reported as a recovery.
  if (failover.writes !== "available") {
    const lacksThirdServer =
      failover.outcome === "failover" && failover.detail === null && dataMembers(state).length === 2;
    const unreachableList = unreachableMembers(snapshot)
      .map(({ name }) => name)
      .join(", ");
    warnings.push({
      code: "no-failover",
      reporters: [],
      text:
        failover.writes === "unknown"
          ? `It is unknown whether the cluster would recover by itself from a failure of its current primary: ${failover.detail}.`
          : `The cluster would not recover by itself from a failure of its current primary${unreachableList === "" ? "" : `, while ${unreachableList} cannot be reached`}. ${whyWritesStayBlocked(snapshot, reign, failover)}`,
      hint: `${unreachableList === "" ? "" : `Bring ${unreachableList} back. `}${lacksThirdServer ? `${DEGRADE_HINT} ` : ""}'guacamole explain --lost ${memberName(state, reign.primaryId)}' shows what would happen if the primary failed now.`,
    });
  }
  return warnings;
}

/** Returns a sentence on why writes would not resume after the loss of the primary. */
function whyWritesStayBlocked(
  { state }: ClusterSnapshot,
  reign: EpochState,
  { reason, detail, successorId }: ExplainedLoss,
): string {
  const primary = memberName(state, reign.primaryId);
  if (successorId !== null)
    return detail === null
      ? `${memberName(state, successorId)} would take over, but its commits would be blocked: too few standbys would be left.`
      : `${detail}.`;
  if (reason === "majority-lost")
    return `If the primary ${primary} fails, too few voting members are left for a quorum.`;
  if (reason === "waiting-for-pledges" && reign.cohort.k === 0 && reign.cohort.isLeased !== true)
    return `Commits wait for no standby, so only the primary ${primary} is sure to have them all.`;
  const why = reason === null ? "No member could take over." : REASONS[reason];
  const sentence = `If the primary ${primary} is lost, no standby is promoted. ${why}`;
  return detail === null ? sentence : `${sentence} (${detail})`;
}

export const DEGRADE_HINT =
  "'guacamole topology set --on-quorum-loss degrade' lets commits continue with fewer copies.";

/**
 * Names the hosts of a pair whose loss would stop writes. There always is one, because nothing can be decided
 * without the only voter, even if that is the standby.
 */
function describePair(
  snapshot: ClusterSnapshot,
  reign: EpochState,
  voterId: MemberId,
  failover: ExplainedLoss,
): Warning {
  const { state } = snapshot;
  const { primaryId } = reign;
  const stopsWrites = (id: MemberId) => predictLoss(snapshot, [id]).writes !== "available";
  const names = state.members.filter(({ id }) => stopsWrites(id)).map(({ name }) => name);
  const isPrimaryVoter = voterId === primaryId;
  const voter = `the ${isPrimaryVoter ? "primary" : "standby"} ${memberName(state, voterId)}`;
  const moveHint = ` 'guacamole member promote-voter ${memberName(state, primaryId)}' moves the vote to the primary.`;
  const obstacle =
    isPrimaryVoter || failover.writes !== "blocked"
      ? ""
      : ` ${whyWritesStayBlocked(snapshot, reign, failover)}`;
  return {
    code: "no-failover",
    reporters: [],
    text: `Writes stop if the host of ${names.join(" or ")} is lost. Of two members only one votes, and that is ${voter}.${obstacle}`,
    hint: `Add a witness on a third host.${isPrimaryVoter ? "" : moveHint}${mayDegradeQuorum(state.spec) ? "" : ` ${DEGRADE_HINT}`}`,
  };
}

export function describeUnreachableMembers(snapshot: ClusterSnapshot): Warning[] {
  const { raft, selfId } = snapshot;
  return unreachableMembers(snapshot).map((member) => {
    // Members learn of each other through the leader, so its connection is the one that counts.
    const observerId = raft.leaderId === null || raft.leaderId === member.id ? selfId : raft.leaderId;
    const { quote, clockHint } = quoteConnectionFailures(snapshot, observerId, [member]);
    return {
      code: "member-unreachable",
      member: member.name,
      text: `The member ${member.name} cannot be reached.${quote}`,
      // A member that takes part in a TLS handshake is neither down nor cut off.
      hint: clockHint.trimEnd() || hintForUnreachable(snapshot, member, observerId),
    };
  });
}

/**
 * Advises on a silent member, which looks the same whether it is down or cut off. A replacement is offered
 * only if a leader could carry it out, and nothing shows that the member's server still runs.
 */
function hintForUnreachable(
  snapshot: ClusterSnapshot,
  { id, name, peerAddress }: Member,
  observerId: MemberId,
): string {
  const { state, raft } = snapshot;
  const checks = `that guacamole runs there ('systemctl status guacamole'), and that the network lets ${memberName(state, observerId)} reach ${peerAddress} ('guacamole member hosts').`;
  if (hasOpenStream(snapshot, id))
    return `Its PostgreSQL still has a replication connection, so it may only be cut off. Check ${checks}`;
  const replacement =
    raft.leaderId === null ? "" : ` If the host is lost for good: 'guacamole member replace ${name}'.`;
  return `It is unknown whether it is down or cut off. Check that its host is up, ${checks}${replacement}`;
}

/**
 * Returns the other members that do not respond. Hosts in maintenance mode are left out, because they have a
 * separate warning.
 */
function unreachableMembers(snapshot: ClusterSnapshot): readonly Member[] {
  return snapshot.state.members
    .filter(({ id, stopped }) => id !== snapshot.selfId && stopped?.isHostAway !== true)
    .filter(({ id }) => currentStatusOf(snapshot, id) === null && !lacksStatusWithoutLeader(snapshot, id));
}
