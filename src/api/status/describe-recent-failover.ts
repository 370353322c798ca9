/**
 * Summarizes the last failover in a few sentences, for an operator who opens `status` or the console within a
 * day of it.
 */

import { renderDuration } from "../../base/duration.ts";
import { isFailover } from "../../cluster/failover/failover-history.ts";
import { writeDowntimeMsOf } from "../../cluster/failover/write-downtime.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { isReason, REASONS } from "../../decision/reasons.ts";
import { describeCancelledLoss } from "../failover/describe-cancel-hold.ts";
import { titleOfChange } from "../failover/failover-steps.ts";
import { toInstant, toWholeSecondInstant } from "../http/instant.ts";
import type { ClusterDocument } from "./cluster-documents.ts";

const RECENT_FAILOVER_MS = 24 * 3_600_000;

export function describeRecentFailover(
  { failovers = [], reign }: ClusterState,
  wallMs: number,
): NonNullable<ClusterDocument["recentFailover"]> | null {
  const record = failovers.findLast(isFailover);
  if (record === undefined || wallMs - record.atMs > RECENT_FAILOVER_MS) return null;
  const { number, to, atMs, reason, loss, lost } = record;
  const latestRecord = failovers.at(-1);
  const downtimeMs = writeDowntimeMsOf(failovers, record);
  const { count = 0, first = [] } = lost?.emptied ?? {};
  const more = count > first.length ? `, and ${count - first.length} more` : "";
  // A loss may come to light only after the next failover.
  const earlierLoss = failovers.findLast(
    (each) => each.guaranteed !== undefined && each.loss !== null && wallMs - each.atMs <= RECENT_FAILOVER_MS,
  );
  const cancelledLoss = describeCancelledLoss(record);
  // A restore is recorded as a failover whose loss an operator has accepted.
  const isRestore = reign?.tookOverAt?.isRestored === true && reign.tookOverAt.epoch === record.nextEpoch;
  const sentences = [
    `${isRestore ? `Restore with ${to} as the new primary` : titleOfChange(record)} at ${toWholeSecondInstant(atMs)}${to === null ? ", not finished" : ""}.`,
    !isRestore && isReason(reason) && `Cause at that time: ${REASONS[reason]}`,
    downtimeMs !== null && `Writes were unavailable for ${renderDuration(downtimeMs)}.`,
    loss !== null && `Acknowledged commits may have been lost: ${loss}.`,
    cancelledLoss,
    loss === null &&
      to !== null &&
      (earlierLoss === undefined
        ? cancelledLoss === null && "No synchronous commit was lost."
        : `Failover ${earlierLoss.number} may have lost acknowledged commits: ${earlierLoss.loss}.`),
    count > 0 && `These unlogged tables were emptied: ${first.join(", ")}${more}.`,
    latestRecord?.to != null &&
      latestRecord.to !== to &&
      `Since then ${latestRecord.to} has become primary by a planned change.`,
  ];
  return { number, at: toInstant(atMs), text: sentences.filter(Boolean).join(" ") };
}
