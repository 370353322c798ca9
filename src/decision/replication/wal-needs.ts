/**
 * Tracks from which position each other member needs this server's WAL, and how fast that member is falling
 * behind. Each check builds on the result of the previous one.
 */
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

/** From which position one member needs WAL, and how reliable that position is. */
interface Need {
  /** The position from which the member needs WAL. Null if it is unknown. */
  readonly from: Position | null;
  /**
   * True if the member's WAL ends exactly at `from`. Otherwise it ends there or later, so a `from` before
   * this server's oldest WAL does not prove that WAL is missing.
   */
  readonly isExact: boolean;
  readonly isStreaming: boolean;
  /** When the member was last seen running, doing work such as a clone, or stopped on purpose. */
  readonly aliveAtMs: number;
  /**
   * True if the position comes from another member's status, which is older than this server's last probe.
   */
  readonly isSecondHand: boolean;
}

interface Lack extends Need {
  readonly bytes: number;
  /** The moving average of `bytes` over the last `TREND_MS`. */
  readonly usualBytes: number;
  readonly isGone: boolean;
}

export interface WalNeeds {
  readonly atMs: number;
  readonly systemIdentifier: string;
  readonly instance: string | undefined;
  /** The start of the WAL that this server has. `endLsn` is its end. */
  readonly fromLsn: Lsn;
  readonly endLsn: Lsn;
  /**
   * The amount of WAL that was written recently. Each byte's weight decays with the time constant `FRESH_MS`.
   */
  readonly freshBytes: number;
  readonly members: ReadonlyMap<MemberId, Lack>;
}

/** How far a member's WAL position is behind this server's. */
export interface Distance {
  readonly id: MemberId;
  readonly bytes: number;
  /** By how much the member's lag has grown in the last `TREND_MS`. */
  readonly grownBytes: number;
  readonly isStreaming: boolean;
  /** True if this server is the primary, and its commits cannot continue without this standby. */
  readonly isAwaited: boolean;
  /** True if this server has removed WAL that the member needs, so that retaining the rest is of no use. */
  readonly isGone: boolean;
}

/** The period over which the growth of a member's lag is measured. */
export const TREND_MS = 10_000;
/** The statuses of other members do not yet reflect WAL that was written within this time. */
const FRESH_MS = 3_000;
/** How long WAL is retained for an unreachable member. A reboot or a network outage is over by then. */
export const ABSENT_MS_MAX = 600_000;
/** The status of a member is ignored after this time without contact. */
const HEARD_MS = 10_000;
/** The `application_name` of `pg_basebackup` in a clone. */
const CLONE_NAME = "guacamole_clone";

/**
 * The need of a member that this process has never observed. Such a member may lack any WAL, which matters
 * only while commits wait for it.
 */
const UNSEEN: Need = {
  from: null,
  isExact: false,
  isStreaming: false,
  aliveAtMs: -Infinity,
  isSecondHand: true,
};

/**
 * Updates the members' WAL needs with a new check. While this server does not report its WAL range, the
 * previous result is returned.
 * @returns null if the server has never reported that range.
 */
export function seeNeeds(before: WalNeeds | null, view: NeedsView, nowMs: number): WalNeeds | null {
  const { own, state, selfId } = view;
  if (own?.postgres.kind !== "primary" && own?.postgres.kind !== "standby") return before;
  const { systemIdentifier, walFromLsn: fromLsn } = own.postgres;
  if (fromLsn === undefined) return before;
  const endLsn = own.postgres.kind === "primary" ? own.postgres.writtenLsn : own.postgres.receivedLsn;
  // The previous result is discarded if the system identifier has changed, because after a major upgrade
  // earlier positions are meaningless.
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

/**
 * Computes how much of this server's WAL a member lacks, and whether WAL that it needs is already removed. A
 * member whose position is unknown needs all WAL that this server has.
 */
function lackOf(
  state: ClusterState,
  { fromLsn, endLsn, freshBytes }: Pick<WalNeeds, "fromLsn" | "endLsn" | "freshBytes">,
  { from, isExact, isStreaming, isSecondHand }: Need,
): Pick<Lack, "bytes" | "isGone"> {
  const ancestors = reignFollowedBy(state)?.lineage?.ancestors ?? [];
  // A member with WAL beyond a timeline switch is rewound, so it needs WAL from the switch point on.
  const forkLsn = ancestors.find(({ timeline }) => timeline === from?.timeline)?.endLsn ?? Infinity;
  const lsn = Math.min(from?.lsn ?? 0, forkLsn);
  // WAL is never regarded as removed for a streaming member, because that member's known position may be one
  // probe old.
  const isGone = isExact && !isStreaming && lsn < fromLsn;
  const unseenBytes = isStreaming && isSecondHand ? Math.round(freshBytes) : 0;
  return { bytes: Math.max(0, endLsn - unseenBytes - (isGone ? lsn : Math.max(lsn, fromLsn))), isGone };
}

/**
 * Checks whether this server should retain WAL for a member. A delayed standby needs none if it can read the
 * archive.
 */
function mayNeedWal(state: ClusterState, { kind, isLeaving, name }: Member): boolean {
  if (kind !== "data" || isLeaving === true || !keepsWalForMembers(state)) return false;
  return delayOf(state.spec, name) === null || restoreCommandOf(state.spec) === "";
}

/**
 * Determines from which position a member needs WAL, from the best evidence available.
 * @returns undefined if nothing is known about the member.
 */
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
  // After a rewind or a fetch from the archive, the member has more WAL than its status has shown.
  if (work === "rewind" || status?.reason === "fetching-wal") return { ...alive, isExact: false };
  const [sent] = flushedBy(view, standbyNameOf(view.state, id), nowMs);
  const isSecondHand = view.state.reign?.primaryId !== view.selfId;
  if (sent !== undefined) return { ...alive, from: sent, isExact: true, isStreaming: true, isSecondHand };
  const postgres = status === null ? null : servedAs(status.postgres);
  const isOfThisSystem =
    postgres !== null && "timeline" in postgres && postgres.systemIdentifier === systemIdentifier;
  const end = isOfThisSystem ? positionOf(postgres) : null;
  // The position of a primary is not exact: the last status of a crashed primary is still used for a while,
  // and that primary has written more WAL since.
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

/**
 * Checks whether a standby that the primary does not list streams from another server. If this server is the
 * primary, its own list overrides a status that names it as the upstream.
 */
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

/**
 * Returns the positions that were flushed through the primary's WAL senders with the given name, the lowest
 * first. The senders also show a standby whose guacamole process is down.
 */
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

/**
 * Returns the lowest position that the running clones have received. A clone streams WAL while it copies, so
 * hours of copying do not need hours of retained WAL. The streams of all clones have the same name, so the
 * result is null unless every clone has its stream.
 */
function clonedUntil(view: NeedsView, nowMs: number): Position | null {
  const clones = view.state.members.filter(({ id }) => heardStatus(view, id, nowMs)?.work?.kind === "clone");
  const streams = flushedBy(view, CLONE_NAME, nowMs);
  return streams.length === clones.length ? (streams[0] ?? null) : null;
}

/** Checks whether this process has observed every member that may need WAL. */
export function knowsAll(state: ClusterState, selfId: MemberId, needs: WalNeeds | null): boolean {
  const isSeen = (id: MemberId) => Number.isFinite(needs?.members.get(id)?.aliveAtMs);
  return state.members.every((each) => each.id === selfId || !mayNeedWal(state, each) || isSeen(each.id));
}

/**
 * Returns the lag of each member for which WAL is retained now. A member that has been unreachable for more
 * than `ABSENT_MS_MAX` is omitted, unless commits wait for it.
 */
export function distancesOf(state: ClusterState, selfId: MemberId, needs: WalNeeds): readonly Distance[] {
  const awaited = awaitedOf(state, selfId, needs);
  return [...needs.members].flatMap(([id, { bytes, usualBytes, isStreaming, isGone, aliveAtMs }]) => {
    const isAwaited = awaited.includes(id);
    if (!isAwaited && needs.atMs - aliveAtMs > ABSENT_MS_MAX) return [];
    return [{ id, bytes, grownBytes: Math.max(0, bytes - usualBytes), isStreaming, isAwaited, isGone }];
  });
}

/**
 * Returns the standbys that commits wait for: the k streaming synchronous standbys with the least lag. While
 * fewer than k stream, all synchronous standbys whose WAL still exists are returned, because any of them may
 * be the one that comes back.
 */
function awaitedOf({ reign }: ClusterState, selfId: MemberId, { members }: WalNeeds): readonly MemberId[] {
  if (reign?.primaryId !== selfId) return [];
  const { standbyIds, k } = reign.cohort;
  const able = [...members].filter(([id, { isGone }]) => standbyIds.includes(id) && !isGone);
  const streaming = able
    .filter(([, { isStreaming }]) => isStreaming)
    .sort(([, a], [, b]) => a.bytes - b.bytes);
  return (streaming.length >= k ? streaming.slice(0, k) : able).map(([id]) => id);
}
