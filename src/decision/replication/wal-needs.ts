/** From where on each other member needs WAL of this server, and how fast it falls behind. Each look adds to the one before. */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Member } from "../../cluster/member.ts";
import {
  isReceivingFrom,
  type MemberStatus,
  type Observation,
  positionOf,
  type StandbyStatus,
  servedAs,
} from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { keepsWalForMembers } from "../../cluster/replication/kept-wal.ts";
import { reignFollowedBy } from "../../cluster/site/followed-reign.ts";
import { type ClusterState, memberById, standbyNameOf } from "../../cluster/state.ts";

export interface NeedsView {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  readonly own: MemberStatus | null;
  readonly observations: ReadonlyMap<MemberId, Observation>;
}

interface Need {
  /** Null: it is not known. */
  readonly from: Position | null;
  /** Its WAL ends at `from`. Otherwise it ends there or later, so an older position does not prove that WAL is missing. */
  readonly isExact: boolean;
  readonly isStreaming: boolean;
  /** When it last ran, worked, or was stopped on purpose. */
  readonly aliveAtMs: number;
  /** The position comes from another member's status, which is older than this server's last look. */
  readonly isSecondHand: boolean;
}

interface Lack extends Need {
  readonly bytes: number;
  /** The average of `bytes` over the last `TREND_MS`. */
  readonly usualBytes: number;
  readonly isGone: boolean;
}

export interface WalNeeds {
  readonly atMs: number;
  readonly systemIdentifier: string;
  readonly instance: string | undefined;
  /** This server's WAL. */
  readonly fromLsn: Lsn;
  readonly endLsn: Lsn;
  /** The WAL of the last `FRESH_MS`, with older WAL counting less and less. */
  readonly freshBytes: number;
  readonly members: ReadonlyMap<MemberId, Lack>;
}

/** How far a member is behind this server. */
export interface Distance {
  readonly id: MemberId;
  readonly bytes: number;
  /** By how much it has fallen behind in the last `TREND_MS`. */
  readonly grownBytes: number;
  readonly isStreaming: boolean;
  /** This server is the primary, and its commits cannot go on without this standby. */
  readonly isAwaited: boolean;
  /** This server has removed WAL that the member needs, so keeping the rest is of no use. */
  readonly isGone: boolean;
}

export const TREND_MS = 10_000;
/** The statuses of other members do not show WAL that is younger than this. */
const FRESH_MS = 3_000;
/** A reboot, or an outage of the network, is over by then. */
export const ABSENT_MS_MAX = 600_000;
const HEARD_MS = 10_000;
/** The `application_name` of `pg_basebackup` in a clone. */
const CLONE_NAME = "guacamole_clone";

/** A member that this process has not seen may lack any WAL. That counts only while commits wait for it. */
const UNSEEN: Need = {
  from: null,
  isExact: false,
  isStreaming: false,
  aliveAtMs: -Infinity,
  isSecondHand: true,
};

/** While this server does not show its WAL, what was known stays. Null: it never did. */
export function seeNeeds(before: WalNeeds | null, view: NeedsView, nowMs: number): WalNeeds | null {
  const { own, state, selfId } = view;
  if (own?.postgres.kind !== "primary" && own?.postgres.kind !== "standby") return before;
  const { systemIdentifier, walFromLsn: fromLsn } = own.postgres;
  if (fromLsn === undefined) return before;
  const endLsn = own.postgres.kind === "primary" ? own.postgres.writtenLsn : own.postgres.receivedLsn;
  // After a major upgrade no earlier position means anything.
  const known = before?.systemIdentifier === systemIdentifier ? before : null;
  const faded = (bytes: number, spanMs: number) =>
    bytes * Math.exp(((known?.atMs ?? nowMs) - nowMs) / spanMs);
  const freshBytes =
    known === null || known.instance !== own.instance
      ? 0
      : faded(known.freshBytes, FRESH_MS) + Math.max(0, endLsn - known.endLsn);
  const wal = { fromLsn, endLsn, freshBytes };
  const members = new Map<MemberId, Lack>();
  for (const member of state.members) {
    if (member.id === selfId || !mayNeedWal(state, member)) continue;
    const last = known?.members.get(member.id);
    const need = needOf(view, member, systemIdentifier, last, nowMs) ?? UNSEEN;
    const { bytes, isGone } = lackOf(state, wal, need);
    const usualBytes = last === undefined ? bytes : bytes + faded(last.usualBytes - bytes, TREND_MS);
    members.set(member.id, { ...need, bytes, usualBytes, isGone });
  }
  return { atMs: nowMs, systemIdentifier, instance: own.instance, ...wal, members };
}

/** A member whose position is not known needs all that this server has. */
function lackOf(
  state: ClusterState,
  { fromLsn, endLsn, freshBytes }: Pick<WalNeeds, "fromLsn" | "endLsn" | "freshBytes">,
  { from, isExact, isStreaming, isSecondHand }: Need,
): Pick<Lack, "bytes" | "isGone"> {
  const ancestors = reignFollowedBy(state)?.lineage?.ancestors ?? [];
  // WAL beyond a fork is rewound.
  const forkLsn = ancestors.find(({ timeline }) => timeline === from?.timeline)?.endLsn ?? Infinity;
  const lsn = Math.min(from?.lsn ?? 0, forkLsn);
  // The position of a member that streams may be a look behind.
  const isGone = isExact && !isStreaming && lsn < fromLsn;
  const unseenBytes = isStreaming && isSecondHand ? Math.round(freshBytes) : 0;
  return { bytes: Math.max(0, endLsn - unseenBytes - (isGone ? lsn : Math.max(lsn, fromLsn))), isGone };
}

/** A delayed standby reads the archive if there is one. */
function mayNeedWal(state: ClusterState, { kind, isLeaving, name }: Member): boolean {
  if (kind !== "data" || isLeaving === true || !keepsWalForMembers(state)) return false;
  return delayOf(state.spec, name) === null || restoreCommandOf(state.spec) === "";
}

function needOf(
  view: NeedsView,
  { id, stopped }: Member,
  systemIdentifier: string,
  before: Need | undefined,
  nowMs: number,
): Need | undefined {
  const status = heardStatus(view, id, nowMs);
  const last = { from: before?.from ?? null, isExact: before?.isExact ?? false };
  const alive = { ...last, isStreaming: false, isSecondHand: true, aliveAtMs: nowMs };
  const work = status?.work?.kind;
  if (work === "clone") return { ...alive, from: clonedUntil(view, nowMs) ?? alive.from, isExact: false };
  // Both end with more WAL than the member has shown.
  if (work === "rewind" || status?.reason === "fetching-wal") return { ...alive, isExact: false };
  const [sent] = flushedBy(view, standbyNameOf(view.state, id), nowMs);
  const isSecondHand = view.state.reign?.primaryId !== view.selfId;
  if (sent !== undefined) return { ...alive, from: sent, isExact: true, isStreaming: true, isSecondHand };
  const postgres = status === null ? null : servedAs(status.postgres);
  const isOfThisSystem =
    postgres !== null && "timeline" in postgres && postgres.systemIdentifier === systemIdentifier;
  const end = isOfThisSystem ? positionOf(postgres) : null;
  // The last status of a primary that has died is heard for a while, and it has written more since.
  if (end !== null && postgres?.kind === "primary")
    return { ...alive, from: end, isExact: false, isStreaming: view.state.reign?.primaryId === id };
  if (end !== null) {
    const isStreaming = postgres?.kind !== "standby" || streamsElsewhere(view, postgres);
    return { ...alive, from: end, isExact: true, isStreaming };
  }
  const isAtWork = work !== undefined || postgres?.kind === "starting" || postgres?.kind === "standby";
  if (stopped === undefined && !isAtWork) return before && { ...before, isStreaming: false };
  const reach = isOfThisSystem ? status?.reach : undefined;
  return reach?.wholeLsn === undefined || alive.isExact
    ? alive
    : { ...alive, from: { timeline: reach.timeline, lsn: reach.wholeLsn }, isExact: true };
}

/** Of a standby that the primary does not list. If this server is that primary, it knows better than a status that names it as the upstream. */
function streamsElsewhere({ state, selfId, own }: NeedsView, standby: StandbyStatus): boolean {
  if (standby.walReceiver?.status !== "streaming") return false;
  const self = own?.postgres.kind === "primary" ? memberById(state, selfId) : undefined;
  return self === undefined || !isReceivingFrom(standby, self.postgresAddress);
}

function heardStatus(
  { selfId, own, observations }: NeedsView,
  id: MemberId,
  nowMs: number,
): MemberStatus | null {
  if (id === selfId) return own;
  const seen = observations.get(id);
  return seen !== undefined && nowMs - seen.heardAtMs < HEARD_MS ? seen.status : null;
}

/** What the primary's WAL senders with this name were acknowledged. They also show a standby whose guacamole is away. */
function flushedBy(view: NeedsView, name: string, nowMs: number): readonly Position[] {
  const primaryId = view.state.reign?.primaryId;
  const primary = primaryId === undefined ? undefined : heardStatus(view, primaryId, nowMs)?.postgres;
  if (primary?.kind !== "primary") return [];
  return primary.standbys
    .flatMap(({ name: its, flushedLsn: lsn }) =>
      its === name && lsn !== null ? [{ timeline: primary.timeline, lsn }] : [],
    )
    .sort((a, b) => a.lsn - b.lsn);
}

/** A clone streams WAL while it copies, so hours of copying need no WAL of hours. All such streams have one name. Null: one of them is missing. */
function clonedUntil(view: NeedsView, nowMs: number): Position | null {
  const clones = view.state.members.filter(({ id }) => heardStatus(view, id, nowMs)?.work?.kind === "clone");
  const streams = flushedBy(view, CLONE_NAME, nowMs);
  return streams.length === clones.length ? (streams[0] ?? null) : null;
}

/** Whether each member that may need WAL was seen by this process. */
export function knowsAll(state: ClusterState, selfId: MemberId, needs: WalNeeds | null): boolean {
  const isSeen = (id: MemberId) => Number.isFinite(needs?.members.get(id)?.aliveAtMs);
  return state.members.every((each) => each.id === selfId || !mayNeedWal(state, each) || isSeen(each.id));
}

/** The members that count now. A standby that commits wait for counts however long it is silent. */
export function distancesOf(state: ClusterState, selfId: MemberId, needs: WalNeeds): readonly Distance[] {
  const awaited = awaitedOf(state, selfId, needs);
  return [...needs.members].flatMap(([id, { bytes, usualBytes, isStreaming, isGone, aliveAtMs }]) => {
    const isAwaited = awaited.includes(id);
    if (!isAwaited && needs.atMs - aliveAtMs > ABSENT_MS_MAX) return [];
    return [{ id, bytes, grownBytes: Math.max(0, bytes - usualBytes), isStreaming, isAwaited, isGone }];
  });
}

/** Commits wait for the k nearest synchronous standbys that stream. While fewer stream, any of the others may be the one that comes back. */
function awaitedOf({ reign }: ClusterState, selfId: MemberId, { members }: WalNeeds): readonly MemberId[] {
  if (reign?.primaryId !== selfId) return [];
  const { standbyIds, k } = reign.cohort;
  const able = [...members].filter(([id, { isGone }]) => standbyIds.includes(id) && !isGone);
  const streaming = able
    .filter(([, { isStreaming }]) => isStreaming)
    .sort(([, a], [, b]) => a.bytes - b.bytes);
  return (streaming.length >= k ? streaming.slice(0, k) : able).map(([id]) => id);
}
