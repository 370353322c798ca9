/**
 * Decides how a standby gets to stream from the present primary, and keeps streaming.
 *
 * The standby's WAL is compared with the primary's timeline history. A standby that is only behind follows as
 * it is, one with diverged WAL is rewound, and one with an unrelated history is cloned. Before it follows or
 * is rewound, the standby is disconnected from any earlier primary, so that the end of its WAL cannot change
 * after the comparison. It stays disconnected while it may have WAL beyond the fork (`safety/upstream-gate.ts`).
 */

import { unreachable } from "../base/assert.ts";
import type { TimelineId } from "../base/ids.ts";
import { formatLsn } from "../base/lsn.ts";
import { type ManagedSettings, receivesWal } from "../cluster/managed-settings.ts";
import { isReceivingFrom, type StandbyStatus } from "../cluster/observation.ts";
import { type EpochState, epochFieldsOf } from "../cluster/safety/epoch-state.ts";
import { memberById } from "../cluster/state.ts";
import { postgresAddress } from "./cluster-view.ts";
import { decideClone, isPrimaryReadyAsCopySource } from "./decide-clone.ts";
import { effectiveDelayOf, followingSettings, standbySettings, upstreamOf } from "./desired-settings.ts";
import { planToKeepData } from "./failover/data-gate.ts";
import type { MemberView } from "./member-view.ts";
import { restartStandby } from "./members/planned-stops.ts";
import { act, type Plan, wait } from "./plan.ts";
import { REASONS } from "./reasons.ts";
import { isReplayBlocked } from "./replication/blocked-replay.ts";
import { chooseUpstream } from "./replication/choose-upstream.ts";
import { CLONE_REASONS } from "./replication/clone-reasons.ts";
import { decideDelayedStandby } from "./replication/decide-delayed.ts";
import {
  decideAfterFailedRewind,
  describeFailure,
  failureThatRulesOutSource,
} from "./replication/failed-copies.ts";
import { archiveFetchOf, type MissingWal, missingWalOf } from "./replication/missing-wal.ts";
import {
  mayRefetchDamage,
  memberToCloneFirst,
  restartIfProgramReplaced,
  restartIfStuck,
  whyDamageNeedsClone,
} from "./replication/stuck-standby.ts";
import {
  mayHaveFollowedUnrecorded,
  relateToHistory,
  switchPointOf,
  type WalRelation,
} from "./safety/lineage.ts";
import { configureAndReload, disconnectFromFormerPrimary } from "./safety/member-fencing.ts";
import { isConfigured } from "./safety/rule-settings.ts";
import { mayHaveWalBeyondFork } from "./safety/upstream-gate.ts";
import { isAheadOfRecordedSource, whyTimelineDiffersFromSource } from "./site/follow-source.ts";
import { divergedWalProtectionOf } from "./site/keep-standby-cluster-data.ts";

const BEHIND: WalRelation = { kind: "behind" };

/**
 * Checks whether the standby is on the primary's timeline. Two different timelines can have the same number,
 * so the fingerprints of their first WAL records (`timelineMark`) are compared.
 */
function isOnPrimarysTimeline(
  { state, timelineMark, primary }: MemberView,
  reign: EpochState,
  standby: StandbyStatus,
): boolean {
  // The standby has switched to the timeline but has no record of it yet, so its WAL ends exactly where the
  // timeline starts.
  if (timelineMark == null && standby.receivedLsn === reign.lineage?.ancestors.at(-1)?.endLsn) return true;
  if (state.following != null) return timelineMark != null && timelineMark === state.following.history.mark;
  const primaryPostgres = primary?.status.postgres;
  if (timelineMark == null || primaryPostgres?.kind !== "primary") return false;
  const isOfThisEpoch = primary?.status.promises.walEpoch === reign.epoch;
  return (
    isOfThisEpoch &&
    primaryPostgres.timeline === standby.timeline &&
    primaryPostgres.timelineMark === timelineMark
  );
}

/**
 * Checks whether the primary sends the standby a later timeline than its recorded one. The primary was then appointed
 * again, and this member has yet to learn of that. A rewind would attribute the new timeline to the old epoch.
 */
function streamsUnknownTimeline(
  { state }: MemberView,
  { lineage, primaryId }: EpochState,
  standby: StandbyStatus,
): boolean {
  const address = postgresAddress(state, primaryId);
  return (
    standby.timeline > (lineage?.timeline ?? Infinity) &&
    address !== null &&
    isReceivingFrom(standby, address)
  );
}

/**
 * Chooses the cheapest method that gets the standby streaming: following the primary as it is, else a rewind,
 * else a clone.
 */
export function decideFollow(view: MemberView, reign: EpochState, postgres: StandbyStatus): Plan {
  const otherTimelineReason = whyTimelineDiffersFromSource(view, postgres.timeline);
  if (otherTimelineReason !== null)
    return disconnectDiverged(view, reign) ?? decideClone(view, otherTimelineReason);
  if (isAheadOfRecordedSource(view, postgres) || streamsUnknownTimeline(view, reign, postgres))
    return wait("waiting-for-lineage");
  const localWal = {
    timeline: postgres.timeline,
    replayedLsn: postgres.replayedLsn,
    promises: view.promises,
  };
  const recordedRelation = relateToHistory(localWal, reign);
  const isInconclusive = recordedRelation.kind === "alien" && mayHaveFollowedUnrecorded(localWal, reign);
  const relation = isInconclusive && isOnPrimarysTimeline(view, reign, postgres) ? BEHIND : recordedRelation;
  // Without a fingerprint of the timeline, only the end of the standby's WAL shows which timeline it is on.
  // That end is unknown until the standby has replayed its own WAL.
  const isEndUnknown = postgres.isReplayingOwnWal === true && postgres.late === undefined;
  if (isInconclusive && view.timelineMark == null && isEndUnknown) return decideOwnWalReplay(postgres);
  switch (relation.kind) {
    case "unknown":
      return wait("waiting-for-lineage");
    case "alien":
      return disconnectDiverged(view, reign) ?? decideClone(view, relation.detail);
    case "forked": {
      const keepDataPlan =
        disconnectDiverged(view, reign) ??
        planToKeepData(view, reign, `its WAL diverged at ${formatLsn(relation.atLsn)}`);
      if (keepDataPlan !== null) return keepDataPlan;
      if (!isPrimaryReadyAsCopySource(view, reign)) return wait("waiting-for-primary", REASONS.rewinding);
      const disconnectPlan = disconnectFromFormerPrimary(view, reign, postgres, () =>
        standbySettings(view, null),
      );
      if (disconnectPlan !== null) return disconnectPlan;
      const source = upstreamOf(view.state, reign.primaryId);
      const failedRewind = failureThatRulesOutSource(view, "rewind", source);
      if (failedRewind !== null) {
        const [next, why] = [decideAfterFailedRewind(view, failedRewind), describeFailure(failedRewind)];
        if (next === "wait") return wait("disk-full", why);
        if (next === "clone") return decideClone(view, `${CLONE_REASONS.notRewound}: ${why}`);
      }
      // The server starts without an upstream, because `pg_rewind` changes nothing if the control file does not
      // show the divergence yet.
      const settings = standbySettings(view, null);
      const divergence = {
        forkTimeline: relation.timeline,
        forkLsn: relation.atLsn,
        ...divergedWalProtectionOf(view, reign),
      };
      return act(
        "rewinding",
        { kind: "stop", mode: "fast" },
        { kind: "rewind", ...epochFieldsOf(reign), source, ...divergence },
        { kind: "configure", ...epochFieldsOf(reign), settings },
        { kind: "start", epoch: reign.epoch },
      );
    }
    case "behind":
      return decideStream(view, reign, postgres);
    default:
      return unreachable(relation);
  }
}

function decideStream(view: MemberView, reign: EpochState, postgres: StandbyStatus): Plan {
  const disconnectPlan = disconnectFromFormerPrimary(view, reign, postgres, () =>
    standbySettings(view, null),
  );
  if (disconnectPlan !== null) return disconnectPlan;
  const damage = whyDamageNeedsClone(view, reign, postgres);
  const repairPlan =
    damage === null ? restartIfStuck(view, reign, postgres) : decideDamagedWal(view, reign, damage);
  if (repairPlan !== null) return repairPlan;
  const isDisconnected = view.dialled === null || isConfigured(view, standbySettings(view, null));
  if (isDisconnected && mayRefetchDamage(view, reign, postgres.replayedLsn))
    return wait("wal-damaged", null, "soon");
  const upstreamId = chooseUpstream(view, reign);
  const settings = followingSettings(view, upstreamId);
  const delayPlan = decideDelayedStandby(postgres, effectiveDelayOf(view));
  if (delayPlan === "restart") return restartStandby(view, reign);
  if (!receivesWal(settings) && mayHaveWalBeyondFork(view)) return awaitComparison(view, reign, postgres);
  if (!isFollowing(view, reign, settings)) return planFollowing(view, reign, settings, postgres.timeline);
  if (delayPlan !== null) return delayPlan;
  if (postgres.damagedAtLsn !== undefined) return wait("wal-damaged", null, "soon");
  if (postgres.walReceiver?.status !== "streaming") {
    // If another standby is the upstream and sends no WAL, the primary will be tried next.
    if (upstreamId !== reign.primaryId) return wait("connecting", null, "soon");
    // Without space for another segment each stream ends at once, which looks as if the primary refused the
    // standby.
    if (view.lacksWalRoom === true)
      return wait("disk-full", "the disk with its WAL has no space for another segment", "soon");
    const missingWal = missingWalOf(view, reign);
    // Nobody needs this member's status before the promotion is recorded, and that record wakes the member,
    // so it need not poll until then.
    const pace = reign.lineage === null ? "calm" : "soon";
    if (missingWal !== null) return decideMissingWal(view, reign, missingWal);
    return restartIfProgramReplaced(view, postgres) ?? wait("connecting", null, pace);
  }
  const isDataReady = memberById(view.state, view.selfId)?.data === "ready";
  return view.hasAside && isDataReady ? act("cleaning-up", { kind: "discard-aside" }) : wait("streaming");
}

/**
 * Waits until the standby's replay, or the record of the promotion, shows whether the standby has diverged. The
 * standby gets its settings meanwhile, because they may end a delay that holds the replay back.
 */
function awaitComparison(view: MemberView, reign: EpochState, { replayedLsn }: StandbyStatus): Plan {
  if (reign.lineage === null) return wait("waiting-for-lineage", null, "soon");
  const detail = `it replays its own WAL first, now at ${formatLsn(replayedLsn)}`;
  return disconnect(view, reign) ?? wait("configuring", detail, "soon");
}

/**
 * Takes the upstream from a standby that has diverged, because its position would confirm commits that it lacks
 * (F28). Returns null if it has no upstream.
 */
export function disconnectDiverged(view: MemberView, reign: EpochState): Plan | null {
  const isPledged = view.promises.pledgedEpoch >= view.promises.walEpoch;
  return isPledged || view.dialled === null ? null : disconnect(view, reign);
}

/** Configures the standby without an upstream. Returns null if it is configured so already. */
export function disconnect(view: MemberView, reign: EpochState): Plan | null {
  const settings = standbySettings(view, null);
  return isConfigured(view, settings) ? null : configureAndReload(reign, settings);
}

/**
 * Plans the clone of a standby whose WAL is damaged. A standby that cannot replay must acknowledge no further
 * commit, so it is disconnected first, and stays disconnected while it waits for its clone.
 */
export function decideDamagedWal(view: MemberView, reign: EpochState, why: string): Plan {
  const disconnectPlan = disconnect(view, reign);
  if (disconnectPlan !== null) return disconnectPlan;
  // The clone waits while replay is paused, because the pause may be all that preserves a dropped table.
  if (view.postgres.kind === "standby" && view.postgres.isPaused === true)
    return wait("wal-damaged", "it is cloned once its replay is resumed");
  const precedingMemberName = memberToCloneFirst(view);
  return precedingMemberName === null
    ? decideClone(view, why)
    : wait("wal-damaged", `${precedingMemberName} is cloned first`);
}

/**
 * Decides for a standby that needs WAL which the primary has removed. The WAL is fetched from the archive if
 * possible. Otherwise the standby is cloned. Its data is replaced only once a complete copy of the primary's
 * data exists next to it, and that copy contains every commit that the standby has acknowledged in this
 * epoch.
 */
export function decideMissingWal(view: MemberView, reign: EpochState, missingWal: MissingWal): Plan {
  const fetch = archiveFetchOf(view, reign, missingWal);
  return fetch === null
    ? decideClone(view, missingWal.why)
    : { ...act("fetching-wal", fetch), detail: missingWal.why };
}

/**
 * Checks whether the standby is configured with these settings, and has recorded the present epoch in its
 * fencing state.
 */
export function isFollowing(view: MemberView, reign: EpochState, settings: ManagedSettings): boolean {
  return isConfigured(view, settings) && view.promises.walEpoch === reign.epoch;
}

/**
 * Configures the standby to follow with these settings. When the standby enters a new epoch, the supervisor
 * also gets the position at which the primary's history left the standby's `timeline`, because a torn WAL
 * record may lie there.
 */
export function planFollowing(
  view: MemberView,
  reign: EpochState,
  settings: ManagedSettings,
  timeline: TimelineId,
): Plan {
  return configureAndReload(
    reign,
    settings,
    view.promises.walEpoch === reign.epoch ? null : switchPointOf(reign, timeline),
  );
}

/**
 * Waits for the standby to replay the WAL that it has. A failover waits for this replay, so if a query or a
 * pause blocks the replay, the plan unblocks it.
 */
export function decideOwnWalReplay(postgres: StandbyStatus): Plan {
  const { replayedLsn } = postgres;
  return isReplayBlocked(postgres)
    ? act("replaying-own-wal", { kind: "free-replay", replayedLsn })
    : wait("replaying-own-wal", `replayed up to ${formatLsn(replayedLsn)}`, "urgent");
}
