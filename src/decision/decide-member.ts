/**
 * Decides what a member does with its own PostgreSQL. A pure function of the cluster state and the present situation:
 * each call returns the next step, and nothing is remembered between calls.
 *
 * PostgreSQL starts as a standby, and only an appointment for the newest epoch makes it primary (F4). A primary that
 * has ended cleanly can keep its appointment.
 */

import { unreachable } from "../base/assert.ts";
import { formatLsn } from "../base/lsn.ts";
import { timelinesToSkip } from "../cluster/backup/histories.ts";
import { patienceOf } from "../cluster/failover/patience.ts";
import type { ManagedSettings } from "../cluster/managed-settings.ts";
import { isToBeReplaced } from "../cluster/member.ts";
import type { PostgresStatus, StandbyStatus } from "../cluster/observation.ts";
import { memberById, type Reign } from "../cluster/state.ts";
import { decideForeign, decideTakeover, isTakingOver } from "./adopt/decide-existing.ts";
import { decideClone, isPrimaryReady } from "./decide-clone.ts";
import {
  decideDamaged,
  decideFollow,
  decideLack,
  decideReplay,
  follow,
  isFollowing,
} from "./decide-follow.ts";
import { decidePrimary, holdsLease, isConfigured } from "./decide-primary.ts";
import {
  delayInForce,
  followingSettings,
  primarySettings,
  reignOf,
  standbySettings,
} from "./desired-settings.ts";
import { awaitOperator, keepData, ownDoubt } from "./failover/data-gate.ts";
import { commitsRestOn, decideSickStandby } from "./failover/decide-sick.ts";
import { hasReignedBefore, relateRecovery } from "./failover/lineage.ts";
import { isLeasedReign, needsLease } from "./failover/quorum.ts";
import { isRestartFirst } from "./failover/restart-first.ts";
import { isAwaitedAfterUpgrade } from "./major-upgrade/awaited-primary.ts";
import { decideOtherSystem } from "./major-upgrade/other-system.ts";
import { decideUpgradeStop, withUpgradeWork } from "./major-upgrade/upgrade-member.ts";
import type { MemberView } from "./member-view.ts";
import { unlessEnding } from "./members/decide-ending.ts";
import { decideStoppedMember } from "./members/decide-stopped-member.ts";
import { decideGoingOn } from "./members/going-on.ts";
import { decideLeaving, isReleased } from "./members/leaving-member.ts";
import {
  decideHandOver,
  decideRestartInPlace,
  isToRestart,
  restartStandby,
  stopSickStandby,
} from "./members/planned-stops.ts";
import { decideOwnResume } from "./members/resume.ts";
import { unlessSpent } from "./members/spent-remedy.ts";
import { type Action, act, type Plan, wait } from "./plan.ts";
import type { Reason } from "./reasons.ts";
import { decideGivingUp } from "./replication/clone-from-backup.ts";
import { CLONE_REASONS } from "./replication/clone-reasons.ts";
import { decideHeldReplay, isReplayHeld } from "./replication/held-replay.ts";
import { whatIsGone } from "./replication/missing-wal.ts";
import { mayRefetchDamage, mustReplayDoubtedWal, whyNeverConsistent } from "./replication/stuck-standby.ts";
import { decideCopied, decideRenewingHead } from "./site/decide-renewal.ts";
import { asFollower, decideFollower, inHandover, withWhyStarved } from "./site/follow-source.ts";
import { decideOldSlots } from "./site/left-by-reign.ts";

type StartingStatus = Extract<PostgresStatus, { kind: "starting" }>;
type UnknownStatus = Extract<PostgresStatus, { kind: "unknown" }>;

export function decideMember(given: MemberView): Plan {
  const view = asFollower(given);
  const isRequested = isToBeReplaced(
    memberById(view.state, view.selfId),
    view.promises.dataId,
    view.hasAside,
  );
  const plan = unlessSpent(decideServer(view), isRequested ? null : view.triedRemedy);
  return withUpgradeWork(view, unlessEnding(view, plan));
}

function decideServer(view: MemberView): Plan {
  const { state, postgres } = view;
  if (postgres.kind === "witness") return wait("witness");
  if (postgres.kind === "unknown")
    return decideStalled(view, postgres) ?? wait("supervisor-unreachable", postgres.detail);
  if (state.initialization === null) return wait("not-initialized");
  // A host that has just joined reads the log from its beginning. Until its own entry it does not know its settings, such as a delay.
  if (![...state.members, ...(state.removed ?? [])].some(({ id }) => id === view.selfId))
    return wait("meeting-others", null, "soon");
  if (isTakingOver(view)) return decideTakeover(view);
  const upgrading = decideUpgradeStop(view);
  if (upgrading !== null) return upgrading;
  // After an interrupted rewind the data directory no longer shows its owner, but the supervisor remembers it.
  const isBroken = view.needsClone !== null;
  if (postgres.kind === "foreign" && !isBroken) return decideForeign(view, postgres, isPrimaryReady);
  const other = decideCopied(view) ?? decideOtherSystem(view, decideClone);
  if (other !== null) return other;
  if (ownDoubt(view)?.kind === "without-promises" && memberById(state, view.selfId)?.data === "ready")
    return wait("promises-missing", PROMISES_LEFT_BEHIND);
  const promise =
    decideOldSlots(view) ??
    decideGoingOn(view) ??
    decidePromise(view) ??
    decideFollower(view) ??
    decideGivingUp(view);
  if (promise !== null) return promise;
  if (isReleased(view)) return decideLeaving(view);
  const stopped =
    decideStoppedMember(view) ?? decideSickStandby(view) ?? decideRenewingHead(view, decideClone);
  if (stopped !== null) return stopped;
  switch (postgres.kind) {
    case "absent":
      return decideAbsent(view);
    case "stopped":
    case "foreign":
      return decideStart(view);
    case "starting":
      return decideRemedy(view) ?? decideStarting(view, postgres);
    case "unresponsive":
      return decideRemedy(view) ?? decideMute(view, postgres.detail);
    case "standby":
      return decideStandby(view, postgres);
    case "primary":
      return decidePrimary(view, postgres);
    default:
      return unreachable(postgres);
  }
}

/**
 * A supervisor that waits for a disk can still stop PostgreSQL. With its WAL on another disk, a primary whose reign is over would go on
 * acknowledging commits until its lease ends. The stop is immediate, since a checkpoint needs that disk.
 */
function decideStalled(view: MemberView, postgres: UnknownStatus): Plan | null {
  const { reign } = view.state;
  if (view.waitsForDisk !== true || reign === null || reign.epoch < view.promises.walEpoch) return null;
  const isOver = reign.primaryId === view.selfId ? reign.fence !== null : postgres.bySql?.kind === "primary";
  return isOver
    ? { ...act("superseded", { kind: "stop", mode: "immediate" }), detail: postgres.detail }
    : null;
}

const PROMISES_LEFT_BEHIND =
  "if the data directory was moved, stop guacamole and 'guacamole supervise' here, move that directory beside it too, and start guacamole. If it is lost, 'guacamole member reinit NAME' makes a new clone";

/**
 * Comes before everything else: pledges for an ending epoch, and stops a PostgreSQL that runs as primary without
 * being appointed.
 */
function decidePromise(view: MemberView): Plan | null {
  const { reign } = view.state;
  const mayReign =
    view.postgres.kind === "primary" ||
    isPromoting(view.postgres) ||
    isMutePrimary(view) ||
    isStartingPrimary(view);
  if (reign?.fence && view.promises.pledgedEpoch < reign.epoch) {
    const pledge: Action = { kind: "pledge", epoch: reign.epoch };
    if (mayReign) return act("pledging", endOfReign(reign), pledge);
    return mayStillReceive(view, reign) ? wait("draining", null, "urgent") : act("pledging", pledge);
  }
  if (mayReign && !isAppointed(view)) return act("superseded", { kind: "stop", mode: "immediate" });
  // The primary's host has other data than it reigned with: its epoch is over.
  const isReplaced = reign?.primaryId === view.selfId && awaitOperator(view, reign) !== null;
  if (isReplaced && view.promises.pledgedEpoch < reign.epoch)
    return act("pledging", { kind: "pledge", epoch: reign.epoch });
  return null;
}

/** A server that was told to promote will do so for its own epoch, whatever it is told to follow afterwards. */
function isPromoting(postgres: PostgresStatus): boolean {
  return postgres.kind === "standby" && postgres.isPromoting === true;
}

/** How long an old primary may send its last WAL if it acknowledged commits alone. */
const DRAIN_MS_MAX = 1_500;

/**
 * If standbys have every commit, the primary is stopped at once. If it acknowledged commits alone, it shuts down
 * cleanly, because WAL that its standbys have not received is lost.
 */
function endOfReign(reign: Reign): Action {
  return isLeasedReign(reign)
    ? { kind: "stop", mode: "fast", withinMs: DRAIN_MS_MAX }
    : { kind: "stop", mode: "immediate" };
}

/**
 * With a lease, the end of the primary ends the epoch, and not the pledges. Until then its standbys continue to
 * receive, so that less is lost.
 */
function mayStillReceive({ primary, fenceKnownMs, postgres }: MemberView, reign: Reign): boolean {
  if (!isLeasedReign(reign) || primary === null) return false;
  const { promises, postgres: theirs, disks = [] } = primary.status;
  // Its member stops it also if the disk has silenced Raft there.
  const waitsForDisk = theirs.kind === "unknown" && disks.length > 0;
  const mayWrite = waitsForDisk || (primary.isConnected && theirs.kind === "primary");
  const isEnding = promises.pledgedEpoch < reign.epoch && mayWrite;
  const isReceiving = postgres.kind === "standby" && postgres.walReceiver !== null;
  return isEnding && isReceiving && (fenceKnownMs ?? 0) < 2 * DRAIN_MS_MAX;
}

/** The server does not answer, and had been promoted. If it is only frozen, it would continue as primary. */
function isMutePrimary({ postgres, hasStandbySignal }: MemberView): boolean {
  return postgres.kind === "unresponsive" && !hasStandbySignal;
}

/** The server is restarting in place, and would accept writes as soon as it runs. */
function isStartingPrimary({ postgres, hasStandbySignal, instance }: MemberView): boolean {
  return postgres.kind === "starting" && !hasStandbySignal && instance != null;
}

/** What an operator has asked for, of a server that is `starting` or `unresponsive`. Null: nothing, or it cannot be done now. */
function decideRemedy(view: MemberView): Plan | null {
  const { reign } = view.state;
  if (reign === null || reign.fence !== null || view.instance == null) return null;
  if (reign.primaryId === view.selfId) {
    const reigns = isAppointed(view) && !view.hasStandbySignal;
    return reigns ? (decideHandOver(view, reign) ?? decideRestartInPlace(view, reign)) : null;
  }
  if (isToRestart(view, "standby")) return stopSickStandby();
  if (whyReplace(view) !== CLONE_REASONS.requested) return null;
  const clone = decideClone(view, CLONE_REASONS.requested);
  return clone.actions.length > 0 || clone.reason === "leaving-cohort" || clone.reason === "clone-failed"
    ? clone
    : null;
}

/** After this time a standby that hangs is restarted, unless the cluster is more patient. */
const MUTE_MS_MIN = 10_000;

/** Stops a standby that hangs. A primary that hangs is the leader's decision. */
function decideMute(view: MemberView, detail: string): Plan {
  const isOther = view.state.reign !== null && view.state.reign.primaryId !== view.selfId;
  const { hostMs, serverMs } = patienceOf(view.state.spec);
  const hangs = (view.unansweredMs ?? 0) >= Math.max(MUTE_MS_MIN, hostMs, serverMs);
  // A delayed standby may wait at a commit whose lock keeps sessions out, and would after a restart, too.
  if (!isOther || !hangs || delayInForce(view) !== null || commitsRestOn(view))
    return wait("not-answering", detail);
  return { ...act("not-answering", { kind: "stop", mode: "immediate" }), detail };
}

/**
 * This member is the primary of the present epoch, which is not ending, and its PostgreSQL was promoted in that
 * epoch.
 */
function isAppointed({ state: { reign }, selfId, promises }: MemberView): boolean {
  return (
    reign !== null && reign.primaryId === selfId && reign.fence === null && promises.walEpoch === reign.epoch
  );
}

/** The group was recovered without its primary, so there is no server to follow or to compare with. */
function isPrimaryLeftBehind(view: MemberView, reign: Reign): boolean {
  return view.state.following == null && memberById(view.state, reign.primaryId) === undefined;
}

function decideAbsent(view: MemberView): Plan {
  const { state, selfId } = view;
  const { initialization, reign } = state;
  if (initialization?.memberId === selfId && state.systemIdentifier === null) {
    return act("initdb", { kind: "initdb", clusterId: state.clusterId, options: initialization.options });
  }
  const mayBeMade = memberById(state, selfId)?.data !== "ready" && reign?.primaryId !== selfId;
  if (!mayBeMade && view.foundRestore != null) return wait("restored", view.foundRestore.problem);
  if (!mayBeMade) return wait("data-directory-missing");
  return decideClone(view, null);
}

const FAILED_STARTS_MAX = 10;

function decideStart(view: MemberView): Plan {
  const { reign } = view.state;
  const replacement = whyReplace(view);
  if (replacement !== null) return decideClone(view, replacement);
  if (reign === null) return wait("initdb-done");
  const isKept = awaitOperator(view, reign) !== null;
  const resume = isKept ? null : decideOwnResume(view, reign);
  if (resume !== null) return resume;
  if (!isKept && mayHinderFailover(view, reign)) return wait("waiting-for-primary");
  const isFollower = reign.primaryId !== view.selfId && reign.fence === null;
  const isBeyondRepair = view.isDamaged === true && view.failedStarts >= FAILED_STARTS_MAX;
  if (isBeyondRepair && isFollower && isPrimaryReady(view, reign)) {
    const why = `${CLONE_REASONS.failedStarts} ${view.failedStarts} times while it started`;
    if (keepData(view, reign, why) === null) return decideClone(view, why);
  }
  // If this server has followed the present primary before (after a clone, a rewind or a restart), it may need that
  // WAL to become consistent. Otherwise it starts without a connection, so that the end of its own WAL is known
  // before it receives anything.
  const mayReceive =
    isFollower && !isKept && view.promises.walEpoch === reign.epoch && !isPrimaryLeftBehind(view, reign);
  const isPledged = view.promises.pledgedEpoch >= reign.epoch;
  const connects = mayReceive && !isPledged && !mayRefetchDamage(view, reign);
  const settings = connects ? followingSettings(view, reign.primaryId) : standbySettings(view, null);
  if (view.isUnproven === true) return wait("meeting-others", null, "soon");
  return act(
    "starting",
    { kind: "configure", ...reignOf(reign), settings },
    { kind: "start", epoch: reign.epoch },
  );
}

/**
 * How long a standby may try to start if the present primary cannot supply the WAL that it needs to become
 * consistent.
 */
const INCONSISTENT_MS_MAX = 60_000;

/**
 * A standby becomes consistent when it has replayed a certain position: after a clone or a rewind the end of the
 * source's WAL, after a crash the end of its own. If this position is in the present history, the primary has the
 * WAL. If it belongs to an epoch that was lost, no server has it.
 */
function decideStarting(view: MemberView, { detail, recovery, isWaitingForWal }: StartingStatus): Plan {
  const { reign } = view.state;
  const starting = wait("starting", detail, "soon");
  // An operator has ended its delay, so that it can take over.
  if (recovery?.isLate === true && reign?.fence && delayInForce(view) === null)
    return restartStandby(view, reign);
  if (recovery === undefined || !view.hasStandbySignal || reign === null || reign.fence !== null)
    return starting;
  if (reign.primaryId === view.selfId || isPrimaryLeftBehind(view, reign)) return starting;
  if (awaitOperator(view, reign) !== null) return starting;
  const relation = relateRecovery(recovery, view.promises, reign);
  if (relation.kind === "behind") {
    const { walEpoch, pledgedEpoch } = view.promises;
    // The standby may still receive from an earlier primary, and that WAL would count as the present epoch's (see
    // `cutOffFirst`).
    if (walEpoch !== reign.epoch && pledgedEpoch < walEpoch)
      return act("pledging", { kind: "pledge", epoch: walEpoch });
    if (mayRefetchDamage(view, reign, recovery.consistentAt.lsn)) {
      const damage = isWaitingForWal === true ? whyNeverConsistent(view, recovery) : null;
      return damage === null ? starting : decideDamaged(view, reign, damage);
    }
    const settings = followingSettings(view, reign.primaryId);
    if (!isFollowing(view, reign, settings)) return follow(view, reign, settings, recovery.newestTimeline);
    // The archive has what a delayed standby needs, although the primary has not.
    if (delayInForce(view) !== null && (view.startingMs ?? 0) < INCONSISTENT_MS_MAX) return starting;
    const lack = whatIsGone(view, reign);
    return lack === null ? starting : decideLack(view, reign, lack);
  }
  const isHopeless = relation.kind === "forked" || relation.kind === "alien";
  if (!isHopeless || (view.startingMs ?? 0) < INCONSISTENT_MS_MAX) return starting;
  const { timeline, lsn } = recovery.consistentAt;
  return decideClone(
    view,
    `${CLONE_REASONS.timelineGone} ${formatLsn(lsn)} of timeline ${timeline}, which no longer exists`,
  );
}

/** How long a crashed primary waits for its successor before it starts. */
const YIELD_MS = 500;

/**
 * Crash recovery would compete with the promotion of the successor for disk and CPU. So a crashed primary starts a
 * little later, as a standby that can prove what it acknowledged. It starts at once if everybody waits for it.
 */
function mayHinderFailover({ state, selfId, reignKnownMs, fenceKnownMs }: MemberView, reign: Reign): boolean {
  if (reign.primaryId === selfId) {
    const hasReigned = reign.lineage !== null;
    if (isRestartFirst(state.spec, reign.fence) || isAwaitedAfterUpgrade(state, reign)) return false;
    return hasReigned && (fenceKnownMs === null || fenceKnownMs < YIELD_MS);
  }
  return reign.lineage === null && reign.appointedAt !== null && reignKnownMs < YIELD_MS;
}

/** Why the present data must be replaced by a clone. Null: it stays. */
function whyReplace(view: MemberView): string | null {
  const { reign } = view.state;
  if (reign?.primaryId === view.selfId) return null;
  if (view.needsClone !== null) return view.needsClone;
  const isAsked = isToBeReplaced(memberById(view.state, view.selfId), view.promises.dataId, view.hasAside);
  // While an epoch is ending, this data may be all that is left. Without a record of its epochs nobody can compare it with others.
  const mayBeNeeded = reign != null && reign.fence !== null && view.promises.walEpoch > 0;
  if (isAsked && !mayBeNeeded) return CLONE_REASONS.requested;
  // Unknown data can have a timeline of the same number as the primary's.
  const isPassedOver = reign != null && ownDoubt(view) !== null && awaitOperator(view, reign) === null;
  return isPassedOver ? CLONE_REASONS.notAdopted : null;
}

/** With these the member has done its part, and waits for PostgreSQL. */
const FOLLOWING: readonly Reason[] = ["configuring", "connecting", "streaming"];

function decideStandby(view: MemberView, postgres: StandbyStatus): Plan {
  const { reign } = view.state;
  if (reign === null) return wait("waiting-for-primary");
  if (reign.fence !== null) {
    // An operator has ended its delay, so that it can take over.
    const isStillLate = postgres.late !== undefined && delayInForce(view) === null;
    if (isStillLate && !isConfigured(view, standbySettings(view, null))) return restartStandby(view, reign);
    if (postgres.isReplayingOwnWal) return decideReplay(postgres);
    if (mustReplayDoubtedWal(view, reign, postgres)) return decideReplay(postgres);
    return postgres.walReceiver === null
      ? wait("pledged")
      : wait("pledging", "the WAL receiver is stopping", "urgent");
  }
  if (isPrimaryLeftBehind(view, reign)) return wait("primary-left-behind");
  const waiting = awaitOperator(view, reign);
  if (waiting !== null) return waiting;
  if (reign.primaryId === view.selfId) {
    // A member is promoted once per epoch. After a crash it waits for the leader, which ends the epoch and appoints a
    // primary for the next.
    return hasReignedBefore(postgres, view.promises, reign)
      ? wait("waiting-for-primary")
      : decidePromotion(view, reign, postgres);
  }
  const replacement = whyReplace(view);
  if (replacement !== null) return decideClone(view, replacement);
  if (isToRestart(view, "standby") || view.lacksLimits === true) return restartStandby(view, reign);
  const plan = decideFollow(view, reign, postgres);
  if (view.state.following != null) return inHandover(view, withWhyStarved(view, plan));
  const isSetUp = plan.actions.length === 0 && FOLLOWING.includes(plan.reason);
  return (isSetUp ? decideHeldReplay(view, reign, postgres) : null) ?? plan;
}

/** After this time the promotion is requested again, because the signal may have been lost. */
const PROMOTE_AGAIN_MS = 1_000;

/**
 * The appointed member: first it sets the synchronous standbys, then it is promoted (F1, F4). That happens once per
 * epoch. If the server has crashed since, it waits for the leader, which ends the epoch.
 */
function decidePromotion(view: MemberView, reign: Reign, postgres: StandbyStatus): Plan {
  if (view.promises.walEpoch === reign.epoch && reign.lineage !== null) return wait("waiting-for-primary");
  const settings = primarySettings(view);
  const isLeaseNeeded = needsLease(view.state);
  const promote: Action = {
    kind: "promote",
    ...reignOf(reign),
    needsLease: isLeaseNeeded,
    ...timelinesToSkip(view.state, reign),
  };
  const hasLease = holdsLease(view, reign);
  if (isConfigured(view, settings)) {
    // With a lease required, the lease comes before the promotion (F6).
    if (isLeaseNeeded && !hasLease) return wait("waiting-for-lease", null, "urgent");
    // All writes wait for this replay, which is held up.
    if (isReplayHeld(postgres) && view.promises.walEpoch === reign.epoch)
      return act("promoting", { kind: "free-replay", replayedLsn: postgres.replayedLsn });
    const wasAsked = view.promises.walEpoch === reign.epoch && view.reignKnownMs < PROMOTE_AGAIN_MS;
    return wasAsked ? wait("promoting", null, "soon") : act("promoting", promote);
  }
  const configure: Action = { kind: "configure", ...reignOf(reign), settings };
  const reload: Action = { kind: "reload" };
  // If synchronous standbys are already set, only their names change. Otherwise a checkpoint must prove that the
  // checkpointer has read the new setting (see `configurePrimary`).
  const isPrepared =
    settings.synchronousStandbyNames === null ||
    view.hasRule === true ||
    isConfigured(view, standbySettings(view, null));
  // Without a session there is no checkpoint, but a server that starts with the rule needs none.
  const isShut = postgres.whyShut !== undefined && postgres.isPromoting !== true;
  if (!isPrepared && isShut) return restartWith(reign, settings);
  const prepare: readonly Action[] = isPrepared
    ? [configure, reload]
    : [configure, reload, { kind: "checkpoint" }];
  return act("promoting", ...prepare, ...(isLeaseNeeded && !hasLease ? [] : [promote]));
}

function restartWith(reign: Reign, settings: ManagedSettings): Plan {
  return act(
    "promoting",
    { kind: "stop", mode: "fast" },
    { kind: "configure", ...reignOf(reign), settings },
    { kind: "start", epoch: reign.epoch },
  );
}
