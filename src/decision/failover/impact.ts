/**
 * Computes the impact of a planned change: which unlogged tables it empties, which sessions it disconnects,
 * which replication slots it loses, and how long writes stop.
 */

import type { MemberId } from "../../base/ids.ts";
import { LIST_SESSIONS_AND_SLOTS, UNLOGGED_TABLES } from "../../cluster/failover/calls.ts";
import type { ChangeImpact, ChangeKind, WriteDowntime } from "../../cluster/failover/impact.ts";
import type { ImpactFacts } from "../../cluster/failover/impact-facts.ts";
import { risksOf } from "../../cluster/failover/risks.ts";
import { writeDowntimeMsOf } from "../../cluster/failover/write-downtime.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import { KEEPS_REPLICATION_FROM_MAJOR } from "../../cluster/major-upgrade/major-upgrade.ts";
import { acceptsSessions } from "../../cluster/observation.ts";
import { poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { streamingStandbysOf } from "../../cluster/safety/writable.ts";
import { syncsSlotsBetweenSites } from "../../cluster/site/carried-slots.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { isUnreachable } from "../cluster-snapshot.ts";
import { type ClusterView, dataMembers, stayingDataMembers } from "../cluster-view.ts";
import { voterOfPair } from "../members/pair.ts";
import { chooseTarget, objectionTo, whyExcluded } from "./choose-target.ts";
import {
  explainLoss,
  REPLAY_SHOWN_MS_MIN,
  replaysBeforeFirstCommit,
  usualFailoverMs,
  writesAfterStop,
} from "./explain.ts";
import { limitRisksOf } from "./limit-risks.ts";

export interface PlannedChange {
  readonly kind: ChangeKind;
  /**
   * For a switchover, the next primary. If absent, any member that can take over may be chosen. For an
   * adoption (`takeover`), the member that has the running server.
   */
  readonly toId?: MemberId;
  /** The standbys that are stopped as well, one at a time. */
  readonly standbyIds?: readonly MemberId[];
  /** Set if the members in `standbyIds` are removed from the cluster. */
  readonly isRemoval?: true;
  /** Set if a member stays stopped, either alone or in maintenance mode. */
  readonly isStop?: true;
}

/**
 * Checks whether the change empties unlogged tables. Every server starts as a standby, which empties them.
 * Only a restart in place starts a server as a primary.
 */
function emptiesUnlogged({ kind }: PlannedChange): boolean {
  return kind !== "standbys" && kind !== "in-place";
}

/**
 * Computes the impact of a change. If a fact is missing, the part of the impact that depends on it is
 * unknown. With `NO_IMPACT_FACTS` the impact has only what the members' statuses show anyway.
 */
export function impactOf(view: ClusterView, change: PlannedChange, facts: ImpactFacts): ChangeImpact {
  const primaryId = primaryOf(view, change);
  const emptied = tablesEmptiedBy(change, facts);
  const site = view.state.reign === null ? null : view.state.link?.other;
  const slots =
    emptiesUnlogged(change) && primaryId !== undefined ? slotsLostBy(view, change, primaryId, facts) : [];
  const risks = [...riskSentencesOf(view, change), ...voteRiskOf(view, change)];
  return {
    kind: change.kind,
    isLoss: (emptied?.count ?? 0) > 0 || slots.length > 0,
    emptied,
    sessions: membersStoppedBy(view, change).map((id) => ({
      member: memberName(view.state, id),
      isPrimary: id === primaryId,
      count: facts.users[id]?.sessions ?? null,
    })),
    pooled: pooledClientsOf(view, change),
    slots,
    areSlotsKnown:
      !emptiesUnlogged(change) || change.kind === "takeover" || facts.users[primaryId ?? ""] !== undefined,
    pause: downtimeOf(view, change),
    ...(risks.length === 0 ? {} : { risks }),
    ...(change.kind === "upgrade" && site != null ? { siteToCopy: site.name } : {}),
  };
}

/**
 * Asks the servers, all in parallel, for their unlogged tables, sessions and slots. It never rejects, and
 * finishes within the deadlines of the two host calls.
 */
export async function gatherImpactFacts(
  ask: CallHost,
  view: ClusterView,
  change: PlannedChange,
): Promise<ImpactFacts> {
  const serverOf = (id: MemberId) =>
    isUnreachable(view, id) ? undefined : view.observations.get(id)?.status.postgres;
  const openMembers = dataMembers(view.state).filter(({ id }) => acceptsSessions(serverOf(id)));
  // If there is no primary to ask, a standby can list the unlogged tables from its catalogs.
  const source = openMembers.find(({ id }) => serverOf(id)?.kind === "primary") ?? openMembers[0];
  const askedIds = membersStoppedBy(view, change).filter((id) => acceptsSessions(serverOf(id)));
  const [unlogged, users] = await Promise.all([
    source !== undefined && emptiesUnlogged(change) ? ask(source.id, UNLOGGED_TABLES, null) : null,
    Promise.all(askedIds.map(async (id) => [id, await ask(id, LIST_SESSIONS_AND_SLOTS, null)] as const)),
  ]);
  return {
    unlogged: unlogged?.ok === true ? unlogged.value : null,
    users: Object.fromEntries(users.flatMap(([id, answer]) => (answer.ok ? [[id, answer.value]] : []))),
  };
}

function primaryOf({ state }: ClusterView, { kind, toId }: PlannedChange): MemberId | undefined {
  return kind === "takeover" ? toId : state.reign?.primaryId;
}

/** Returns the members whose running PostgreSQL the change stops. */
function membersStoppedBy(view: ClusterView, change: PlannedChange): readonly MemberId[] {
  const { kind, standbyIds = [] } = change;
  const primaryId = kind === "standbys" ? undefined : primaryOf(view, change);
  const affectedIds = kind === "upgrade" ? dataMembers(view.state).map(({ id }) => id) : standbyIds;
  const runningIds = affectedIds.filter((id) => {
    const postgres = view.observations.get(id)?.status.postgres.kind;
    return id !== primaryId && postgres !== "stopped" && postgres !== "absent" && postgres !== "witness";
  });
  return primaryId === undefined ? runningIds : [primaryId, ...runningIds];
}

/** Returns one sentence for each risk of the member that is the primary after the change. */
function riskSentencesOf(view: ClusterView, change: PlannedChange): string[] {
  const { kind, standbyIds, isRemoval } = change;
  const { reign } = view.state;
  if (reign === null || isRemoval || kind === "handover") return [];
  const nextId = kind === "switchover" ? targetOf(view, reign, change) : reign.primaryId;
  const next = nextId === undefined ? undefined : memberById(view.state, nextId);
  if (next === undefined) return [];
  const subject = `${next.name}, ${nextId === reign.primaryId ? "the primary" : "which would take over"},`;
  const risks = risksOf(view, next, kind === "standbys" ? standbyIds : undefined).map(({ why }) => why);
  const startsPrimary = kind === "switchover" || kind === "in-place";
  const limitRisks = startsPrimary ? limitRisksOf(view, reign, next, standbyIds ?? []) : [];
  return [...risks, ...limitRisks].map((why) => `Risk: ${subject} ${why}.`);
}

/** Returns a sentence if the change leaves a pair with its only vote on the standby. */
function voteRiskOf({ state, voterIds }: ClusterView, change: PlannedChange): string[] {
  const { kind, isRemoval, isStop } = change;
  const voterId = voterOfPair(state, voterIds);
  if (voterId === null || state.reign === null || isRemoval) return [];
  const isPrimaryVoter = voterId === state.reign.primaryId;
  if (kind !== (isPrimaryVoter ? "switchover" : "standbys")) return [];
  const [name, other] = [memberName(state, voterId), state.members.find(({ id }) => id !== voterId)];
  if (isStop && other?.voting !== "learner")
    return [
      `${name} has the only vote. Maintenance mode hands it to ${other?.name}; 'member stop' does not.`,
    ];
  return [
    `Risk: ${name} keeps the only vote as a standby, so writes can stop if its host goes down. 'guacamole member promote-voter ${other?.name}' moves the vote.`,
  ];
}

function targetOf(view: ClusterView, reign: EpochState, { toId }: PlannedChange): MemberId | undefined {
  return toId ?? chooseTarget(view, reign, { occasion: "needed" }).target?.id;
}

function tablesEmptiedBy(change: PlannedChange, { unlogged }: ImpactFacts): ChangeImpact["emptied"] {
  if (!emptiesUnlogged(change)) return { count: 0, first: [], unreadDatabases: 0 };
  if (unlogged === null) return null;
  const { filled, first, unreadDatabases } = unlogged;
  return { count: filled, first: first.slice(0, filled), unreadDatabases };
}

/**
 * Returns the number of the poolers' clients and what the change does to them, or null if there is no pooler.
 */
function pooledClientsOf(
  { state, observations }: ClusterView,
  { kind }: PlannedChange,
): ChangeImpact["pooled"] {
  const poolers = [...observations.values()].flatMap(({ status }) => status.pooler ?? []);
  if (poolers.length === 0) return null;
  const { mode, roles = {} } = poolerOf(state.spec);
  const isMixed = Object.values(roles).some((role) => (role.mode ?? mode) !== mode);
  const fate = isMixed ? "by-role" : mode === "transaction" ? "held" : "cut";
  return {
    clients: poolers.reduce((sum, { clients }) => sum + clients, 0),
    // A pooler connects only to its own site, so a site switchover disconnects its clients.
    fate: kind === "handover" ? "cut" : fate,
  };
}

// ---- slots ------------------------------------------------------------------------------------------------------------

/**
 * Checks whether the standby has a complete copy of the logical slot, so that the slot's consumer could
 * continue if the standby became primary.
 */
export function hasSlotCopy(
  view: Pick<ClusterView, "selfId" | "observations">,
  id: MemberId,
  slot: string,
): boolean {
  const copies = isUnreachable(view, id) ? [] : (view.observations.get(id)?.status.logical?.slots ?? []);
  return copies.some(({ name, isKept }) => name === slot && isKept);
}

/**
 * Returns this site's logical slots of which the other site has a complete copy. Returns null if the other
 * site copies no slots, or if no reachable member has a report from it.
 */
export function slotsCopiedToOtherSite(
  view: Pick<ClusterView, "state" | "selfId" | "observations">,
): readonly string[] | null {
  if (!syncsSlotsBetweenSites(view.state)) return null;
  const reachable = [...view.observations].filter(([id]) => !isUnreachable(view, id));
  return (
    reachable.map(([, { status }]) => status.link?.copies).find((copies) => copies !== undefined) ?? null
  );
}

function slotsLostBy(
  view: ClusterView,
  change: PlannedChange,
  primaryId: MemberId,
  { users }: ImpactFacts,
): ChangeImpact["slots"] {
  const { state } = view;
  // An adoption keeps the data directory, and with it the slots.
  if (change.kind === "takeover") return [];
  const status = view.observations.get(primaryId)?.status;
  const reportedSlots = (status?.logical?.slots ?? []).filter(({ isLost }) => !isLost);
  const allSlots = users[primaryId]?.slots ?? reportedSlots.map(({ name }) => ({ name, isLogical: true }));
  const nextIds = change.kind === "switchover" ? successorsOf(view, change) : [];
  // A site switchover waits until the other site has copies of the logical slots, or else it is refused.
  const areSlotsCopied =
    change.kind === "handover" &&
    slotsCopiedToOtherSite(view) !== null &&
    status?.logical?.problem === undefined;
  return allSlots.flatMap(({ name, isLogical }): ChangeImpact["slots"] => {
    const asLost = [{ name, isLogical, lostOn: [] }];
    // A physical slot that the spec declares exists on every member of this site, so only a site switchover
    // loses it.
    if (!isLogical)
      return change.kind !== "handover" && declaredSlots(state.spec).includes(name) ? [] : asLost;
    if (change.kind === "upgrade")
      return (status?.postgresMajor ?? 0) >= KEEPS_REPLICATION_FROM_MAJOR ? [] : asLost;
    if (areSlotsCopied && reportedSlots.some((slot) => slot.name === name && slot.isKept)) return [];
    const lostOn = nextIds.filter((id) => !hasSlotCopy(view, id, name)).map((id) => memberName(state, id));
    return nextIds.length > 0 && lostOn.length === 0 ? [] : [{ name, isLogical, lostOn }];
  });
}

/**
 * Returns the possible next primaries: the named target, or else the members that could take over now. If no
 * member could, returns the members that may be able to later.
 */
function successorsOf(view: ClusterView, { toId }: PlannedChange): readonly MemberId[] {
  const { state } = view;
  const { reign } = state;
  if (toId !== undefined) return [toId];
  const allowedMembers = dataMembers(state).filter(
    (member) => member.id !== reign?.primaryId && whyExcluded(state, member, "later") === null,
  );
  const readyMembers = allowedMembers.filter(
    (member) => reign !== null && objectionTo(view, reign, member, "needed") === null,
  );
  return (readyMembers.length > 0 ? readyMembers : allowedMembers).map(({ id }) => id);
}

// ---- the pause --------------------------------------------------------------------------------------------------------

const NO_DOWNTIME: WriteDowntime = { ms: 0, basis: "none", replay: null };
const UNKNOWN_DOWNTIME: WriteDowntime = { ms: null, basis: "unknown", replay: null };

/** Returns how long the change stops writes. */
function downtimeOf(view: ClusterView, change: PlannedChange): WriteDowntime {
  const { reign } = view.state;
  if (reign !== null && change.isRemoval) return removalDowntime(view, reign, change);
  const wouldBlockCommits = (id: MemberId) => writesAfterStop(view, id, []) === "blocked";
  if (reign !== null && change.standbyIds?.some(wouldBlockCommits) === true) return UNKNOWN_DOWNTIME;
  if (change.kind === "standbys") return NO_DOWNTIME;
  return change.kind === "switchover" && reign !== null
    ? switchoverDowntime(view, reign, change)
    : UNKNOWN_DOWNTIME;
}

/**
 * Returns the downtime of removing standbys. A removal adds none, because a standby is stopped only once
 * commits do not need it. If commits are already waiting, the removal ends that wait only by reducing k,
 * which happens only if too few standbys remain at all (`standbyRemovalStep`).
 */
function removalDowntime(
  view: ClusterView,
  reign: EpochState,
  { standbyIds = [] }: PlannedChange,
): WriteDowntime {
  const { reason, isMajorityLeft } = explainLoss(view, new Set(), null);
  if (standbyIds.length === 0 || reason !== "quorum-lost") return NO_DOWNTIME;
  const primary = view.observations.get(reign.primaryId)?.status.postgres;
  if (primary?.kind !== "primary") return UNKNOWN_DOWNTIME;
  const remainingIds = stayingDataMembers(view.state)
    .map(({ id }) => id)
    .filter((id) => id !== reign.primaryId && !standbyIds.includes(id));
  const streamingIds = streamingStandbysOf(
    view.state,
    { ...reign.cohort, standbyIds: remainingIds },
    primary,
  );
  const endsWait =
    isMajorityLeft && remainingIds.length < reign.cohort.k && streamingIds.length === remainingIds.length;
  return { ...(endsWait ? NO_DOWNTIME : UNKNOWN_DOWNTIME), endsWait };
}

function switchoverDowntime(view: ClusterView, reign: EpochState, change: PlannedChange): WriteDowntime {
  const { failovers = [] } = view.state;
  const nextId = targetOf(view, reign, change);
  const cohort = { ...reign.cohort, standbyIds: reign.cohort.standbyIds.filter((id) => id !== nextId) };
  const [slowest] = nextId === undefined ? [] : replaysBeforeFirstCommit(view, nextId, cohort);
  // A major upgrade is recorded as a switchover to the same member, and its downtime must not count.
  const measuredMs = failovers
    .filter(({ kind, from, to }) => kind === "switchover" && from !== to)
    .map((record) => writeDowntimeMsOf(failovers, record))
    .findLast((ms) => ms !== null);
  const downtime = {
    ms: measuredMs ?? usualFailoverMs(failovers),
    basis: measuredMs === undefined ? "forecast" : "measured",
  } as const;
  if (slowest === undefined || slowest.ms < REPLAY_SHOWN_MS_MIN) return { ...downtime, replay: null };
  const { memberId, ...forecast } = slowest;
  const replay = { member: memberName(view.state, memberId), ...forecast };
  return { ...downtime, ms: downtime.ms + replay.ms, replay };
}
