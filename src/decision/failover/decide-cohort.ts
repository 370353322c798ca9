/**
 * Decides about the cohort: adapts the primary's synchronous standbys to those that are there, one step at a time.
 *
 * Each step is committed to the log first. Then the primary changes its setting, and then the cohort is settled. Meanwhile a failover
 * needs enough pledges under both rules, so it does not matter when the primary's sessions notice the change. A step is settled only
 * once enough standbys of the new cohort have everything that the old rule may have acknowledged.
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
 * Whether all WAL senders of the primary use the announced setting: each shows the state of its own standby. (The session that reads
 * the setting may have seen it earlier.)
 */
function isKnownToSenders(view: ClusterView, primary: PrimaryStatus, pending: Cohort): boolean {
  const names = cohortNames(view.state, pending);
  return primary.standbys.every(
    ({ name, state, syncState }) =>
      state !== "streaming" || (syncState === "quorum") === isNamedIn(names, name),
  );
}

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
  // Before the primary acknowledges alone, its supervisor must hold a lease (F6).
  const lease = view.observations.get(reign.primaryId)?.status.lease;
  const lacksLease = pending.isLeased === true && lease?.epoch !== reign.epoch;
  if (!isInEffect || lacksLease || holders.length < pending.k) return hold("cohort-settling");
  const { number } = newestCohort(reign);
  return propose({ kind: "settle-cohort", epoch: reign.epoch, cohort: pending, number }, "cohort-settled");
}

/**
 * The primary knew this cohort at its status. It may have had an equal one before, and a late status about that one says nothing about
 * this one. (Found by the simulation, seed 155.)
 */
function isSeenOf(view: ClusterView, reign: Reign): boolean {
  const known = view.observations.get(reign.primaryId)?.status.cohortKnown;
  const newest = newestCohort(reign);
  return known?.epoch === newest.epoch && known.number === newest.number;
}

interface Step {
  readonly cohort: Cohort | null;
  readonly reason: Reason;
}

function nextStep(view: ClusterView, reign: Reign, primary: PrimaryStatus): Step | null {
  const synchronousStandbys = synchronousStandbysOf(view.state.spec);
  const { standbyIds, k } = reign.cohort;
  const shared = standbyIds.filter((id) => connectionsOf(view, primary, id).some(hasRivals));
  if (shared.length > 0) {
    // Any server could acknowledge under such a name, so commits wait rather than rely on it.
    const left = standbyIds.filter((id) => !shared.includes(id));
    const least = mayDegrade(view.state.spec) ? Math.min(k, left.length) : k;
    return { cohort: { standbyIds: left, k: least }, reason: "cohort-name-shared" };
  }
  const streams = ({ id }: Member) =>
    connectionOf(view, primary, id)?.state === "streaming" && isHeard(view, id);
  const keepsUp = (member: Member) => streams(member) && !isStuck(view, primary, member.id);
  // If k may be reduced, commits do not wait for a stalled standby until it has been silent for long.
  const isThere = isStalled(view, primary) ? keepsUp : streams;
  const streaming = dataMembers(view.state)
    .filter(isThere)
    .map(({ id }) => id);
  const eligible = runningDataMembers(view.state)
    .filter(
      (member) =>
        keepsUp(member) && !isNeverSynchronous(view.state, member) && knowsOf(view, reign, member.id),
    )
    // It may be cloned from a standby that lacks the commits that it would acknowledge from now on (F1).
    .filter(({ id }) => standbyIds.includes(id) || !isAboutToBeReplaced(view, id))
    .map(({ id }) => id);
  const able = eligible.filter((id) => isAble(view, id));
  const elsewhere = able.filter((id) => {
    const member = memberById(view.state, id);
    return member !== undefined && isInOtherZone(view.state, reign.primaryId, member);
  });
  const direct = (ids: readonly MemberId[]) => ids.filter((id) => !followsOther(view, reign, id));
  // A standby that could not pledge would delay the next failover, and one that is unfit would win it if it alone had the last commits. One in the
  // primary's zone may be lost with it, and one that should follow another member keeps a slow line busy. But each is better than none.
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

  // Only streaming standbys can acknowledge. A larger k would undo what `degrade` has just allowed.
  const present = standbyIds.filter((id) => staying.includes(id));
  // So would one that counts on a slow standby whenever it moves: the next commit would reduce k again.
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

  // It is cloned from a backup or a standby once no rule names it (`replication/clone-from-backup.ts`, `clone-source.ts`).
  const isToBeCloned = (id: MemberId) => view.observations.get(id)?.status.reason === "leaving-cohort";
  const cloned = standbyIds.find(isToBeCloned);
  if (cloned !== undefined && present.filter((id) => id !== cloned).length >= k)
    return {
      cohort: { standbyIds: standbyIds.filter((id) => id !== cloned), k },
      reason: "cohort-releasing",
    };

  const release = releaseStep(view, reign, staying.length);
  if (release !== null && release.cohort !== null) return release;

  // While enough others stream, a standby that runs and is heard is only reconnecting. It can pledge, so it may stay.
  const missing = standbyIds.filter((id) => !streaming.includes(id));
  // Only standbys of the cohort acknowledge.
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

/** A restart takes one standby after the other away, and an initialization ends when all acknowledge. */
function needsAll({ restart, operations }: ClusterState): boolean {
  return (
    restart != null || operations.some(({ kind, status }) => kind === "initialize" && status === "running")
  );
}

/** The standby could help to end this epoch: it would pledge, and has space for WAL. */
function isAble(view: ClusterView, id: MemberId): boolean {
  const disks = view.observations.get(id)?.status.disks ?? [];
  return couldPledge(view, id) && !disks.some(({ isFull }) => isFull);
}

/**
 * The standby has recorded this epoch on disk. One that receives with the settings of an earlier epoch (its member is frozen or cut
 * off) must not acknowledge: later nobody would know that its WAL is of this epoch.
 */
function knowsOf(view: ClusterView, { epoch }: Reign, id: MemberId): boolean {
  return view.observations.get(id)?.status.promises.walEpoch === epoch;
}

/** How long a commit may wait, or a standby may be stalled, before k is reduced. */
export const STALL_MS = 400;

function isStalled(view: ClusterView, { commitWaitMs = null }: PrimaryStatus): boolean {
  return mayDegrade(view.state.spec) && commitWaitMs !== null && commitWaitMs >= STALL_MS;
}

/** The standby is connected, but has not flushed missing WAL for a while; or its member has just fallen silent. */
function isStuck(view: ClusterView, primary: PrimaryStatus, id: MemberId): boolean {
  const stuckMs = connectionOf(view, primary, id)?.stuckMs ?? 0;
  const isSilent = silentMs(view, id) >= STALL_MS + beatSlackMsOf(view.state.spec.timing);
  return stuckMs >= STALL_MS || (isStalled(view, primary) && isSilent);
}

/** The change between acknowledging alone under a lease and a quorum. `as-it-is`: no lease is involved. */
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
 * One step towards a cohort without members that are being removed, were left behind by a recovery, are to be stopped, or may not be
 * synchronous.
 *
 * While enough remaining members could acknowledge, the removal waits until enough of them do. If too few remain at all, k is reduced:
 * whoever requested the removal accepted that, whatever `onQuorumLoss` says. For a stop k is reduced only as the settings allow.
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
 * Replaces an announced cohort of which too few stream: its standbys may be lost for good, and before it is settled no other step is
 * possible. Standbys that stream instead are added. Without any, k is reduced where the settings allow it, or too few members remain.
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
  // As with a settled cohort, stalled commits wait for nobody if k may be reduced. After a failover standbys get their time to connect.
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
  // A standby that runs and is heard is only reconnecting.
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

/** Neither its tags nor an operator's stop keep the member out of the cohort. */
function maySynchronize(view: ClusterView, id: MemberId): boolean {
  const member = memberById(view.state, id);
  return member !== undefined && !isNeverSynchronous(view.state, member) && member.stopped === undefined;
}

function stayingOthers(view: ClusterView, reign: Reign): readonly MemberId[] {
  return stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => id !== reign.primaryId);
}

/** Only of the member itself: connections of rivals with its name say nothing about it. */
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

function hasRivals({ rivals }: StandbyConnection): boolean {
  return rivals !== undefined;
}
