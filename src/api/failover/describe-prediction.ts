/** Puts the prediction for lost members into words. */
import { renderDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { describeForecast } from "../../cluster/failover/replay-forecast.ts";
import { memberName } from "../../cluster/state.ts";
import { isAllDataMissing } from "../../cluster/status/missing-data.ts";
import { type ClusterSnapshot, statusOf, writability } from "../../decision/cluster-snapshot.ts";
import { type ExplainedLoss, REPLAY_SHOWN_MS_MIN } from "../../decision/failover/explain.ts";
import { predictLoss } from "../../decision/failover/prediction.ts";
import { REASONS } from "../../decision/reasons.ts";
import { CANCELLED_LOSS_CLAUSE } from "./cancel-hold-texts.ts";
import type { PredictionDocument } from "./prediction-document.ts";

/** Returns, for each member, what happens if it alone is lost. */
export function describeEachLoss(snapshot: ClusterSnapshot): PredictionDocument[] {
  return snapshot.state.members.map(({ id, name }) => {
    const predicted = predictLoss(snapshot, [id]);
    const { outcome, writes, successorId, writableAfterMs, loss } = predicted;
    const successor = successorId === null ? null : memberName(snapshot.state, successorId);
    const sentence = explanationSentenceOf(snapshot, predicted, [id]);
    return { member: name, outcome, writes, successor, writableAfterMs, loss, sentence };
  });
}

/** Checks whether the primary was last seen without the module that holds cancel requests, or was never seen. */
function isCancelUnheld(snapshot: ClusterSnapshot): boolean {
  const { reign } = snapshot.state;
  if (reign === null) return false;
  const status = statusOf(snapshot, reign.primaryId);
  return status === null || status.cancelHold?.isLoaded === false;
}

/** Says why writes have stopped, or why it is unknown whether they have. */
export function whyWritesAreNotSeen(snapshot: ClusterSnapshot): string {
  const { isUnknown, reason } = writability(snapshot);
  return `${isUnknown ? "It is unknown whether writes continue" : "Not writable now"}: ${reason}.`;
}

export function explanationSentenceOf(
  snapshot: ClusterSnapshot,
  explained: ExplainedLoss,
  lostIds: readonly MemberId[],
): string {
  const { outcome, reason, detail, successorId, detectionMs, writableAfterMs, loss } = explained;
  if (isAllDataMissing(snapshot)) return whyWritesAreNotSeen(snapshot);
  const predictsWrites = outcome === "goes-on" || outcome === "commits-weaker";
  if (predictsWrites && lostIds.length === 0 && writability(snapshot).isUnknown)
    return whyWritesAreNotSeen(snapshot);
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
    case "unknown":
      return `The effect is unknown: ${detail}.`;
    case "held":
      return `No automatic failover: ${why}`;
    case "failover": {
      const name = successorId === null ? "nobody" : memberName(snapshot.state, successorId);
      const lossText =
        loss ?? (isCancelUnheld(snapshot) ? CANCELLED_LOSS_CLAUSE : "no acknowledged commit is lost");
      if (writableAfterMs === null && detail !== null) return `Writes are blocked: ${detail}.`;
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
