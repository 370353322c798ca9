/**
 * Suspicion: is the primary dead, or is the network at fault?
 *
 * Think of a lighthouse in fog. One missed flash means nothing, and if the other lighthouses are dark too, the fog is here. So several
 * observers must agree: the primary's own member, which sees its postmaster die within milliseconds, tests new connections and small
 * writes, and watches processes and disks; the silence of that member; and the standbys, whose replication ends.
 *
 * A wrong suspicion costs an unnecessary failover, never data: the pledges do not depend on any of this.
 */
import { renderDuration } from "../../base/duration.ts";
import type { MemberId } from "../../base/ids.ts";
import { isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import {
  type DiskStatus,
  isReceivingFrom,
  type MemberStatus,
  type PrimaryStatus,
  servedAs,
} from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { failoverOf } from "../../cluster/spec/spec.ts";
import { leaseMsOf, memberById, memberName, type Reign } from "../../cluster/state.ts";
import { whyUnfit, whyUseless } from "../../cluster/status/fitness.ts";
import { isCuredByRestart } from "../../cluster/status/refusal.ts";
import type { ClusterView } from "../cluster-view.ts";
import { dataMembers, heardStandby, isHeard, postgresAddress, silentMs } from "../cluster-view.ts";
import { isSpared } from "./decide-sick.ts";
import { judgeDisks, noteStalledDisk } from "./disk-trouble.ts";
import { judgeChecks } from "./failed-checks.ts";
import { HEALTHY, type Judgement, type Lost, lost, suspect } from "./judgement.ts";
import { hasReignedBefore } from "./lineage.ts";
import { areEnoughPledged, isLeasedReign } from "./quorum.ts";
import { judgeCommits } from "./stalled-commits.ts";

/** How long a promotion may stand still before another member is tried. */
export const PROMOTION_STILL_MS = 30_000;

/** Judges the present primary by all observations. */
export function judgePrimary(view: ClusterView, reign: Reign): Judgement {
  const silence = judgeSilence(view, reign);
  if (silence.kind !== "healthy") return silence;
  const observation = view.observations.get(reign.primaryId);
  // A status from before this leader's election may be older than the cluster state.
  if (observation === undefined || observation.statusAtMs < view.leadingSinceMs) return HEALTHY;
  const { status } = observation;
  // This server was told to promote. The status is old, and the promotion was seen already.
  if (status.postgres.kind === "standby" && status.postgres.isPromoting === true) return HEALTHY;
  if (reign.lineage === null) {
    const hasFallen =
      status.postgres.kind === "standby" && hasReignedBefore(status.postgres, status.promises, reign);
    if (!hasFallen) return HEALTHY;
  }
  switch (status.postgres.kind) {
    case "primary":
      return judgeServing(view, reign, status, status.postgres);
    case "unresponsive":
    case "unknown":
      return judgeMute(view, reign, status);
    default:
      if (status.leaseEndedIn === reign.epoch && view.state.featureLevel >= 7)
        return lost("lease-ended", view.nowMs - observation.statusAtMs, [
          `${nameOf(view, reign.primaryId)} could not renew its lease for ${renderDuration(leaseMsOf(view.state))}, so its supervisor stopped PostgreSQL`,
        ]);
      return lost("postmaster-died", view.nowMs - observation.statusAtMs, [
        status.postgres.kind === "starting"
          ? `PostgreSQL on ${nameOf(view, reign.primaryId)} has terminated its sessions, and accepts no new ones: ${status.postgres.detail}`
          : `the supervisor of ${nameOf(view, reign.primaryId)} reports that its PostgreSQL is ${status.postgres.kind}`,
      ]);
  }
}

// ---- silence ----------------------------------------------------------------------------------------------------------

/** A stream from a dead host seems alive for about a second. One that is seen this long after the member fell silent was alive. */
const OUTLIVED_MS = 1_800;

function judgeSilence(view: ClusterView, reign: Reign): Judgement {
  const { timing } = view.state.spec;
  const silence = silentMs(view, reign.primaryId);
  const proof = whyGone(view, reign);
  const isGone = proof !== null;
  const patienceMs = isGone ? 2 * timing.heartbeatMs : silenceMsMax(view);
  if (silence < patienceMs) {
    const isQuiet = silence > timing.suspectMs / 2;
    return isQuiet ? suspect("primary-silent", null, view.nowMs - silence + patienceMs) : HEALTHY;
  }
  if (isMostlySilent(view)) return suspect("most-members-silent");
  const streaming = streamingFrom(view, reign, isGone ? 0 : timing.suspectMs);
  if (streaming.length > 0) return suspect("primary-silent-but-streaming", streaming.join(", "));
  const name = nameOf(view, reign.primaryId);
  const verdict = lost(isGone ? "member-gone" : "member-lost", silence, [
    `${name} has not responded for ${renderDuration(silence)}${isGone ? `, and ${proof}` : ""}`,
    `no reachable standby streams from ${name}`,
  ]);
  // PostgreSQL outlived its member, so the host did. The supervisor ended it with the lease, and starts the next member.
  const hasOutlived = (view.streamedAtMs ?? Number.NEGATIVE_INFINITY) >= view.nowMs - silence + OUTLIVED_MS;
  return hasOutlived && isLeasedReign(reign) ? { ...verdict, mayComeBack: true } : verdict;
}

/** The answer from the primary's host which proves that neither its member nor its PostgreSQL runs. Null: there is only silence. */
function whyGone(view: ClusterView, reign: Reign): string | null {
  const observation = view.observations.get(reign.primaryId);
  if (observation?.isConnected === true) return null;
  if ((view.refusedAtMs ?? Number.NEGATIVE_INFINITY) > (observation?.heardAtMs ?? Number.NEGATIVE_INFINITY))
    return "its guacamole and PostgreSQL ports refuse connections";
  // A firewall that restarts breaks all connections, too. The profiles have always taken that for proof.
  const isEnough = view.state.spec.timing.isPatient !== true && observation !== undefined;
  return isEnough && everyStandbyLostIt(view, reign) ? "its connections broke" : null;
}

/** The primary, if its ports should be asked: its member is not connected, and no standby hears from its PostgreSQL. */
export function mayBeGone(view: ClusterView): Member | null {
  const { reign } = view.state;
  if (reign === null || reign.fence !== null || reign.primaryId === view.selfId) return null;
  if (view.observations.get(reign.primaryId)?.isConnected === true) return null;
  return streamingFrom(view, reign).length > 0 ? null : (memberById(view.state, reign.primaryId) ?? null);
}

/** The primary's member is silent, and its PostgreSQL still sends WAL. */
export function outlivesMember(view: ClusterView): boolean {
  const { reign } = view.state;
  return reign !== null && !isHeard(view, reign.primaryId) && streamingFrom(view, reign).length > 0;
}

/** Soon after an automatic failover silence must last longer. Otherwise an unstable network would cause one failover after another. */
function silenceMsMax(view: ClusterView): number {
  const { suspectMs } = view.state.spec.timing;
  const { calmMs } = failoverOf(view.state.spec);
  const wasAutomatic = view.state.failovers?.at(-1)?.kind === "automatic";
  const isRecent = view.lastFenceSinceMs !== null && view.nowMs - view.lastFenceSinceMs < calmMs;
  return wasAutomatic && isRecent ? 2 * suspectMs : suspectMs;
}

/** Every standby of the cohort is heard and has lost its replication: a second, independent witness. */
function everyStandbyLostIt(view: ClusterView, reign: Reign): boolean {
  const { standbyIds } = reign.cohort;
  return (
    standbyIds.length > 0 &&
    standbyIds.every((id) => {
      const standby = heardStandby(view, id);
      return standby !== null && standby.walReceiver?.status !== "streaming";
    })
  );
}

/** A stream's last sign of life is about this much older than the last word of its host's member. */
const SIGNS_APART_MS = 100;

/**
 * The standbys that are heard and report that they stream from the primary.
 *
 * @param patienceMs a stream that is silent counts for so long.
 */
function streamingFrom(view: ClusterView, reign: Reign, patienceMs = 0): readonly string[] {
  const upstream = postgresAddress(view.state, reign.primaryId);
  return dataMembers(view.state)
    .filter(({ id }) => {
      const standby = heardStandby(view, id);
      if (standby?.walReceiver == null || upstream === null) return false;
      const { silentMs: toldMs, ...receiver } = standby.walReceiver;
      const ageMs = view.nowMs - (view.observations.get(id)?.statusAtMs ?? view.nowMs);
      const isAwaited = toldMs === undefined || toldMs + ageMs + SIGNS_APART_MS < patienceMs;
      return isAwaited && isReceivingFrom({ ...standby, walReceiver: receiver }, upstream);
    })
    .map(({ name }) => name);
}

/**
 * A server that shuts down cleanly refuses connections like one that starts, and sends its last WAL after that. Its streams end with it, and
 * those of a crashed one end at once. Where no standby is to take over, as in an upgrade, there may be no stream, and only a clean end is of
 * use: the supervisor's word counts then.
 */
export function isShuttingDown(view: ClusterView, reign: Reign): boolean {
  const { postgres, headway } = view.observations.get(reign.primaryId)?.status ?? {};
  const needsCleanEnd = view.state.switchover?.targetId === reign.primaryId;
  if (needsCleanEnd && headway?.isShuttingDown === true && isHeard(view, reign.primaryId)) return true;
  // The standbys tell the same only at their next look.
  if (headway?.hasSentAll === true) return false;
  return postgres?.kind === "starting" && streamingFrom(view, reign).length > 0;
}

function isMostlySilent(view: ClusterView): boolean {
  const members = view.state.members.filter(({ isLeaving }) => !isLeaving);
  const silent = members.filter(({ id }) => id !== view.selfId && !isHeard(view, id));
  return silent.length * 2 > members.length;
}

// ---- a primary that is heard ------------------------------------------------------------------------------------------

/** PostgreSQL runs, but does not answer its own member. */
function judgeMute(view: ClusterView, reign: Reign, status: MemberStatus): Judgement {
  const name = nameOf(view, reign.primaryId);
  const { diskMs } = patienceOf(view.state.spec);
  const trouble =
    judgeDisks(status, diskMs, name) ?? judgeFrozen(view, status, name) ?? judgeChecks(view, status, name);
  if (trouble !== null) return withSuccessor(view, reign, trouble);
  // A restart that cures the refusal needs no successor, and there may be none: the server refuses standbys, too.
  const refusal = judgeRefusal(view, reign, status);
  if (refusal?.kind === "lost") return refusal;
  // A stalled disk silences the supervisor, while SQL still shows the primary.
  const served = servedAs(status.postgres);
  const unseen =
    served.kind === "primary"
      ? judgeCommits(view, reign, status, served, name)
      : judgeUnseen(view, reign, status, name);
  if (unseen !== null) return withSuccessor(view, reign, unseen);
  return (
    refusal ?? noteStalledDisk(status, diskMs, name) ?? suspect("primary-not-answering", detailOf(status))
  );
}

/** The member cannot tell whether PostgreSQL works, so its standbys decide, after the same time as for a silent member. */
function judgeUnseen(
  view: ClusterView,
  reign: Reign,
  { unansweredMs = 0, postgres, disks = [] }: MemberStatus,
  name: string,
): Lost | null {
  if (unansweredMs < silenceMsMax(view)) return null;
  if (streamingFrom(view, reign, view.state.spec.timing.suspectMs).length > 0) return null;
  // A disk has a limit of its own.
  if (disks.some(({ place, pendingMs }) => place !== "state" && (pendingMs ?? 0) >= unansweredMs / 2))
    return null;
  return lost("primary-not-answering", unansweredMs, [
    `guacamole on ${name} has had no answer from PostgreSQL for ${renderDuration(unansweredMs)}${"detail" in postgres ? `: ${postgres.detail}` : ""}`,
    `no reachable standby streams from ${name}`,
  ]);
}

/** PostgreSQL answers, but does not work properly: new clients cannot connect, the disk hangs, or commits wait for ever. */
function judgeServing(
  view: ClusterView,
  reign: Reign,
  status: MemberStatus,
  primary: PrimaryStatus,
): Judgement {
  const name = nameOf(view, reign.primaryId);
  const { diskMs } = patienceOf(view.state.spec);
  // With one of these a new server might not start there, so the primary is not restarted for a refusal.
  const trouble =
    judgeFrozen(view, status, name) ?? judgeDisks(status, diskMs, name) ?? judgeChecks(view, status, name);
  if (trouble !== null) return withSuccessor(view, reign, trouble);
  const refusal = judgeRefusal(view, reign, status);
  // A server that refuses sessions refuses standbys, too. Commits wait because of that, and must not hold up what cures it.
  if (refusal?.kind === "lost") return refusal;
  const stall = judgeCommits(view, reign, status, primary, name);
  if (stall !== null) return withSuccessor(view, reign, stall);
  return refusal ?? noteStalledDisk(status, diskMs, name) ?? HEALTHY;
}

/** Standbys that have lost the same are restarted first. After this time the primary is restarted without one. */
const STANDBYS_CURED_MS = 15_000;

/** A primary that is full or stops is only a warning: its load would follow, and whoever stops it wants that. */
function judgeRefusal(view: ClusterView, reign: Reign, { checks, postgres }: MemberStatus): Judgement | null {
  const refusal = checks?.refusal;
  if (refusal === undefined || refusal.forMs < patienceOf(view.state.spec).refusalMs) return null;
  const { cause, why, forMs } = refusal;
  const trouble = lost("not-taking-connections", forMs, [
    `${nameOf(view, reign.primaryId)} has refused new sessions for ${renderDuration(forMs)}: ${why}`,
  ]);
  if (cause === "fault")
    return withSuccessor(view, reign, trouble, (id) => isSpared(view, reign.primaryId, refusal, id));
  if (!isCuredByRestart(refusal)) return null;
  const curable: Lost = { ...trouble, mayComeBack: true };
  const members = dataMembers(view.state);
  if (cause === "socket" && postgres.kind === "primary") {
    // Clients and load balancers notice nothing yet, and it may not start again: the others must do without it.
    const sound = members.filter(({ id }) => {
      const isStreaming = heardStandby(view, id)?.walReceiver?.status === "streaming";
      return isStreaming && view.observations.get(id)?.status.checks?.refusal === undefined;
    });
    const counted = sound.filter((member) => !isNeverSynchronous(view.state, member));
    const isFit = (id: MemberId) => whyUnfit(view, view.observations.get(id)?.status) === null;
    return counted.length > reign.cohort.k ? withSuccessor(view, reign, curable, isFit) : null;
  }
  // When its epoch ends it starts again as a standby, and can be appointed like any other.
  const mayRestart = members.some((member) => member.id === reign.primaryId && mayBePrimary(view, member));
  const isDue = members.length === 1 || forMs >= STANDBYS_CURED_MS;
  return mayRestart && isDue ? curable : withSuccessor(view, reign, curable);
}

function judgeFrozen(
  view: ClusterView,
  { checks, postmasterState }: MemberStatus,
  name: string,
): Lost | null {
  const stoppedMs = checks?.postmasterStoppedMs ?? null;
  if (postmasterState !== "stopped" || stoppedMs === null || stoppedMs < patienceOf(view.state.spec).frozenMs)
    return null;
  return lost("postmaster-frozen", stoppedMs, [
    `the postmaster of ${name} has been stopped (by a signal or a debugger) for ${renderDuration(stoppedMs)}`,
  ]);
}

/** A primary that still answers is replaced only if another member can take over. Otherwise it stays and can be repaired. */
function withSuccessor(
  view: ClusterView,
  reign: Reign,
  trouble: Lost,
  isBetter: (id: MemberId) => boolean = () => true,
): Judgement {
  const able = dataMembers(view.state).filter(
    ({ id }) => id !== reign.primaryId && heardStandby(view, id) !== null && !hasTrouble(view, id),
  );
  // A lock that keeps the member out of the primary is replayed by its standbys, and keeps sessions out there, too.
  const isOfLogins = trouble.reason === "not-taking-connections" || trouble.reason === "writes-stalled";
  const isOfUse = (id: MemberId) =>
    isBetter(id) && !(isOfLogins && heardStandby(view, id)?.whyShut !== undefined);
  const ids = new Set<MemberId>(able.map(({ id }) => id));
  const mayFollow = able.some((member) => mayBePrimary(view, member) && isOfUse(member.id));
  if (mayFollow && areEnoughPledged(reign, ids, true)) return trouble;
  return suspect(trouble.reason, `${trouble.evidence.join("; ")}; no other member can take over`);
}

function mayBePrimary(view: ClusterView, member: Member): boolean {
  const isOfUse = whyUseless(view, view.observations.get(member.id)?.status) === null;
  return isOfUse && whyNeverPrimary(view.state.spec, member) === null && shouldRun(member);
}

/** This member has the same problem. */
function hasTrouble(view: ClusterView, id: MemberId): boolean {
  const disks: readonly DiskStatus[] = view.observations.get(id)?.status.disks ?? [];
  const { diskMs } = patienceOf(view.state.spec);
  return disks.some(
    ({ place, isFull, pendingMs }) => place !== "state" && (isFull || (pendingMs ?? 0) >= diskMs),
  );
}

// ---- small words ------------------------------------------------------------------------------------------------------

function nameOf(view: ClusterView, id: MemberId): string {
  return memberName(view.state, id);
}

function detailOf({ postgres }: MemberStatus): string | null {
  return "detail" in postgres ? postgres.detail : null;
}
