/** From where on each other member needs WAL of this server, and how fast WAL comes. Each look adds to the one before. */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Member } from "../../cluster/member.ts";
import { type MemberStatus, type Observation, positionOf, servedAs } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { keepsWalForMembers } from "../../cluster/replication/kept-wal.ts";
import { reignFollowedBy } from "../../cluster/site/followed-reign.ts";
import { type ClusterState, standbyNameOf } from "../../cluster/state.ts";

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
}

export interface WalNeeds {
  readonly atMs: number;
  readonly systemIdentifier: string;
  readonly instance: string | undefined;
  /** This server's WAL. */
  readonly fromLsn: Lsn;
  readonly endLsn: Lsn;
  /** The WAL of the last `RECENT_MS`, with older WAL counting less and less. */
  readonly recentBytes: number;
  readonly members: ReadonlyMap<MemberId, Need>;
}

/** How far a member is behind this server. */
export interface Distance {
  readonly id: MemberId;
  readonly bytes: number;
  readonly isStreaming: boolean;
  /** This server has removed WAL that the member needs, so keeping the rest is of no use. */
  readonly isGone: boolean;
}

export const RECENT_MS = 10_000;
/** A reboot, or an outage of the network, is over by then. */
export const ABSENT_MS_MAX = 600_000;
const HEARD_MS = 10_000;
/** The `application_name` of `pg_basebackup` in a clone. */
const CLONE_NAME = "guacamole_clone";

/** While this server does not show its WAL, what was known stays. Null: it never did. */
export function seeNeeds(before: WalNeeds | null, view: NeedsView, nowMs: number): WalNeeds | null {
  const { own, state, selfId } = view;
  if (own?.postgres.kind !== "primary" && own?.postgres.kind !== "standby") return before;
  const { systemIdentifier, walFromLsn: fromLsn } = own.postgres;
  if (fromLsn === undefined) return before;
  const endLsn = own.postgres.kind === "primary" ? own.postgres.writtenLsn : own.postgres.receivedLsn;
  // After a major upgrade no earlier position means anything.
  const known = before?.systemIdentifier === systemIdentifier ? before : null;
  const recentBytes =
    known === null || known.instance !== own.instance
      ? 0
      : known.recentBytes * Math.exp((known.atMs - nowMs) / RECENT_MS) + Math.max(0, endLsn - known.endLsn);
  const members = new Map<MemberId, Need>();
  for (const member of state.members) {
    if (member.id === selfId || !mayNeedWal(state, member)) continue;
    const need = needOf(view, member, systemIdentifier, known?.members.get(member.id), nowMs);
    if (need !== undefined) members.set(member.id, need);
  }
  return { atMs: nowMs, systemIdentifier, instance: own.instance, fromLsn, endLsn, recentBytes, members };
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
  const alive = { from: null, isExact: false, ...before, isStreaming: false, aliveAtMs: nowMs };
  const work = status?.work?.kind;
  if (work === "clone") return { ...alive, from: clonedUntil(view, nowMs) ?? alive.from, isExact: false };
  // Both end with more WAL than the member has shown.
  if (work === "rewind" || status?.reason === "fetching-wal") return { ...alive, isExact: false };
  const [sent] = flushedBy(view, standbyNameOf(view.state, id), nowMs);
  if (sent !== undefined) return { ...alive, from: sent, isExact: true, isStreaming: true };
  const postgres = status === null ? null : servedAs(status.postgres);
  const isOfThisSystem =
    postgres !== null && "timeline" in postgres && postgres.systemIdentifier === systemIdentifier;
  const end = isOfThisSystem ? positionOf(postgres) : null;
  if (end !== null) {
    const isStreaming = postgres?.kind !== "standby" || postgres.walReceiver?.status === "streaming";
    return { ...alive, from: end, isExact: true, isStreaming };
  }
  const isAtWork = work !== undefined || postgres?.kind === "starting" || postgres?.kind === "standby";
  if (stopped === undefined && !isAtWork) return before && { ...before, isStreaming: false };
  const reach = isOfThisSystem ? status?.reach : undefined;
  return reach?.wholeLsn === undefined || alive.isExact
    ? alive
    : { ...alive, from: { timeline: reach.timeline, lsn: reach.wholeLsn }, isExact: true };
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

/** Of the members that count now. One whose position is not known needs all that this server has. */
export function distancesOf(state: ClusterState, needs: WalNeeds): readonly Distance[] {
  const ancestors = reignFollowedBy(state)?.lineage?.ancestors ?? [];
  return [...needs.members].flatMap(([id, { from, isExact, isStreaming, aliveAtMs }]) => {
    if (needs.atMs - aliveAtMs > ABSENT_MS_MAX) return [];
    // WAL beyond a fork is rewound.
    const forkLsn = ancestors.find(({ timeline }) => timeline === from?.timeline)?.endLsn ?? Infinity;
    const lsn = Math.min(from?.lsn ?? 0, forkLsn);
    // The position of a member that streams may be a look behind.
    const isGone = isExact && !isStreaming && lsn < needs.fromLsn;
    const bytes = Math.max(0, needs.endLsn - (isGone ? lsn : Math.max(lsn, needs.fromLsn)));
    return [{ id, bytes, isStreaming, isGone }];
  });
}
