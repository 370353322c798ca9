/**
 * Adapts the primary's synchronous standbys to the standbys that are available, one step at a time. A *rule*
 * is one value of `synchronous_standby_names`: a set of standbys, and the number k of them that must flush
 * each commit.
 *
 * Each step has three parts:
 * 1. The leader commits the new rule to the Raft log, where it is *pending*.
 * 2. The primary changes its setting.
 * 3. The leader *settles* the rule, once enough of its standbys have all WAL that the old rule may have
 *    acknowledged.
 *
 * Until the rule is settled, a failover needs enough pledges under both the old and the new rule. So it does
 * not matter when the primary's sessions notice the change.
 */

import type { MemberId } from "../../base/ids.ts";
import { isCascaded, isInOtherZone, isNeverSynchronous } from "../../cluster/failover/outside-cohort.ts";
import { beatSlackMsOf } from "../../cluster/failover/patience.ts";
import { isNamedIn } from "../../cluster/failover/synchronous-standby-names.ts";
import type { Member } from "../../cluster/member.ts";
import type { PrimaryStatus, StandbyConnection } from "../../cluster/observation.ts";
import { isAcrossZones, isLeased, mayDegrade, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import {
  type ClusterState,
  type Cohort,
  memberById,
  newestCohort,
  type Reign,
  standbyNameOf,
} from "../../cluster/state.ts";
import { whyUnfit } from "../../cluster/status/fitness.ts";
import { cohortNames } from "../../cluster/status/writable.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import {
  type ClusterView,
  couldPledge,
  dataMembers,
  heardStandby,
  isAboutToBeReplaced,
  isHeard,
  runningDataMembers,
  silentMs,
  stayingDataMembers,
} from "../cluster-view.ts";
import type { Reason } from "../reasons.ts";
import { LEASED_COHORT } from "./choose-successor.ts";

/** Returns the leader's next decision about the synchronous standbys, or null if they need no change. */
export function decideCohort(
  view: ClusterView,
  reign: Reign,
  primary: PrimaryStatus,
): ClusterDecision | null {
  const isUnsettled = reign.pendingCohort !== null || reign.inheritedRules.length > 0;
  if (isUnsettled) {
    const announced = reign.pendingCohort ?? reign.cohort;
    return retreat(view, reign, primary, announced) ?? settle(view, reign, primary, announced);
  }
  const step = nextStep(view, reign, primary);
  if (step === null) return null;
  if (step.cohort === null) return hold(step.reason);
  return propose({ kind: "change-cohort", epoch: reign.epoch, cohort: step.cohort }, step.reason);
}

/**
 * Checks whether all WAL senders of the primary use the pending rule, by the `sync_state` that each shows for
 * its standby. The setting itself is no evidence, because the session that reads it may have reloaded it
 * before the WAL senders did.
 */
function isKnownToSenders(view: ClusterView, primary: PrimaryStatus, pending: Cohort): boolean {
  const names = cohortNames(view.state, pending);
  return primary.standbys.every(
    ({ name, state, syncState }) =>
      state !== "streaming" || (syncState === "quorum") === isNamedIn(names, name),
  );
}

/**
 * Settles the pending rule once it is in effect on the primary, and k of its standbys have flushed all WAL
 * from before that moment. Holds until then.
 */
function settle(view: ClusterView, reign: Reign, primary: PrimaryStatus, pending: Cohort): ClusterDecision {
  const isShown = primary.synchronous.names === cohortNames(view.state, pending);
  const isInEffect = isShown && isSeenOf(view, reign) && isKnownToSenders(view, primary, pending);
  const since = primary.synchronous.sinceLsn;
  const holders = pending.standbyIds.filter((id) => {
    const connection = connectionOf(view, primary, id);
    return (
      connection?.flushedLsn !== undefined && connection.flushedLsn !== null && connection.flushedLsn >= since
    );
  });
  // The primary's supervisor must hold a lease before the primary acknowledges commits without standbys (F6).
  const lease = view.observations.get(reign.primaryId)?.status.lease;
  const lacksLease = pending.isLeased === true && lease?.epoch !== reign.epoch;
  if (!isInEffect || lacksLease || holders.length < pending.k) return hold("cohort-settling");
  const { number } = newestCohort(reign);
  return propose({ kind: "settle-cohort", epoch: reign.epoch, cohort: pending, number }, "cohort-settled");
}

/**
 * Checks whether the primary's member knew the newest rule when it made its status. The primary may have had
 * an equal rule before, and a delayed status about that earlier rule says nothing about the newest one.
 * (Found by the simulation, seed 155.)
 */
function isSeenOf(view: ClusterView, reign: Reign): boolean {
  const known = view.observations.get(reign.primaryId)?.status.cohortKnown;
  const newest = newestCohort(reign);
  return known?.epoch === newest.epoch && known.number === newest.number;
}

/** One change of the synchronous standbys. If `cohort` is null, the leader holds with `reason` instead. */
interface Step {
  readonly cohort: Cohort | null;
  readonly reason: Reason;
}

function nextStep(view: ClusterView, reign: Reign, primary: PrimaryStatus): Step | null {
  const synchronousStandbys = synchronousStandbysOf(view.state.spec);
  const { standbyIds, k } = reign.cohort;
  const shared = standbyIds.filter((id) => connectionsOf(view, primary, id).some(hasRivals));
  if (shared.length > 0) {
    // Another connection uses this standby's name, so any server could acknowledge commits under that name.
    // The standby is removed even if commits then have to wait.
    const left = standbyIds.filter((id) => !shared.includes(id));
    const least = mayDegrade(view.state.spec) ? Math.min(k, left.length) : k;
    return { cohort: { standbyIds: left, k: least }, reason: "cohort-name-shared" };
  }
  const streams = ({ id }: Member) =>
    connectionOf(view, primary, id)?.state === "streaming" && isHeard(view, id);
  const keepsUp = (member: Member) => streams(member) && !isStuck(view, primary, member.id);
  // If k may be reduced, a stalled standby counts as missing at once, so that commits do not wait until its
  // heartbeat timeout expires.
  const isThere = isStalled(view, primary) ? keepsUp : streams;
  const streaming = dataMembers(view.state)
    .filter(isThere)
    .map(({ id }) => id);
  const eligible = runningDataMembers(view.state)
    .filter(
      (member) =>
        keepsUp(member) && !isNeverSynchronous(view.state, member) && knowsOf(view, reign, member.id),
    )
    // A standby that is about to be cloned does not join. Its clone's source may be a standby that lacks the
    // commits that it would acknowledge from now on (F1).
    .filter(({ id }) => standbyIds.includes(id) || !isAboutToBeReplaced(view, id))
    .map(({ id }) => id);
  const able = eligible.filter((id) => isAble(view, id));
  const elsewhere = able.filter((id) => {
    const member = memberById(view.state, id);
    return member !== undefined && isInOtherZone(view.state, reign.primaryId, member);
  });
  const direct = (ids: readonly MemberId[]) => ids.filter((id) => !followsOther(view, reign, id));
  // Some standbys are used only if there are too few others, since each is still better than none:
  // - A standby that could not pledge would delay the next failover.
  // - An unfit standby would win that failover if it alone had the last commits.
  // - A standby in the primary's zone may be lost together with the primary.
  // - A standby that should stream from another standby would load a slow network link.
  const zones = isAcrossZones(view.state.spec) ? [elsewhere, able] : [able];
  const isFit = (id: MemberId) => whyUnfit(view, view.observations.get(id)?.status) === null;
  const sets = needsAll(view.state) ? zones : zones.flatMap((ids) => [ids.filter(isFit), ids]);
  const preferred = sets.flatMap((ids) => [direct(ids), ids]);
  const staying = preferred.find(({ length }) => length >= synchronousStandbys) ?? eligible;
  const leased = leaseStep(view, reign, staying);
  if (leased !== "as-it-is") return leased;

  const added = staying.find((id) => !standbyIds.includes(id));
  if (added !== undefined)
    return { cohort: { standbyIds: [...standbyIds, added].sort(), k }, reason: "cohort-growing" };

  // k grows only as far as standbys are streaming, because only those can acknowledge. A larger k would undo
  // the reduction that `degrade` has just allowed.
  const present = standbyIds.filter((id) => staying.includes(id));
  // With `degrade`, a slow standby does not raise k either, even while it advances. The next commit would
  // only reduce k again.
  const reliable = present.filter(
    (id) => !mayDegrade(view.state.spec) || connectionOf(view, primary, id)?.isSlow !== true,
  );
  if (k < Math.min(synchronousStandbys, reliable.length))
    return { cohort: { standbyIds, k: k + 1 }, reason: "cohort-strengthening" };
  if (k > synchronousStandbys) return { cohort: { standbyIds, k: k - 1 }, reason: "cohort-easing" };

  const unable = standbyIds.find((id) => eligible.includes(id) && !staying.includes(id));
  if (unable !== undefined && k > 0 && present.length >= k)
    return {
      cohort: { standbyIds: standbyIds.filter((id) => id !== unable), k },
      reason: "cohort-replacing",
    };

  // A standby can be cloned from a backup or from another standby only once no rule names it
  // (`replication/clone-from-backup.ts`, `clone-source.ts`).
  const isToBeCloned = (id: MemberId) => view.observations.get(id)?.status.reason === "leaving-cohort";
  const cloned = standbyIds.find(isToBeCloned);
  if (cloned !== undefined && present.filter((id) => id !== cloned).length >= k)
    return {
      cohort: { standbyIds: standbyIds.filter((id) => id !== cloned), k },
      reason: "cohort-releasing",
    };

  const release = releaseStep(view, reign, staying.length);
  if (release !== null && release.cohort !== null) return release;

  // While enough other standbys stream, a missing standby may stay if it runs and its member responds. It is
  // only reconnecting, and it can still pledge.
  const missing = standbyIds.filter((id) => !streaming.includes(id));
  // Only the standbys that the rule names can acknowledge, so other streaming standbys do not count.
  const isEnough = standbyIds.length - missing.length >= k;
  const lost = isEnough ? missing.find((id) => heardStandby(view, id) === null) : missing[0];
  if (lost === undefined && release === null && !isEnough && standbyIds.length < k) {
    return mayDegrade(view.state.spec) && k > 0
      ? { cohort: { standbyIds, k: k - 1 }, reason: "cohort-weakening" }
      : { cohort: null, reason: "quorum-lost" };
  }
  if (lost === undefined) return release;
  const left = standbyIds.filter((id) => id !== lost);
  if (isEnough) return { cohort: { standbyIds: left, k }, reason: "cohort-shrinking" };
  if (!mayDegrade(view.state.spec) || k === 0) return { cohort: null, reason: "quorum-lost" };
  return { cohort: { standbyIds, k: k - 1 }, reason: "cohort-weakening" };
}

/**
 * Checks whether unfit standbys must be synchronous too. A rolling restart needs them because it stops one
 * standby after the other, and an initialization finishes only when all standbys acknowledge.
 */
function needsAll({ restart, operations }: ClusterState): boolean {
  return (
    restart != null || operations.some(({ kind, status }) => kind === "initialize" && status === "running")
  );
}

/**
 * Checks whether the standby could help to end this epoch: it could pledge, and none of its disks is full.
 */
function isAble(view: ClusterView, id: MemberId): boolean {
  const disks = view.observations.get(id)?.status.disks ?? [];
  return couldPledge(view, id) && !disks.some(({ isFull }) => isFull);
}

/**
 * Checks whether the standby has recorded this epoch on disk. A standby whose member is frozen or cut off may
 * receive WAL with the settings of an earlier epoch. It must not acknowledge commits, because later nobody
 * would know that its WAL is of this epoch.
 */
function knowsOf(view: ClusterView, { epoch }: Reign, id: MemberId): boolean {
  return view.observations.get(id)?.status.promises.walEpoch === epoch;
}

/** How long a commit may wait, or a standby may make no progress, before k is reduced. */
export const STALL_MS = 400;

/** Checks whether a commit has waited for `STALL_MS`, and the settings allow reducing k. */
function isStalled(view: ClusterView, { commitWaitMs = null }: PrimaryStatus): boolean {
  return mayDegrade(view.state.spec) && commitWaitMs !== null && commitWaitMs >= STALL_MS;
}

/**
 * Checks whether the standby has lacked WAL for `STALL_MS` without flushing any. While commits are stalled, a
 * standby whose member has just stopped responding counts as stuck too.
 */
function isStuck(view: ClusterView, primary: PrimaryStatus, id: MemberId): boolean {
  const stuckMs = connectionOf(view, primary, id)?.stuckMs ?? 0;
  const isSilent = silentMs(view, id) >= STALL_MS + beatSlackMsOf(view.state.spec.timing);
  return stuckMs >= STALL_MS || (isStalled(view, primary) && isSilent);
}

/**
 * Returns the step that switches between asynchronous replication under a lease and synchronous replication.
 * Returns null if the lease is in effect as configured, and `as-it-is` if no lease is involved.
 */
function leaseStep(view: ClusterView, reign: Reign, staying: readonly MemberId[]): Step | null | "as-it-is" {
  const { spec } = view.state;
  const hasLease = reign.cohort.isLeased === true;
  if (isLeased(spec)) return hasLease ? null : { cohort: LEASED_COHORT, reason: "cohort-leasing" };
  if (!hasLease) return "as-it-is";
  const standbyIds = [...staying].filter((id) => id !== reign.primaryId).sort();
  const k = Math.min(synchronousStandbysOf(spec), standbyIds.length);
  const isAlone = stayingOthers(view, reign).length === 0;
  if (k === 0 && !isAlone && !mayDegrade(spec)) return { cohort: null, reason: "quorum-lost" };
  return { cohort: { standbyIds, k }, reason: "cohort-leaving-lease" };
}

/**
 * Returns one step towards a rule without the members that are being removed, were left behind by a recovery,
 * are to be stopped, or must not be synchronous. Returns null if the rule names no such member.
 *
 * If enough remaining members could acknowledge commits, the removal waits until enough of them do. If too
 * few members remain at all, k is reduced whatever `onQuorumLoss` says, because whoever requested the removal
 * accepted that. For a stop, k is reduced only if the settings allow it.
 */
function releaseStep(view: ClusterView, reign: Reign, streamingCount: number): Step | null {
  const { standbyIds, k } = reign.cohort;
  const others = stayingOthers(view, reign);
  const leaving =
    standbyIds.find((id) => !others.includes(id)) ?? standbyIds.find((id) => !maySynchronize(view, id));
  if (leaving === undefined) return null;
  if (streamingCount >= k) {
    const left = standbyIds.filter((id) => id !== leaving);
    return { cohort: { standbyIds: left, k: Math.min(k, left.length) }, reason: "cohort-releasing" };
  }
  const isStopped = memberById(view.state, leaving)?.stopped !== undefined;
  if (others.length < k || (isStopped && mayDegrade(view.state.spec)))
    return { cohort: { standbyIds, k: k - 1 }, reason: "cohort-releasing" };
  return { cohort: null, reason: "removal-would-block" };
}

/**
 * Replaces a rule that is not settled yet if too few of its standbys stream. Those standbys may be lost for
 * good, and no other step is possible until the rule is settled. Returns null if the rule can stay.
 *
 * Other standbys that do stream are added to the rule. If there are none, k is reduced, provided that the
 * settings allow it or that too few members remain.
 */
function retreat(
  view: ClusterView,
  reign: Reign,
  primary: PrimaryStatus,
  { standbyIds, k }: Cohort,
): ClusterDecision | null {
  const { spec } = view.state;
  const change = (cohort: Cohort, reason: Reason) =>
    propose({ kind: "change-cohort", epoch: reign.epoch, cohort }, reason);
  // If k may be reduced, stalled commits do not wait for a stuck standby, just as under a settled rule. The
  // first rule after a failover is exempt, so that the standbys get time to connect.
  const isUrgent = reign.pendingCohort !== null && isStalled(view, primary);
  const streams = (id: MemberId) =>
    connectionOf(view, primary, id)?.state === "streaming" && !(isUrgent && isStuck(view, primary, id));
  if (standbyIds.filter(streams).length >= k) return null;
  const others = stayingOthers(view, reign);
  const isPossible = standbyIds.filter((id) => others.includes(id)).length >= k;
  const mayJoin = (id: MemberId) =>
    !isPossible || (maySynchronize(view, id) && !isAboutToBeReplaced(view, id));
  const added = others.filter(
    (id) => !standbyIds.includes(id) && streams(id) && knowsOf(view, reign, id) && mayJoin(id),
  );
  if (added.length > 0) return change({ standbyIds: [...standbyIds, ...added].sort(), k }, "cohort-growing");
  if (others.length < k) return change({ standbyIds, k: k - 1 }, "cohort-releasing");
  // A standby that runs, and whose member responds, is only reconnecting.
  const mayStream = standbyIds.filter((id) => streams(id) || (!isUrgent && heardStandby(view, id) !== null));
  if (mayStream.length >= k) return null;
  if (isLeased(spec)) return change(LEASED_COHORT, "cohort-leasing");
  return mayDegrade(spec) || k > synchronousStandbysOf(spec)
    ? change({ standbyIds, k: k - 1 }, "cohort-weakening")
    : hold("quorum-lost");
}

function followsOther({ state }: ClusterView, { primaryId }: Reign, id: MemberId): boolean {
  const member = memberById(state, id);
  return member !== undefined && isCascaded(state, primaryId, member);
}

/**
 * Checks that neither the member's tags, nor an apply delay, nor an operator's stop keep it from being a
 * synchronous standby.
 */
function maySynchronize(view: ClusterView, id: MemberId): boolean {
  const member = memberById(view.state, id);
  return member !== undefined && !isNeverSynchronous(view.state, member) && member.stopped === undefined;
}

/** Returns the members with PostgreSQL, other than the primary, that are not being removed. */
function stayingOthers(view: ClusterView, reign: Reign): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => id !== reign.primaryId);
}

/**
 * Returns the primary's replication connection from this member. Returns undefined if there is none, or if a
 * rival connection uses the member's name, because the connections then say nothing about the member.
 */
function connectionOf(
  view: ClusterView,
  primary: PrimaryStatus,
  id: MemberId,
): StandbyConnection | undefined {
  const connections = connectionsOf(view, primary, id);
  return connections.some(hasRivals) ? undefined : connections[0];
}

function connectionsOf(view: ClusterView, { standbys }: PrimaryStatus, id: MemberId) {
  const name = standbyNameOf(view.state, id).toLowerCase();
  return standbys.filter((standby) => standby.name.toLowerCase() === name);
}

/** Checks whether another connection uses the same `application_name` as this one. */
function hasRivals({ rivals }: StandbyConnection): boolean {
  return rivals !== undefined;
}
