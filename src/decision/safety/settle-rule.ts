/**
 * Decides when a new rule for the synchronous standbys may replace the earlier ones.
 *
 * A change has three parts:
 * 1. The leader commits the new rule to the Raft log, where it is *pending*.
 * 2. The primary changes its setting.
 * 3. The leader *settles* the rule, once enough of its standbys have all WAL that the old rule may have
 *    acknowledged.
 *
 * Until the rule is settled, a failover needs enough pledges under both the old and the new rule. So it does
 * not matter when the primary's sessions notice the change.
 */

import type { MemberId } from "../../base/ids.ts";
import type { PrimaryStatus, StandbyConnection } from "../../cluster/observation.ts";
import type { ObservedCluster } from "../../cluster/safety/data-trust.ts";
import {
  type EpochState,
  newestSyncStandbysId,
  type SyncStandbys,
} from "../../cluster/safety/epoch-state.ts";
import { isNamedIn } from "../../cluster/safety/synchronous-standby-names.ts";
import { formatSyncStandbys } from "../../cluster/safety/writable.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";

/**
 * Settles the pending rule once it is in effect on the primary, and k of its standbys have flushed all WAL
 * from before that moment. Holds until then.
 */
export function settleRule(
  view: ObservedCluster,
  reign: EpochState,
  primary: PrimaryStatus,
  pendingRule: SyncStandbys,
): ClusterDecision {
  const sinceLsn = primary.synchronous.sinceLsn;
  const caughtUpIds = pendingRule.standbyIds.filter((id) => {
    const connection = connectionOf(view, primary, id);
    return (
      connection?.flushedLsn !== undefined &&
      connection.flushedLsn !== null &&
      connection.flushedLsn >= sinceLsn
    );
  });
  // The primary's supervisor must hold a lease before the primary acknowledges commits without standbys (F6).
  const lease = view.observations.get(reign.primaryId)?.status.lease;
  const lacksLease = pendingRule.isLeased === true && lease?.epoch !== reign.epoch;
  if (!isRuleInEffect(view, reign, primary, pendingRule) || lacksLease || caughtUpIds.length < pendingRule.k)
    return hold("cohort-settling");
  const { number } = newestSyncStandbysId(reign);
  return propose(
    { kind: "settle-cohort", epoch: reign.epoch, cohort: pendingRule, number },
    "cohort-settled",
  );
}

/**
 * Checks whether the pending rule may be replaced by another one. Each WAL sender reloads by itself, and releases
 * commits with its own k on the word of every sender that counts. After one change, that mixture is the old or the
 * new rule. After two, it can be a rule that no failover satisfies. So the first change must be in effect before the
 * second one is announced (F30). A rule with k = 0 takes no part in a mixture, because no sender counts under it.
 */
export function mayReplacePendingRule(
  view: ObservedCluster,
  reign: EpochState,
  primary: PrimaryStatus,
  nextRule: SyncStandbys,
): boolean {
  const { cohort, pendingCohort } = reign;
  if (pendingCohort === null || cohort.k === 0 || nextRule.k === 0) return true;
  return isRuleInEffect(view, reign, primary, pendingCohort);
}

function isRuleInEffect(
  view: ObservedCluster,
  reign: EpochState,
  primary: PrimaryStatus,
  pendingRule: SyncStandbys,
): boolean {
  const isSettingShown = primary.synchronous.names === formatSyncStandbys(view.state, pendingRule);
  return isSettingShown && knowsNewestRule(view, reign) && isUsedByWalSenders(view, primary, pendingRule);
}

/**
 * Checks whether all WAL senders of the primary use the pending rule, by the `sync_state` that each shows for
 * its standby. The setting itself is no evidence, because the session that reads it may have reloaded it
 * before the WAL senders did.
 */
function isUsedByWalSenders(
  view: ObservedCluster,
  primary: PrimaryStatus,
  pendingRule: SyncStandbys,
): boolean {
  const names = formatSyncStandbys(view.state, pendingRule);
  return primary.standbys.every(
    ({ name, state, syncState }) =>
      state !== "streaming" || (syncState === "quorum") === isNamedIn(names, name),
  );
}

/**
 * Checks whether the primary's member knew the newest rule when it made its status. The primary may have had
 * an equal rule before, and a delayed status about that earlier rule says nothing about the newest one.
 */
function knowsNewestRule(view: ObservedCluster, reign: EpochState): boolean {
  const knownRule = view.observations.get(reign.primaryId)?.status.cohortKnown;
  const newest = newestSyncStandbysId(reign);
  return knownRule?.epoch === newest.epoch && knownRule.number === newest.number;
}

/**
 * Checks whether the standby has recorded this epoch on disk, and is not known to be on another timeline. Only
 * then may it join a rule.
 *
 * A standby whose member is frozen or cut off may receive WAL with the settings of an earlier epoch, and later
 * nobody would know that its WAL is of this epoch. A standby on another timeline may have diverged, and its WAL
 * sender shows as streaming all the same (F28).
 */
export function followsEpoch(view: ObservedCluster, { epoch, lineage }: EpochState, id: MemberId): boolean {
  const status = view.observations.get(id)?.status;
  if (status?.promises.walEpoch !== epoch) return false;
  const { postgres } = status;
  const position = postgres.kind === "starting" ? postgres.recovery?.consistentAt : postgres;
  return position === undefined || !("timeline" in position) || position.timeline === lineage?.timeline;
}

/**
 * Returns the primary's replication connection from this member. Returns undefined if there is none, or if a
 * rival connection uses the member's name, because the connections then say nothing about the member.
 */
export function connectionOf(
  view: ObservedCluster,
  primary: PrimaryStatus,
  id: MemberId,
): StandbyConnection | undefined {
  const connections = connectionsOf(view, primary, id);
  return connections.some(hasDuplicateApplicationName) ? undefined : connections[0];
}

export function connectionsOf(view: ObservedCluster, { standbys }: PrimaryStatus, id: MemberId) {
  const name = standbyNameOf(view.state, id).toLowerCase();
  return standbys.filter((standby) => standby.name.toLowerCase() === name);
}

/** Checks whether another connection uses the same `application_name` as this one. */
export function hasDuplicateApplicationName({ rivals }: StandbyConnection): boolean {
  return rivals !== undefined;
}
