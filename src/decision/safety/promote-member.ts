/** Decides how the appointed member's standby becomes the primary. */

import { assert } from "../../base/assert.ts";
import { formatLsn } from "../../base/lsn.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import { ACCEPTED_LOSS_TEXT, type EpochState, epochFieldsOf } from "../../cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan, wait } from "../plan.ts";
import { wasPromotedInEpoch } from "./lineage.ts";
import { isLeasedEpoch, needsLease } from "./quorum.ts";
import { holdsLease, isConfigured, PROVE_RULE } from "./rule-settings.ts";

/** What the promotion needs to know beyond the member's view. */
export interface PromotionFacts extends Pick<EpochState, "takenTimeline"> {
  /** The member's settings as the primary, with the rule of `primaryRuleOf`. */
  readonly settings: ManagedSettings;
  /** Whether a query or a pause blocks the replay. */
  readonly isReplayBlocked: boolean;
}

/** After this time the promotion is requested again, because the signal may have been lost. */
const PROMOTE_RETRY_MS = 1_000;

/**
 * A server is restarted if its replay stays blocked for this long. Nothing else unblocks one that accepts no
 * session, so that server gets only as long as it needs to show that it is really blocked.
 */
const RESTART_IF_BLOCKED_AFTER_MS = { withSessions: 10_000, withoutSessions: 2_000 };

/**
 * Checks whether the epoch's primary is promoted with whatever WAL it can replay. That is so with asynchronous
 * replication and after an accepted loss, where no commit is promised, and damaged WAL must not delay writes.
 */
export function mayPromotionStopShort({ failovers, restorePause }: ClusterState, reign: EpochState): boolean {
  const record = failovers?.findLast(({ nextEpoch }) => nextEpoch === reign.epoch);
  // A standby cluster's promotion has no such record, but only one with an accepted loss pauses the subscriptions.
  const isForcedPromotion = reign.reason === "site-promoted" && restorePause?.epoch === reign.epoch;
  return isLeasedEpoch(reign) || record?.loss === ACCEPTED_LOSS_TEXT || isForcedPromotion;
}

/**
 * Promotes the appointed member. The member replays its WAL and sets `synchronous_standby_names` first, and is
 * promoted afterwards (invariants F1, F4 and F23). That happens once per epoch. If the server has crashed since its
 * promotion, the member waits for the leader to end the epoch.
 */
export function decidePromotion(
  view: MemberView,
  reign: EpochState,
  postgres: StandbyStatus,
  { settings, isReplayBlocked, ...skippedTimelines }: PromotionFacts,
): Plan {
  assert(reign.primaryId === view.selfId && reign.fence === null, "only the appointed member is promoted");
  if (wasPromotedInEpoch(postgres, view.promises, reign)) return wait("waiting-for-primary");
  if (view.promises.walEpoch === reign.epoch && reign.lineage !== null) return wait("waiting-for-primary");
  const hasReplayed = postgres.replayedLsn >= (reign.appointedAt?.lsn ?? 0);
  if (!hasReplayed && postgres.isPromoting !== true && !mayPromotionStopShort(view.state, reign))
    return awaitReplay(view, reign, postgres, { settings, isReplayBlocked });
  const isLeaseNeeded = needsLease(view.state);
  const promote: Action = {
    kind: "promote",
    ...epochFieldsOf(reign),
    needsLease: isLeaseNeeded,
    ...skippedTimelines,
  };
  const reload: Action = { kind: "reload" };
  const hasLease = holdsLease(view, reign);
  // A rule in the files proves nothing, because the checkpointer may not have read it. If the server's commits are
  // known to wait, only the names change, and otherwise a checkpoint comes first (F29).
  const canSkipCheckpoint = settings.synchronousStandbyNames === null || view.hasRule === true;
  if (isConfigured(view, settings) && (canSkipCheckpoint || view.promises.walEpoch === reign.epoch)) {
    // If the primary needs a lease, it must hold the lease before the promotion (invariant F6).
    if (isLeaseNeeded && !hasLease) return wait("waiting-for-lease", null, "urgent");
    // All writes wait for the promotion, so a query or a pause that blocks its replay is ended.
    if (isReplayBlocked && view.promises.walEpoch === reign.epoch)
      return unblockReplay(view, postgres) ?? wait("promoting", null, "urgent");
    // A plan that has failed may have written the rule without a reload, and commits would wait under the old one.
    if (view.promises.walEpoch !== reign.epoch) return act("promoting", reload, promote);
    return view.reignKnownMs < PROMOTE_RETRY_MS ? wait("promoting", null, "soon") : act("promoting", promote);
  }
  const configure: Action = { kind: "configure", ...epochFieldsOf(reign), settings };
  // A server that accepts no session cannot be asked for a checkpoint. It is restarted instead, because a
  // server that starts with `synchronous_standby_names` set needs no checkpoint.
  const refusesSessions = postgres.whyShut !== undefined && postgres.isPromoting !== true;
  if (!canSkipCheckpoint && refusesSessions) return restartForPromotion(reign, settings);
  const prepare: readonly Action[] = canSkipCheckpoint ? [configure, reload] : [configure, ...PROVE_RULE];
  return act("promoting", ...prepare, ...(isLeaseNeeded && !hasLease ? [] : [promote]));
}

/**
 * Waits until the server has replayed up to its appointment. A promotion silently ends at damage in WAL that was not
 * replayed before the signal, and the signal cannot be taken back. If the replay does not get there, the leader
 * ends the epoch. All writes wait meanwhile, so whatever holds the replay back is ended.
 */
function awaitReplay(
  view: MemberView,
  reign: EpochState,
  postgres: StandbyStatus,
  { settings, isReplayBlocked }: Pick<PromotionFacts, "settings" | "isReplayBlocked">,
): Plan {
  const { replayedLsn, damagedAtLsn, late } = postgres;
  if ((damagedAtLsn ?? Infinity) < (reign.appointedAt?.lsn ?? 0)) return wait("wal-damaged");
  if (late !== undefined && !isConfigured(view, settings)) return restartForPromotion(reign, settings);
  const replayWait = wait(
    "promoting",
    `it replays its WAL first, now at ${formatLsn(replayedLsn)}`,
    "urgent",
  );
  return (isReplayBlocked ? unblockReplay(view, postgres) : null) ?? replayWait;
}

/**
 * Ends the query or the pause that blocks the replay, and stops the server if that has not helped. Returns null
 * while a server that accepts no session is not due to be stopped yet.
 */
function unblockReplay(view: MemberView, { replayedLsn, whyShut }: StandbyStatus): Plan | null {
  const blockedMs = Math.min(view.reignKnownMs, view.replayBlockedMs ?? 0);
  if (blockedMs >= RESTART_IF_BLOCKED_AFTER_MS[whyShut === undefined ? "withSessions" : "withoutSessions"])
    return act("promoting", { kind: "stop", mode: "immediate", freesReplay: true });
  return whyShut === undefined ? act("promoting", { kind: "free-replay", replayedLsn }) : null;
}

function restartForPromotion(reign: EpochState, settings: ManagedSettings): Plan {
  return act(
    "promoting",
    { kind: "stop", mode: "fast" },
    { kind: "configure", ...epochFieldsOf(reign), settings },
    { kind: "start", epoch: reign.epoch },
  );
}
