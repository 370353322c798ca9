/**
 * Tracks from which position each other member needs this server's WAL, and how fast that member is falling
 * behind. Each check builds on the result of the previous one.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Member } from "../../cluster/member.ts";
import type { ObservationView } from "../../cluster/monitoring/current-status.ts";
import {
  asSeenByClients,
  isReceivingFrom,
  type MemberStatus,
  positionOf,
  type StandbyStatus,
} from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { retainsWalForMembers } from "../../cluster/replication/retained-wal.ts";
import { followedEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { type ClusterState, memberById, standbyNameOf } from "../../cluster/state.ts";

export interface WalNeedsView extends Omit<ObservationView, "nowMs"> {
  readonly own: MemberStatus | null;
}

/** From which position one member needs WAL, and how reliable that position is. */
interface WalNeed {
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

interface WalNeedWithLag extends WalNeed {
  readonly bytes: number;
  /** The moving average of the lag over the last `LAG_TREND_MS`. */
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
   * The amount of WAL that was written recently. Each byte's weight decays with the time constant
   * `STATUS_DELAY_MS`.
   */
  readonly freshBytes: number;
  readonly members: ReadonlyMap<MemberId, WalNeedWithLag>;
}

/** How far a member's WAL position is behind this server's. */
export interface MemberLag {
  readonly id: MemberId;
  readonly bytes: number;
  /** By how much the member's lag has grown in the last `LAG_TREND_MS`. */
  readonly grownBytes: number;
  readonly isStreaming: boolean;
  /** True if this server is the primary, and its commits cannot continue without this standby. */
  readonly isAwaited: boolean;
  /** True if this server has removed WAL that the member needs, so that retaining the rest is of no use. */
  readonly isGone: boolean;
}

/** The period over which the growth of a member's lag is measured. */
export const LAG_TREND_MS = 10_000;
/** The statuses of other members do not yet reflect WAL that was written within this time. */
const STATUS_DELAY_MS = 3_000;
/** How long WAL is retained for an unreachable member. A reboot or a network outage is over by then. */
export const RETAIN_FOR_UNREACHABLE_MS_MAX = 600_000;
/** The status of a member is ignored after this time without contact. */
const CONTACT_AGE_MS_MAX = 10_000;
/** The `application_name` of `pg_basebackup` in a clone. */
const CLONE_APPLICATION_NAME = "guacamole_clone";

/**
 * The need of a member that this process has never observed. Such a member may lack any WAL, which matters
 * only while commits wait for it.
 */
const UNOBSERVED_NEED: WalNeed = {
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
export function updateWalNeeds(before: WalNeeds | null, view: WalNeedsView, nowMs: number): WalNeeds | null {
  const { own: ownStatus, state, selfId } = view;
  if (ownStatus?.postgres.kind !== "primary" && ownStatus?.postgres.kind !== "standby") return before;
  const { systemIdentifier, walFromLsn: fromLsn } = ownStatus.postgres;
  if (fromLsn === undefined) return before;
  const endLsn =
    ownStatus.postgres.kind === "primary" ? ownStatus.postgres.writtenLsn : ownStatus.postgres.receivedLsn;
  // The previous result is discarded if the system identifier has changed, because after a major upgrade
  // earlier positions are meaningless.
  const previous = before?.systemIdentifier === systemIdentifier ? before : null;
  const decayed = (bytes: number, spanMs: number) =>
    bytes * Math.exp(((previous?.atMs ?? nowMs) - nowMs) / spanMs);
  const freshBytes =
    previous === null || previous.instance !== ownStatus.instance
      ? 0
      : decayed(previous.freshBytes, STATUS_DELAY_MS) + Math.max(0, endLsn - previous.endLsn);
  const wal = { fromLsn, endLsn, freshBytes };
  const members = new Map<MemberId, WalNeedWithLag>();
  for (const member of state.members) {
    if (member.id === selfId || !mayNeedWal(state, member)) continue;
    const previousNeed = previous?.members.get(member.id);
    const need = walNeedOf(view, member, systemIdentifier, previousNeed, nowMs) ?? UNOBSERVED_NEED;
    const { bytes, isGone } = lagOf(state, wal, need);
    const averageBytes =
      previousNeed === undefined ? bytes : bytes + decayed(previousNeed.usualBytes - bytes, LAG_TREND_MS);
    members.set(member.id, { ...need, bytes, usualBytes: averageBytes, isGone });
  }
  return { atMs: nowMs, systemIdentifier, instance: ownStatus.instance, ...wal, members };
}

/**
 * Computes how much of this server's WAL a member lacks, and whether WAL that it needs is already removed. A
 * member whose position is unknown needs all WAL that this server has.
 */
function lagOf(
  state: ClusterState,
  { fromLsn, endLsn, freshBytes }: Pick<WalNeeds, "fromLsn" | "endLsn" | "freshBytes">,
  { from, isExact, isStreaming, isSecondHand }: WalNeed,
): Pick<WalNeedWithLag, "bytes" | "isGone"> {
  const ancestors = followedEpochStateOf(state)?.lineage?.ancestors ?? [];
  // A member with WAL beyond a timeline switch is rewound, so it needs WAL from the switch point on.
  const switchLsn = ancestors.find(({ timeline }) => timeline === from?.timeline)?.endLsn ?? Infinity;
  const lsn = Math.min(from?.lsn ?? 0, switchLsn);
  // WAL is never regarded as removed for a streaming member, because that member's known position may be one
  // probe old.
  const isGone = isExact && !isStreaming && lsn < fromLsn;
  const unreportedBytes = isStreaming && isSecondHand ? Math.round(freshBytes) : 0;
  return { bytes: Math.max(0, endLsn - unreportedBytes - (isGone ? lsn : Math.max(lsn, fromLsn))), isGone };
}

/**
 * Checks whether this server should retain WAL for a member. A delayed standby needs none if it can read the
 * archive.
 */
function mayNeedWal(state: ClusterState, { kind, isLeaving, name }: Member): boolean {
  if (kind !== "data" || isLeaving === true || !retainsWalForMembers(state)) return false;
  return delayOf(state.spec, name) === null || restoreCommandOf(state.spec) === "";
}

/**
 * Determines from which position a member needs WAL, from the best evidence available.
 * @returns undefined if nothing is known about the member.
 */
function walNeedOf(
  view: WalNeedsView,
  { id, stopped }: Member,
  systemIdentifier: string,
  before: WalNeed | undefined,
  nowMs: number,
): WalNeed | undefined {
  const status = recentStatusOf(view, id, nowMs);
  const lastPosition = { from: before?.from ?? null, isExact: before?.isExact ?? false };
  const baseNeed = { ...lastPosition, isStreaming: false, isSecondHand: true, aliveAtMs: nowMs };
  const work = status?.work?.kind;
  if (work === "clone")
    return { ...baseNeed, from: lowestClonePosition(view, nowMs) ?? baseNeed.from, isExact: false };
  // After a rewind or a fetch from the archive, the member has more WAL than its status has shown.
  if (work === "rewind" || status?.reason === "fetching-wal") return { ...baseNeed, isExact: false };
  const [flushedPosition] = flushedPositionsOf(view, standbyNameOf(view.state, id), nowMs);
  const isSecondHand = view.state.reign?.primaryId !== view.selfId;
  if (flushedPosition !== undefined)
    return { ...baseNeed, from: flushedPosition, isExact: true, isStreaming: true, isSecondHand };
  const postgres = status === null ? null : asSeenByClients(status.postgres);
  const isOfThisSystem =
    postgres !== null && "timeline" in postgres && postgres.systemIdentifier === systemIdentifier;
  const walEnd = isOfThisSystem ? positionOf(postgres) : null;
  // The position of a primary is not exact: the last status of a crashed primary is still used for a while,
  // and that primary has written more WAL since.
  if (walEnd !== null && postgres?.kind === "primary")
    return { ...baseNeed, from: walEnd, isExact: false, isStreaming: view.state.reign?.primaryId === id };
  if (walEnd !== null) {
    const isStreaming = postgres?.kind !== "standby" || streamsElsewhere(view, postgres);
    return { ...baseNeed, from: walEnd, isExact: true, isStreaming };
  }
  const isActive = work !== undefined || postgres?.kind === "starting" || postgres?.kind === "standby";
  if (stopped === undefined && !isActive) return before && { ...before, isStreaming: false };
  const reach = isOfThisSystem ? status?.reach : undefined;
  return reach?.wholeLsn === undefined || baseNeed.isExact
    ? baseNeed
    : { ...baseNeed, from: { timeline: reach.timeline, lsn: reach.wholeLsn }, isExact: true };
}

/**
 * Checks whether a standby that the primary does not list streams from another server. If this server is the
 * primary, its own list overrides a status that names it as the upstream.
 */
function streamsElsewhere({ state, selfId, own: ownStatus }: WalNeedsView, standby: StandbyStatus): boolean {
  if (standby.walReceiver?.status !== "streaming") return false;
  const self = ownStatus?.postgres.kind === "primary" ? memberById(state, selfId) : undefined;
  return self === undefined || !isReceivingFrom(standby, self.postgresAddress);
}

function recentStatusOf(
  { selfId, own: ownStatus, observations }: WalNeedsView,
  id: MemberId,
  nowMs: number,
): MemberStatus | null {
  if (id === selfId) return ownStatus;
  const observation = observations.get(id);
  return observation !== undefined && nowMs - observation.heardAtMs < CONTACT_AGE_MS_MAX
    ? observation.status
    : null;
}

/**
 * Returns the positions that were flushed through the primary's WAL senders with the given name, the lowest
 * first. The senders also show a standby whose guacamole process is down.
 */
function flushedPositionsOf(view: WalNeedsView, name: string, nowMs: number): readonly Position[] {
  const primaryId = view.state.reign?.primaryId;
  const primary = primaryId === undefined ? undefined : recentStatusOf(view, primaryId, nowMs)?.postgres;
  if (primary?.kind !== "primary") return [];
  return primary.standbys
    .flatMap(({ name: senderName, flushedLsn: lsn }) =>
      senderName === name && lsn !== null ? [{ timeline: primary.timeline, lsn }] : [],
    )
    .sort((a, b) => a.lsn - b.lsn);
}

/**
 * Returns the lowest position that the running clones have received. A clone streams WAL while it copies, so
 * hours of copying do not need hours of retained WAL. The streams of all clones have the same name, so the
 * result is null unless every clone has its stream.
 */
function lowestClonePosition(view: WalNeedsView, nowMs: number): Position | null {
  const clones = view.state.members.filter(
    ({ id }) => recentStatusOf(view, id, nowMs)?.work?.kind === "clone",
  );
  const streams = flushedPositionsOf(view, CLONE_APPLICATION_NAME, nowMs);
  return streams.length === clones.length ? (streams[0] ?? null) : null;
}

/** Checks whether this process has observed every member that may need WAL. */
export function hasObservedAllMembers(
  state: ClusterState,
  selfId: MemberId,
  needs: WalNeeds | null,
): boolean {
  const wasObserved = (id: MemberId) => Number.isFinite(needs?.members.get(id)?.aliveAtMs);
  return state.members.every(
    (each) => each.id === selfId || !mayNeedWal(state, each) || wasObserved(each.id),
  );
}

/**
 * Returns the lag of each member for which WAL is retained now. A member that has been unreachable for more
 * than `RETAIN_FOR_UNREACHABLE_MS_MAX` is omitted, unless commits wait for it.
 */
export function memberLagsOf(state: ClusterState, selfId: MemberId, needs: WalNeeds): readonly MemberLag[] {
  const awaitedIds = standbysAwaitedByCommits(state, selfId, needs);
  return [...needs.members].flatMap(
    ([id, { bytes, usualBytes: averageBytes, isStreaming, isGone, aliveAtMs }]) => {
      const isAwaited = awaitedIds.includes(id);
      if (!isAwaited && needs.atMs - aliveAtMs > RETAIN_FOR_UNREACHABLE_MS_MAX) return [];
      return [{ id, bytes, grownBytes: Math.max(0, bytes - averageBytes), isStreaming, isAwaited, isGone }];
    },
  );
}

/**
 * Returns the standbys that commits wait for: the k streaming synchronous standbys with the least lag. While
 * fewer than k stream, all synchronous standbys whose WAL still exists are returned, because any of them may
 * be the one that comes back.
 */
function standbysAwaitedByCommits(
  { reign }: ClusterState,
  selfId: MemberId,
  { members }: WalNeeds,
): readonly MemberId[] {
  if (reign?.primaryId !== selfId) return [];
  const { standbyIds, k } = reign.cohort;
  const syncStandbysWithWal = [...members].filter(([id, { isGone }]) => standbyIds.includes(id) && !isGone);
  const streaming = syncStandbysWithWal
    .filter(([, { isStreaming }]) => isStreaming)
    .sort(([, a], [, b]) => a.bytes - b.bytes);
  return (streaming.length >= k ? streaming.slice(0, k) : syncStandbysWithWal).map(([id]) => id);
}
