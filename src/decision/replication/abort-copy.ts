/**
 * Decides when a running clone or rewind (a *copy*) is aborted: when it makes no progress, or when an
 * operator wants something else. A copy that makes progress has no time limit.
 */

import { isSameAddress } from "../../base/same-address.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { isDataToBeReplaced } from "../../cluster/member.ts";
import { PHASE_AWAITING_CHECKPOINT, PHASE_LISTING_FILES } from "../../cluster/replication/copy-status.ts";
import { memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import type { Plan } from "../plan.ts";
import { observedSourcePrimary } from "../site/follow-source.ts";
import { latestReinitOf } from "./failed-copies.ts";
import { hasRecentContact, memberAt } from "./stream-peers.ts";

export interface RunningCopy {
  readonly kind: "clone" | "rewind";
  readonly phase: string;
  /**
   * The server that is being copied. Null for a clone from a backup, which has its own limits
   * (`clone-from-backup.ts`), or if the source cannot be determined.
   */
  readonly source: Upstream | null;
  /**
   * For how long the copying program has made no progress. `workedMs` is how long it had worked before that.
   */
  readonly stillMs: number;
  readonly workedMs: number;
  /** For how long the source's host has been reachable without interruption. */
  readonly heardMs: number;
  /** The id of the member's latest `member reinit` operation when the copy started. */
  readonly reinitId: string | null;
  /** True if the cluster state asked for the member's data to be replaced at some time during the copy. */
  readonly wasReinitRequested: boolean;
}

/**
 * The minimum time without progress before a copy is aborted, because the next attempt starts from scratch.
 */
const STALL_MS_MIN = 10_000;
/** The minimum time without progress before a copy is aborted although its source's host is reachable. */
const REACHABLE_SOURCE_STALL_MS_MIN = 30_000;
/**
 * A copy may also be without progress for this fraction of the time that it has worked, so that hours of work
 * are not discarded for a pause of minutes.
 */
const TOLERATED_STALL_FRACTION = 0.1;
/**
 * The limit on the time without progress that applies even while the copy waits for the source's checkpoint.
 * The checkpoint continues when the copy is aborted, so the next attempt waits only for the remainder.
 */
const STALL_MS_MAX = 30 * 60_000;
/**
 * A clone waits for an unresponsive source for as long as it has worked, up to this limit, which is the
 * longest outage that its connection survives.
 */
const OUTAGE_MS_MAX = 2 * 60_000;
/**
 * After this time without contact, the source's host is regarded as unreachable. A shorter outage delays TCP
 * by less than any limit in this file.
 */
const UNREACHABLE_AFTER_MS = 3_000;

/**
 * Returns why an operator no longer wants the running copy, or null if the copy is still wanted.
 * @param plan the plan that the member has just decided on.
 */
export function whyCopyUnwanted(view: MemberView, plan: Plan, copy: RunningCopy): string | null {
  const { state, selfId, postgres, promises } = view;
  const member = memberById(state, selfId);
  if (plan.reason === "stopped-by-operator" || plan.reason === "stopping") return "the member is stopped";
  if (copy.kind === "rewind")
    return isDataToBeReplaced(member, promises.dataId, view.hasAside) ? "a new clone is requested" : null;
  const hasData = postgres.kind !== "absent" && view.needsClone === null;
  if (copy.wasReinitRequested && member?.data === "ready" && hasData) return "the new clone is cancelled";
  // A new `member reinit` does not abort a clone that makes progress, because that clone already does what
  // the operator asks for.
  const hasNewReinit = (latestReinitOf(view)?.id ?? copy.reinitId) !== copy.reinitId;
  return hasNewReinit && copy.stillMs >= STALL_MS_MIN
    ? "it makes no progress, and a new clone is requested"
    : null;
}

/** Checks whether the host of a copy's source is reachable. */
export function isSourceReachable(view: MemberView, source: Upstream, nowMs: number): boolean {
  if (source.outside !== undefined) return observedSourcePrimary(view) !== null;
  const sourceObservation = memberAt(view, `${source.host}:${source.port}`)?.observation;
  return (
    sourceObservation?.isConnected === true && nowMs - sourceObservation.heardAtMs < UNREACHABLE_AFTER_MS
  );
}

/** Returns why a copy without progress should be aborted, or null if waiting may still let it finish. */
export function whyStalled(view: MemberView, copy: RunningCopy, nowMs: number): string | null {
  const { source, stillMs, heardMs, workedMs, phase } = copy;
  const { streamMs, serverMs } = failureTimeoutsOf(view.state.spec);
  const minimumStallMs = Math.max(STALL_MS_MIN, streamMs);
  if (source === null || stillMs < minimumStallMs) return null;
  const stallText = `it has made no progress for ${Math.round(stillMs / 1_000)} s (${phase})`;
  const workAtStakeMs = copy.kind === "clone" ? Math.min(workedMs, OUTAGE_MS_MAX) : 0;
  const lostReason = whySourceLost(view, source, Math.max(minimumStallMs, workAtStakeMs), nowMs);
  if (lostReason !== null) return `${stallText}, and ${lostReason}`;
  if (stillMs >= Math.max(STALL_MS_MAX, serverMs)) return stallText;
  if (phase === PHASE_AWAITING_CHECKPOINT || phase === PHASE_LISTING_FILES) return null;
  const limitMs = Math.max(
    REACHABLE_SOURCE_STALL_MS_MIN,
    streamMs,
    serverMs,
    workedMs * TOLERATED_STALL_FRACTION,
  );
  // TCP backs off during an outage, so its next retransmission may come as long after the outage as the
  // outage lasted.
  const outageMs = Math.max(0, stillMs - heardMs);
  return Math.min(stillMs, heardMs) >= limitMs + outageMs
    ? `${stallText}, although its source's host answers`
    : null;
}

/**
 * Returns why a copy's source is regarded as lost, or null if the source may come back or no other source
 * exists.
 */
function whySourceLost(view: MemberView, source: Upstream, limitMs: number, nowMs: number): string | null {
  const { following, reign } = view.state;
  const address = `${source.host}:${source.port}`;
  if (source.outside !== undefined) {
    const isReplaced = following?.address != null && !isSameAddress(following.address, address);
    return isReplaced ? "the source now has a different primary" : null;
  }
  const sourceMember = memberAt(view, address);
  const alternativeId = following?.headId ?? reign?.primaryId;
  if (alternativeId === undefined || alternativeId === sourceMember?.id) return null;
  const hasAlternative =
    alternativeId === view.selfId || hasRecentContact(view, view.observations.get(alternativeId), nowMs);
  const isUnresponsive =
    nowMs - (sourceMember?.observation?.heardAtMs ?? Number.NEGATIVE_INFINITY) >= limitMs;
  return hasAlternative && isUnresponsive
    ? "its source is not responding, and another server can be copied"
    : null;
}
