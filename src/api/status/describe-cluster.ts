/** Builds the document of `GET /v1/cluster`. */

import type { MemberId } from "../../base/ids.ts";
import type { SyncStandbys } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import {
  adviceWithoutPrimary,
  type ClusterSnapshot,
  leaderActivityOf,
  statusOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { predictLoss } from "../../decision/failover/prediction.ts";
import { holdRemedyOf } from "../../decision/hold-remedies.ts";
import { isReason } from "../../decision/reasons.ts";
import { describeArchive } from "../backup/describe-archive.ts";
import { describeJob } from "../backup/describe-jobs.ts";
import { isStanzaPending } from "../backup/describe-stanza.ts";
import { describeEachLoss } from "../failover/describe-prediction.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describeMember } from "../members/describe-member.ts";
import { finishableUpgradeOf } from "../members/describe-releases.ts";
import { describeRestartWindow } from "../members/describe-window.ts";
import { describeSite } from "../site/describe-site.ts";
import type { ClusterDocument, ScheduledSwitchoverDocument } from "./cluster-documents.ts";
import { remedyForObstacles } from "./describe-obstacles.ts";
import { describeRecentFailover } from "./describe-recent-failover.ts";
import { describeAdvice, describeWarnings } from "./warnings.ts";

export function describeCluster(
  snapshot: ClusterSnapshot,
  ports: Pick<ApiPorts, "name" | "outage" | "clock">,
  consistency: "local" | "linearizable",
): ClusterDocument {
  const { name: answeredBy, clock } = ports;
  const { state, raft } = snapshot;
  const { reign, switchover } = state;
  const { isWritable, isUnknown, reason } = writability(snapshot);
  const outage = isWritable ? null : ports.outage();
  const upgrade = finishableUpgradeOf(snapshot);
  const site = describeSite(snapshot, clock.wallMs());
  return {
    clusterId: state.clusterId,
    name: state.name,
    generation: state.generation,
    isInitialized: state.initialization !== null,
    systemIdentifier: state.systemIdentifier,
    isWritable,
    ...(isUnknown && { isWritableUnknown: isUnknown }),
    ...(reign !== null && statusOf(snapshot, reign.primaryId)?.readOnly?.file != null
      ? { isReadOnlyByDefault: true as const }
      : {}),
    writableReason: reason,
    unwritableSince: outage === null ? null : { at: toInstant(outage.sinceMs), isExact: outage.isExact },
    isCutOff: isCutOff(snapshot),
    reign:
      reign === null
        ? null
        : {
            epoch: reign.epoch,
            primary: memberName(state, reign.primaryId),
            since: toInstant(reign.appointedAtWallMs),
            reason: reign.reason,
            timeline: reign.lineage?.timeline ?? null,
            cohort: describeSyncStandbys(snapshot, reign.cohort),
            pendingCohort:
              reign.pendingCohort === null ? null : describeSyncStandbys(snapshot, reign.pendingCohort),
            fence:
              reign.fence === null
                ? null
                : { reason: reign.fence.reason, since: toInstant(reign.fence.fencedAtWallMs) },
          },
    ...(site === null ? {} : { site }),
    durability: { ...state.spec.durability },
    ...(state.spec.placement && { preferredZone: state.spec.placement.preferredZone }),
    raft: {
      leader: raft.leaderId === null ? null : memberName(state, raft.leaderId),
      role: raft.role,
      term: raft.term,
      commitIndex: raft.commitIndex,
      voters: raft.voterIds.map((id) => memberName(state, id)),
      learners: raft.config.learners.map((id) => memberName(state, id)),
    },
    decision: describeDecision(snapshot),
    members: state.members.map((member) => describeMember(snapshot, member)),
    switchover:
      switchover === null
        ? null
        : {
            operationId: switchover.operationId,
            to: memberName(state, switchover.targetId),
            phase: reign?.fence == null ? "stop" : "appoint",
          },
    scheduledSwitchover: describeScheduledSwitchover(state),
    ...describeRestartWindow(state, clock.wallMs()),
    pauses: (state.pauses ?? []).map(({ reason }) => reason),
    archive: describeArchive(snapshot),
    ...(isStanzaPending(snapshot) ? { isStanzaPending: true } : {}),
    backup: describeJob(state, "backup", clock.wallMs()),
    rehearsal: describeJob(state, "rehearsal", clock.wallMs()),
    ...(state.isDrill === true ? { isDrill: true } : {}),
    warnings: describeWarnings(snapshot, toInstant(clock.wallMs())),
    ifLost: describeEachLoss(snapshot),
    recentFailover: describeRecentFailover(state, clock.wallMs()),
    advice: describeAdvice(snapshot),
    upgradeFinishesAt: upgrade === null ? null : toInstant(upgrade.finishesAtMs),
    runningOperations: state.operations.filter(({ status }) => status === "running").map(({ id }) => id),
    failoverCount: state.failoverCount,
    switchoverCount: state.switchoverCount,
    freshness: { consistency, index: snapshot.appliedIndex, answeredBy },
  };
}

/**
 * Checks whether this member has no Raft leader and cannot reach a majority of the voters. Without a leader,
 * `isConnected` reflects this member's own connections.
 */
function isCutOff({ raft, selfId, observations }: ClusterSnapshot): boolean {
  const isDisconnected = (id: MemberId) => id !== selfId && observations.get(id)?.isConnected !== true;
  return raft.leaderId === null && 2 * raft.voterIds.filter(isDisconnected).length > raft.voterIds.length;
}

/** Describes the scheduled switchover. Returns null if none is scheduled. */
export function describeScheduledSwitchover(state: ClusterState): ScheduledSwitchoverDocument | null {
  const scheduled = state.scheduledSwitchover;
  if (scheduled == null) return null;
  const { id, primaryId, targetId, dueAtMs, by, atMs } = scheduled;
  return {
    id,
    at: toInstant(dueAtMs),
    from: memberName(state, primaryId),
    to: targetId === null ? null : memberName(state, targetId),
    by,
    askedAt: toInstant(atMs),
  };
}

/**
 * How long the leader must have been waiting (a *hold*) before a remedy is shown. An ordinary failover is
 * over by then, and an operator who acted earlier would only disturb it. The leader's `heldMs` stops counting
 * at this value.
 */
const ADVICE_AFTER_MS = 5_000;

/** Describes the decision that the leader reports, and what an operator can do about it. */
function describeDecision(snapshot: ClusterSnapshot): ClusterDocument["decision"] {
  const { leaderId } = snapshot.raft;
  const leading = leaderActivityOf(snapshot);
  if (leaderId === null || leading === null) return null;
  const { heldMs, returnWaits: _inWarning, ...reported } = leading;
  const remedy = heldMs < ADVICE_AFTER_MS ? null : remedyForHold(snapshot, leading.reason);
  return { by: memberName(snapshot.state, leaderId), ...reported, wayOut: remedy };
}

/**
 * Returns the remedy for the reason why the leader is waiting, or null if there is none. Whether the remedy
 * suggests accepting data loss depends on the same explanation that `guacamole failover --accept-loss`
 * requests.
 */
export function remedyForHold(snapshot: ClusterSnapshot, reason: string): string | null {
  if (reason === "not-initialized") return `${adviceWithoutPrimary(snapshot)}.`;
  const hasRemedy = isReason(reason) && holdRemedyOf(reason, true) !== null;
  const remedy = hasRemedy ? holdRemedyOf(reason, predictLoss(snapshot, []).offer !== null) : null;
  return remedyForObstacles(snapshot, reason, remedy);
}

export function describeSyncStandbys(
  snapshot: ClusterSnapshot,
  syncStandbys: SyncStandbys,
): { standbys: string[]; k: number } {
  return {
    standbys: syncStandbys.standbyIds.map((id) => memberName(snapshot.state, id)).sort(),
    k: syncStandbys.k,
  };
}
