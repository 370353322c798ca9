/**
 * Builds the API's explanation of what would happen if members were lost, including the data loss that an
 * operator could accept to let a held failover proceed.
 */

import type { MemberId } from "../../base/ids.ts";
import { mayDegradeQuorum } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import { isAllDataMissing } from "../../cluster/status/missing-data.ts";
import {
  adviceWithoutPrimary,
  type ClusterSnapshot,
  leaderActivityOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { predictLoss } from "../../decision/failover/prediction.ts";
import { holdRemedyOf } from "../../decision/hold-remedies.ts";
import { REASONS } from "../../decision/reasons.ts";
import { explainArchive } from "../backup/describe-archive.ts";
import { toInstant } from "../http/instant.ts";
import { describeConsumersLostByFailover } from "../replication/describe-consumers.ts";
import { describeSyncStandbys, remedyForHold } from "../status/describe-cluster.ts";
import { remedyForObstacles } from "../status/describe-obstacles.ts";
import { describeRecentFailover } from "../status/describe-recent-failover.ts";
import { DEGRADE_HINT } from "../status/describe-service.ts";
import { describeWarnings } from "../status/warnings.ts";
import { describeLossOffer } from "./describe-loss-offer.ts";
import { describeEachLoss, explanationSentenceOf, whyWritesAreNotSeen } from "./describe-prediction.ts";
import type { ExplanationDocument } from "./failover-documents.ts";

export function describeExplanation(
  snapshot: ClusterSnapshot,
  lostIds: readonly MemberId[],
): ExplanationDocument {
  const nameOf = (id: MemberId) => memberName(snapshot.state, id);
  const { reign } = snapshot.state;
  const explained = predictLoss(snapshot, lostIds);
  const { detectionMs, writableAfterMs, loss, outcome, reason, isMajorityLeft } = explained;
  // Without a Raft majority no setting can be changed, so the only remedy for waiting commits is to restore
  // the majority.
  const cause = outcome === "commits-wait" && !isMajorityLeft ? "majority-lost" : reason;
  const remedyIfBlocked =
    outcome === "failover" &&
    writableAfterMs === null &&
    explained.detail === null &&
    !mayDegradeQuorum(snapshot.state.spec)
      ? DEGRADE_HINT
      : null;
  const usualRemedy = cause === null ? remedyIfBlocked : holdRemedyOf(cause, explained.offer !== null);
  const isAboutPresentState = lostIds.length === 0;
  const wayOut =
    isAboutPresentState && cause !== null ? remedyForObstacles(snapshot, cause, usualRemedy) : usualRemedy;
  const writabilityNow = writability(snapshot);
  const isHeldNow =
    outcome === "held" && isAboutPresentState && reign?.fence === null && !writabilityNow.isWritable;
  const notWritablePrefix =
    isHeldNow && !isAllDataMissing(snapshot) ? `${whyWritesAreNotSeen(snapshot)} ` : "";
  return {
    lost: lostIds.map(nameOf),
    outcome,
    writes: explained.writes,
    ...(writabilityNow.isUnknown && { isWritableUnknown: writabilityNow.isUnknown }),
    sentence: `${notWritablePrefix}${explanationSentenceOf(snapshot, explained, lostIds)}`,
    reason,
    reasonText: reason === null ? null : REASONS[reason],
    wayOut: reason === "not-initialized" ? `${adviceWithoutPrimary(snapshot)}.` : wayOut,
    isMajorityLeft,
    primary: reign === null ? null : nameOf(reign.primaryId),
    successor: explained.successorId === null ? null : nameOf(explained.successorId),
    cohort: explained.cohort === null ? null : describeSyncStandbys(snapshot, explained.cohort),
    passedOver: explained.passedOver.map((each) => ({
      member: nameOf(each.memberId),
      reason: each.reason,
    })),
    detectionMs,
    writableAfterMs,
    replay: explained.replay.map(({ memberId, ...forecast }) => ({ member: nameOf(memberId), ...forecast })),
    loss,
    lossOffer: isAboutPresentState ? describeLossOffer(snapshot, explained) : null,
    archive: explainArchive(snapshot),
    consumersLost: describeConsumersLostByFailover(snapshot),
    leader: describeLeader(snapshot),
    recentFailover: describeRecentFailover(snapshot.state, snapshot.nowWallMs),
    ...(isAboutPresentState ? { warnings: describeWarnings(snapshot, toInstant(snapshot.nowWallMs)) } : {}),
    ifLost: isAboutPresentState ? describeEachLoss(snapshot) : [],
    seenAgoMs: Object.fromEntries(
      [...snapshot.observations].map(([id, { statusAtMs }]) => [
        nameOf(id),
        Math.max(0, Math.round(snapshot.nowMs - statusAtMs)),
      ]),
    ),
  };
}

function describeLeader(snapshot: ClusterSnapshot): ExplanationDocument["leader"] {
  const { leaderId } = snapshot.raft;
  const leading = leaderActivityOf(snapshot);
  if (leaderId === null || leading === null) return null;
  const { reason, text } = leading;
  return {
    by: memberName(snapshot.state, leaderId),
    reason,
    text,
    wayOut: remedyForHold(snapshot, reason),
  };
}
