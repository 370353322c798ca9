/**
 * A primary that has ended cleanly, and whose epoch nobody has fenced, starts again as the primary of that epoch: the second half of a
 * restart in place. A start as a standby would empty its unlogged tables.
 *
 * It writes on where it ended, on the same timeline. So this must be the newest state that its data ever had, and not a snapshot. The log
 * allows each clean end once, to one process, and no standby may have WAL beyond it. Whatever speaks against it leaves an ordinary failover.
 */

import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { doubtOf } from "../../cluster/failover/known-data.ts";
import type { Member } from "../../cluster/member.ts";
import { type MemberStatus, type PrimaryStatus, positionOf } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { memberName, type Reign, rulesOf } from "../../cluster/state.ts";
import { isReigning, isWritable } from "../../cluster/status/writable.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  dataMembers,
  heardStandby,
  runningDataMembers,
  silentMs,
  statusIfHeard,
} from "../cluster-view.ts";
import { holdsLease } from "../decide-primary.ts";
import { primarySettings, reignOf } from "../desired-settings.ts";
import type { Lost } from "../failover/judgement.ts";
import { needsLease } from "../failover/quorum.ts";
import { STANDBY_RECOVERY_MS_MAX, STANDBY_START_MS_MAX } from "../failover/recovering.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/** For a shutdown or a start that runs, and shows no progress. */
const UNDER_WAY_MS_MAX = 30_000;
/** For a start to begin, also with less patience: it may need a lease first. */
const BEGIN_MS_MIN = 5_000;
/** For the standbys to connect after the start. */
const CONNECT_MS_MAX = 3_000;

/** The member's part, for a server that is stopped. Null: the usual steps apply. */
export function decideOwnResume(view: MemberView, reign: Reign): Plan | null {
  const { state, selfId, postgres, promises } = view;
  // Supervisors know both since the same release.
  if (state.featureLevel < 7 || view.tellsHeadway !== true || view.needsClone !== null) return null;
  if (postgres.kind !== "stopped" || postgres.isFinal !== true || view.hasStandbySignal) return null;
  if (!isItsEpoch(reign, { memberId: selfId, promises })) return null;
  const fromLsn = postgres.checkpointLsn;
  if (!isAllowed(reign, view.bootId, fromLsn)) return wait("ended-cleanly");
  const isLeaseNeeded = needsLease(state);
  if (isLeaseNeeded && !holdsLease(view, reign)) return wait("waiting-for-lease", null, "soon");
  return act(
    "starting",
    { kind: "configure", ...reignOf(reign), settings: primarySettings(view) },
    { kind: "restart-in-place", epoch: reign.epoch, withinMs: 0, needsLease: isLeaseNeeded, fromLsn },
  );
}

function isItsEpoch(reign: Reign, status: Pick<MemberStatus, "memberId" | "promises">): boolean {
  return reign.lineage !== null && status.promises.walEpoch === reign.epoch && isReigning(reign, status);
}

function isAllowed({ resume }: Reign, bootId: string | undefined, fromLsn: Lsn): boolean {
  return resume?.isUsed === false && resume.bootId === bootId && resume.fromLsn === fromLsn;
}

/**
 * The leader's part, for a primary that counts as lost.
 *
 * @returns a sentence: the epoch ends although the primary has ended cleanly, and this is why. Null: the usual steps apply.
 */
export function decideResume(view: ClusterView, reign: Reign, lost: Lost): ClusterDecision | string | null {
  if (view.state.featureLevel < 7) return null;
  if (lost.reason === "member-gone" || lost.reason === "member-lost") return awaitMember(view, reign);
  const status = statusIfHeard(view, reign.primaryId);
  if (status === undefined || !isItsEpoch(reign, status) || doubtOf(view, status) !== null) return null;
  if (lost.reason !== "postmaster-died" && lost.reason !== "lease-ended") return null;
  const { postgres } = status;
  const isOpen = reign.resume?.isUsed === false && reign.resume.bootId === status.bootId;
  if (postgres.kind === "starting")
    return isOpen ? awaitStart(view, reign, status) : awaitShutdown(view, reign, status);
  if (postgres.kind !== "stopped" || postgres.isFinal !== true) return null;
  if (isAllowed(reign, status.bootId, postgres.checkpointLsn)) return awaitStart(view, reign, status);
  const isOfEpoch =
    postgres.systemIdentifier === view.state.systemIdentifier &&
    postgres.timeline === reign.lineage?.timeline;
  if (status.reason !== "ended-cleanly" || !isOfEpoch) return null;
  if (status.ending !== undefined)
    return hasSuccessor(view, reign) ? null : hold("primary-ended", memberName(view.state, reign.primaryId));
  // Whoever stops the server beside its running member does not want it back at once.
  const wasStopped = status.afterCleanStopMs === undefined && lost.reason !== "lease-ended";
  const isPaused = (view.state.pauses ?? []).length > 0;
  if (wasStopped && (isPaused || hasSuccessor(view, reign))) return null;
  const objection = allow(view, reign, status, postgres.checkpointLsn);
  return typeof objection === "string" ? `the primary had shut down cleanly, but ${objection}` : objection;
}

/** @returns a clause on why not. */
function allow(
  view: ClusterView,
  reign: Reign,
  status: MemberStatus,
  fromLsn: Lsn,
): ClusterDecision | string {
  const { resume, epoch } = reign;
  if (status.mayStartAlone === true && (reign.pendingCohort ?? reign.cohort).k > 0)
    return "its version of PostgreSQL may acknowledge commits without a synchronous standby just after a start";
  // After a crash that looks like a clean end beyond all standbys. They would be cloned, and lose the commits that only they have.
  if (status.reach?.isReset === true && standbysOf(view, reign).length > 0)
    return "its WAL was reset (pg_resetwal, or wal_level minimal), and no standby can follow that";
  if (hasRunSince(reign, fromLsn)) return "it has run again since that shutdown";
  const endLsn = Math.max(fromLsn, status.reach?.wholeLsn ?? fromLsn) as Lsn;
  const further = dataMembers(view.state).find(
    ({ id }) => id !== reign.primaryId && isBeyond(view.observations.get(id)?.status, status, reign, endLsn),
  );
  if (further !== undefined) return `${further.name} has WAL beyond that shutdown at ${formatLsn(endLsn)}`;
  // An earlier process may have started it unseen. Then only the standbys can tell, all of them.
  const isRepeated = fromLsn === resume?.fromLsn;
  const unknown = standbysOf(view, reign).filter(({ id }) => {
    const standby = heardStandby(view, id);
    const isAsked = isRepeated || rulesOf(reign).some(({ standbyIds }) => standbyIds.includes(id));
    return isAsked && (standby === null || positionOf(standby) === null);
  });
  const sinceMs = downSinceMs(view, reign, status);
  const absentMs = isRepeated ? view.state.spec.timing.suspectMs : 0;
  const untilMs = sinceMs + Math.max(0, ...unknown.map((each) => recoveryMs(view, each) ?? absentMs));
  const names = unknown.map(({ name }) => name).join(", ");
  if (unknown.length > 0 && view.nowMs < untilMs) return hold("resume-comparing", names, untilMs);
  if (unknown.length > 0 && isRepeated) return `it may have run again since, and ${names} cannot tell`;
  return propose({ kind: "allow-resume", epoch, fromLsn, bootId: status.bootId }, "primary-resuming");
}

function hasRunSince({ resume }: Reign, stopLsn: Lsn): boolean {
  return resume !== undefined && (stopLsn < resume.fromLsn || (stopLsn === resume.fromLsn && resume.isUsed));
}

/**
 * Whether the primary's data is a snapshot of an earlier clean stop. The sign is gone once that data starts as a standby, so the fence
 * records it as its reason, and `doubtOf` reads it there. A sole member has nothing better to wait for.
 */
export function isPrimarySetBack(view: ClusterView, reign: Reign): boolean {
  const status = statusIfHeard(view, reign.primaryId);
  if (status === undefined || !isItsEpoch(reign, status) || dataMembers(view.state).length < 2) return false;
  // A status from before this leader's election may show the stop from which the primary has started since.
  if ((view.observations.get(reign.primaryId)?.statusAtMs ?? 0) < view.leadingSinceMs) return false;
  const { postgres } = status;
  return (
    postgres.kind === "stopped" && postgres.isFinal === true && hasRunSince(reign, postgres.checkpointLsn)
  );
}

/** Also by the files of a server that does not run. */
function isBeyond(other: MemberStatus | undefined, own: MemberStatus, reign: Reign, endLsn: Lsn): boolean {
  if (other === undefined || other.isRestored === true) return false;
  if (other.promises.newestEpoch > own.promises.walEpoch) return true;
  // An older epoch may have written a timeline of the same number.
  if (other.promises.walEpoch !== reign.epoch) return false;
  const { timeline, wholeLsn: lsn = 0 } = other.reach ?? {};
  const position = positionOf(other.postgres) ?? { timeline, lsn };
  return position.timeline === reign.lineage?.timeline && position.lsn > endLsn;
}

/** How long a standby may take to show the end of its WAL, as in a failover. Null: it is not on its way. */
function recoveryMs(view: ClusterView, { id }: Member): number | null {
  const status = statusIfHeard(view, id);
  if (status === undefined || status.awaitsClone === true || doubtOf(view, status) !== null) return null;
  const { postgres } = status;
  if (postgres.kind === "stopped" || postgres.kind === "unknown") return STANDBY_START_MS_MAX;
  const isRecovering =
    postgres.kind === "standby" || (postgres.kind === "starting" && postgres.isWaitingForWal !== true);
  return isRecovering ? STANDBY_RECOVERY_MS_MAX : null;
}

/** While no other member could take over, a fence would gain nothing, and cost the rows. */
function awaitStart(view: ClusterView, reign: Reign, status: MemberStatus): ClusterDecision | null {
  const isStopped = status.postgres.kind === "stopped";
  const name = memberName(view.state, reign.primaryId);
  if (isStopped && !hasSuccessor(view, reign))
    return hold("primary-resuming", status.detail === null ? name : `${name}: ${status.detail}`);
  const isUnderWay = !isStopped || status.work?.kind === "start";
  const beginMs = Math.max(BEGIN_MS_MIN, view.state.spec.timing.suspectMs);
  const leftMs = (isUnderWay ? UNDER_WAY_MS_MAX : beginMs) - allowedForMs(view, reign);
  return leftMs > 0 ? hold("primary-resuming", name, view.nowMs + leftMs) : null;
}

/** By the wall clock, because another leader may have allowed it. A clock that jumps can only shorten a wait. */
function allowedForMs({ nowWallMs }: ClusterView, { resume }: Reign): number {
  return Math.abs(nowWallMs - (resume?.atMs ?? 0));
}

/** A fence would end the shutdown by force. */
function awaitShutdown(view: ClusterView, reign: Reign, status: MemberStatus): ClusterDecision | null {
  const advancedAtMs = view.nowMs - (status.headway?.advancedAgoMs ?? Number.POSITIVE_INFINITY);
  const untilMs = Math.max(downSinceMs(view, reign, status), advancedAtMs) + UNDER_WAY_MS_MAX;
  if (hasSuccessor(view, reign)) return null;
  const name = memberName(view.state, reign.primaryId);
  // The end of a host has its own deadline.
  if (status.ending !== undefined) return hold("primary-shutting-down", name);
  return view.nowMs < untilMs ? hold("primary-shutting-down", name, untilMs) : null;
}

/**
 * All members are stopped or started at about the same time, so that ports which refuse prove no crash. A member that has crashed, or has
 * seen the primary run, ends this wait.
 */
function awaitMember(view: ClusterView, reign: Reign): ClusterDecision | null {
  const heard = standbysOf(view, reign).flatMap(({ id }) => statusIfHeard(view, id) ?? []);
  const areAll = (test: (status: MemberStatus) => boolean) => heard.length > 0 && heard.every(test);
  const { nowMs, leadingSinceMs, state } = view;
  const untilMs = areAll(({ afterCleanStopMs }) => afterCleanStopMs !== undefined)
    ? leadingSinceMs + state.spec.timing.suspectMs
    : nowMs + (areAll(isEnding) ? UNDER_WAY_MS_MAX - silentMs(view, reign.primaryId) : 0);
  return nowMs < untilMs ? hold("primary-awaited", memberName(state, reign.primaryId), untilMs) : null;
}

function isEnding({ postgres, ending, reason }: MemberStatus): boolean {
  // One that waits for a primary, to be cloned, starts only after a fence.
  const isDown = postgres.kind === "stopped" && postgres.isClean && reason !== "waiting-for-primary";
  return isDown || ending !== undefined;
}

function standbysOf(view: ClusterView, { primaryId }: Reign): readonly Member[] {
  return runningDataMembers(view.state).filter(({ id, data }) => id !== primaryId && data === "ready");
}

/** One whose host ends would be primary for a few seconds. */
function hasSuccessor(view: ClusterView, reign: Reign): boolean {
  return standbysOf(view, reign).some((member) => {
    const stays = statusIfHeard(view, member.id)?.ending === undefined;
    return (
      stays && heardStandby(view, member.id) !== null && whyNeverPrimary(view.state.spec, member) === null
    );
  });
}

/** Since when this leader can have seen the primary down. */
function downSinceMs(view: ClusterView, { primaryId }: Reign, status: MemberStatus): number {
  const atMs = view.observations.get(primaryId)?.statusAtMs ?? view.nowMs;
  const forMs = status.downMs ?? status.afterCleanStopMs ?? Number.POSITIVE_INFINITY;
  return Math.max(view.leadingSinceMs, atMs - forMs);
}

/** The primary runs. If it has just resumed, that is recorded, and k is not reduced while its standbys connect. Null: it has not. */
export function decideResumed(
  view: ClusterView,
  reign: Reign,
  primary: PrimaryStatus,
): ClusterDecision | null {
  const { resume, epoch, primaryId } = reign;
  // A status from before the stop shows less WAL.
  if (resume === undefined || primary.writtenLsn <= resume.fromLsn) return null;
  if (!resume.isUsed) return propose({ kind: "record-resumed", epoch }, "primary-resumed");
  const leftMs = CONNECT_MS_MAX - allowedForMs(view, reign);
  if (leftMs <= 0 || isWritable(view.state, primaryId, primary)) return null;
  const detail = `${memberName(view.state, primaryId)} runs, and its standbys connect`;
  return hold("primary-resuming", detail, view.nowMs + leftMs);
}
