/**
 * Builds the API's explanation of what would happen if members were lost, including the data loss that an
 * operator could accept to let a held failover proceed.
 */

import { renderDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { describeForecast } from "../../cluster/failover/replay-forecast.ts";
import { memberName } from "../../cluster/state.ts";
import { isAllDataMissing } from "../../cluster/status/missing-data.ts";
import {
  adviceWithoutPrimary,
  type ClusterSnapshot,
  leaderActivityOf,
  reachablePrimaryOf,
  statusOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { describeAsyncCommitLoss } from "../../decision/failover/choose-successor.ts";
import { type ExplainedLoss, explain, REPLAY_SHOWN_MS_MIN } from "../../decision/failover/explain.ts";
import { lacksStandbys } from "../../decision/failover/failover-readiness.ts";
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
import { CANCELLED_LOSS_CLAUSE } from "./cancel-hold-texts.ts";
import { describeLossOffer } from "./describe-loss-offer.ts";
import type { ExplanationDocument } from "./failover-documents.ts";

export function describeExplanation(
  snapshot: ClusterSnapshot,
  lostIds: readonly MemberId[],
): ExplanationDocument {
  const nameOf = (id: MemberId) => memberName(snapshot.state, id);
  const { reign } = snapshot.state;
  const explained = explainWithCurrentState(snapshot, lostIds);
  const { detectionMs, writableAfterMs, loss, outcome, reason, isMajorityLeft } = explained;
  // Without a Raft majority no setting can be changed, so the only remedy for waiting commits is to restore
  // the majority.
  const cause = outcome === "commits-wait" && !isMajorityLeft ? "majority-lost" : reason;
  const remedyIfBlocked = outcome === "failover" && writableAfterMs === null ? DEGRADE_HINT : null;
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
    ifLost:
      lostIds.length > 0
        ? []
        : snapshot.state.members.map(({ id, name }) => {
            const singleLoss = explainWithCurrentState(snapshot, [id]);
            return {
              member: name,
              outcome: singleLoss.outcome,
              sentence: explanationSentenceOf(snapshot, singleLoss, [id]),
            };
          }),
    seenAgoMs: Object.fromEntries(
      [...snapshot.observations].map(([id, { statusAtMs }]) => [
        nameOf(id),
        Math.max(0, Math.round(snapshot.nowMs - statusAtMs)),
      ]),
    ),
  };
}

/**
 * Predicts the effect of losing these members, and corrects the prediction if the cluster already accepts no
 * writes.
 */
function explainWithCurrentState(snapshot: ClusterSnapshot, lostIds: readonly MemberId[]): ExplainedLoss {
  const predicted = withAsyncCommitLoss(snapshot, explain(snapshot, lostIds));
  const isBlocked = lostIds.length > 0 && lacksStandbys(snapshot, predicted.cohort, lostIds);
  const explained = isBlocked ? { ...predicted, writableAfterMs: null } : predicted;
  const { isWritable, reason } = writability(snapshot);
  const { reign, switchover } = snapshot.state;
  if (isWritable || reign === null || reign.fence !== null || lostIds.includes(reign.primaryId))
    return explained;
  // Writes have already stopped, so they do not continue, whichever other members are lost.
  const isDown = switchover === null && reachablePrimaryOf(snapshot) === null;
  const withoutPrimary = isDown ? explain(snapshot, [...lostIds, reign.primaryId]) : null;
  if (withoutPrimary !== null && LASTING_HOLD_REASONS.has(withoutPrimary.reason)) return withoutPrimary;
  if (!isDown && explained.outcome === "commits-wait") return explained;
  return { ...explained, outcome: "commits-wait", reason: null, detail: reason };
}

/**
 * Adds the possible loss of commits for which `synchronous_commit` is lowered. They wait for no standby, so
 * the rules of a failover do not cover them.
 */
function withAsyncCommitLoss(snapshot: ClusterSnapshot, explained: ExplainedLoss): ExplainedLoss {
  if (explained.outcome !== "failover" || explained.loss !== null) return explained;
  return { ...explained, loss: describeAsyncCommitLoss(reachablePrimaryOf(snapshot)) };
}

/** Checks whether the primary was last seen without the module that holds cancel requests. */
function isCancelUnheld(snapshot: ClusterSnapshot): boolean {
  const { reign } = snapshot.state;
  return reign !== null && statusOf(snapshot, reign.primaryId)?.cancelHold?.isLoaded === false;
}

/** The reasons for which a primary that is down is not replaced, whatever WAL the standbys have. */
const LASTING_HOLD_REASONS: ReadonlySet<string | null> = new Set(["paused", "crash-loop", "majority-lost"]);

/** Says why writes have stopped, or why it is unknown whether they have. */
function whyWritesAreNotSeen(snapshot: ClusterSnapshot): string {
  const { isUnknown, reason } = writability(snapshot);
  return `${isUnknown ? "It is unknown whether writes continue" : "Not writable now"}: ${reason}.`;
}

function explanationSentenceOf(
  snapshot: ClusterSnapshot,
  explained: ExplainedLoss,
  lostIds: readonly MemberId[],
): string {
  const { outcome, reason, detail, successorId, detectionMs, writableAfterMs, loss } = explained;
  if (isAllDataMissing(snapshot)) return whyWritesAreNotSeen(snapshot);
  const predictsWrites = outcome === "goes-on" || outcome === "commits-weaker";
  if (predictsWrites && writability(snapshot).isUnknown)
    return lostIds.length === 0
      ? whyWritesAreNotSeen(snapshot)
      : "The effect is unknown, because the primary's commits cannot be seen now.";
  const detailSuffix = detail === null ? "" : ` (${detail})`;
  const why = reason === null ? "" : `${REASONS[reason]}${detailSuffix}`;
  switch (outcome) {
    case "no-primary":
      return snapshot.state.following == null
        ? "There is no primary yet."
        : "This is a standby cluster: it replicates from a remote primary, and has no failover of its own.";
    case "goes-on":
      return `Writes continue${detailSuffix}.`;
    case "commits-weaker":
      return "Writes continue with fewer copies of each commit.";
    case "commits-wait":
      return reason === null ? whyWritesAreNotSeen(snapshot) : `Writes are blocked. ${why}`;
    case "held":
      return `No automatic failover: ${why}`;
    case "failover": {
      const name = successorId === null ? "nobody" : memberName(snapshot.state, successorId);
      const lossText =
        loss ?? (isCancelUnheld(snapshot) ? CANCELLED_LOSS_CLAUSE : "no acknowledged commit is lost");
      if (writableAfterMs === null)
        return `${name} takes over, but its commits are blocked until another standby is streaming; ${lossText}.`;
      const isFenced = snapshot.state.reign?.fence != null;
      const detectionText = isFenced
        ? ""
        : ` That includes ${renderDuration(detectionMs ?? 0)} to detect an unresponsive host; a crash is detected immediately.`;
      const replayTexts = explained.replay
        .filter(({ ms }) => ms >= REPLAY_SHOWN_MS_MIN)
        .map((each) => {
          const role = each.memberId === successorId ? "" : ", which must acknowledge commits,";
          return ` ${memberName(snapshot.state, each.memberId)}${role} ${describeForecast(each)}.`;
        });
      return `${name} takes over; writes stop for about ${renderDuration(writableAfterMs)}; ${lossText}.${detectionText}${replayTexts.join("")}`;
    }
  }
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
