import { assert } from "../base/assert.ts";
import type { MemberId } from "../base/ids.ts";
import { isSameAddress } from "../base/same-address.ts";
import { accessLinesFor, givenAccess } from "../cluster/hba/hba-own.ts";
import type { HbaRole } from "../cluster/hba/hba-rule.ts";
import {
  atAddresses,
  type ManagedSettings,
  SITE_NAME_PREFIX,
  type Upstream,
} from "../cluster/managed-settings.ts";
import type { PostgresStatus } from "../cluster/observation.ts";
import { parametersOf, restoreCommandOf } from "../cluster/parameters/parameters.ts";
import { hasPoolers } from "../cluster/pooler/pooler-access.ts";
import { delayOf } from "../cluster/replication/delays.ts";
import { memberSlotOf, wantsLogicalSlots } from "../cluster/replication/logical-slots.ts";
import { doneMarkOf } from "../cluster/replication/paused-subscriptions.ts";
import { SITE_SLOT } from "../cluster/site/carried-slots.ts";
import { SOURCE_ID, sourceOf } from "../cluster/site/followed-reign.ts";
import type { Source } from "../cluster/site/following.ts";
import {
  type ClusterState,
  isNamedByReign,
  memberById,
  memberName,
  type Reign,
  standbyNameOf,
} from "../cluster/state.ts";
import { dataMembers } from "./cluster-view.ts";
import type { MemberView } from "./member-view.ts";
import { type DelayInForce, forkStep, lateReplay } from "./replication/decide-delayed.ts";
import { slotsToAwait } from "./replication/slots-to-await.ts";
import { isCopier, mayCopySlots } from "./site/copy-slots.ts";
import { feederId, mayFollowFeeder, seenSource } from "./site/follow-source.ts";
import { awaitsComparison } from "./site/same-history.ts";

/** A member's PostgreSQL as a standby of `upstream` (null: it receives nothing). */
export function standbySettings(
  view: MemberView,
  upstream: Upstream | null,
  restoreCommand = "",
): ManagedSettings {
  const k = view.state.reign?.cohort.k ?? 0;
  const others = dataMembers(view.state).filter(({ id }) => id !== view.selfId);
  // A standby carries the rule that it would begin to reign with. PostgreSQL's checkpointer publishes to all sessions
  // that commits must wait, and it may notice a change late: a standby that had the setting empty until its promotion
  // could acknowledge commits alone for that moment (F1).
  const names = others.map(({ id }) => standbyNameOf(view.state, id)).sort();
  // In a group that was recovered there may be nobody else: `ANY 1 ()` would keep PostgreSQL from starting.
  const most = Math.min(k, names.length);
  const rule = most === 0 ? null : { k: most, names };
  const delay = delayInForce(view);
  const awaitedSlots = awaitedAtPromotion(view);
  return {
    ...settings(view, "standby", upstream, rule),
    ...(delay === null ? {} : { late: lateReplay(view, delay, restoreCommand) }),
    ...(keepsLogicalSlots(view) ? { logical: { slotName: null, awaitedSlots } } : {}),
  };
}

/**
 * The same for a standby that receives WAL from a member. A delayed one reads it from the archive when it needs it: what is received long
 * before may be of a timeline that was left meanwhile. Until it serves it may need WAL that is not archived yet.
 */
export function followingSettings(view: MemberView, wantedId: MemberId): ManagedSettings {
  const { following } = view.state;
  if (following != null && (!mayFollowFeeder(view, following) || awaitsComparison(view)))
    return standbySettings(view, null);
  const upstreamId = following == null ? wantedId : feederId(following, view.selfId);
  const delay = delayInForce(view);
  const restoreCommand = delay === null ? "" : restoreCommandOf(view.state.spec);
  // While its replay is paused PostgreSQL ends no WAL receiver.
  const needsNoMember = delay?.untilMs !== undefined || isDoneStreaming(view.postgres);
  const readsArchive = restoreCommand !== "" && needsNoMember;
  const upstream = readsArchive ? null : withUsableSlot(view, upstreamToDial(view, upstreamId));
  const settings = standbySettings(view, upstream, restoreCommand);
  if (upstreamId === SOURCE_ID && upstream !== null) return withCopies(view, settings);
  const { logical } = settings;
  if (logical === undefined || upstream === null) return settings;
  const withSlot = { ...settings, logical: { ...logical, slotName: memberSlotOf(view.selfId) } };
  return maySlot(view, upstreamId, withSlot) ? withSlot : settings;
}

/**
 * The upstream at the addresses that its name last had. Other addresses would restart the WAL receiver, so a stream that works keeps those
 * that it has. A stream that the primary does not list may come from another member, which has got the primary's former address.
 */
function upstreamToDial(view: MemberView, id: MemberId): Upstream {
  const { state, selfId, postgres, observations, dialled, knownAddresses } = view;
  const upstream = upstreamOf(state, id);
  const known = knownAddresses?.get(upstream.host);
  if (dialled === undefined || (known ?? dialled?.addresses) === undefined) return upstream;
  const receiver = postgres.kind === "standby" ? postgres.walReceiver : null;
  const theirs = observations.get(id)?.status.postgres;
  const isWorking =
    dialled?.host === upstream.host &&
    receiver?.status === "streaming" &&
    isSameAddress(receiver.upstream, `${upstream.host}:${upstream.port}`) &&
    (theirs?.kind !== "primary" || theirs.standbys.some(({ name }) => name === standbyNameOf(state, selfId)));
  // A stream by the bare name gets addresses once. At the death of its primary it would look the name up, and hold up the failover.
  return atAddresses(upstream, (isWorking ? dialled.addresses : undefined) ?? known);
}

/** A head that copies the other site's logical slots. While it does not see the source, it changes nothing. */
function withCopies(view: MemberView, settings: ManagedSettings): ManagedSettings {
  if (!isCopier(view)) return settings;
  const copying = { ...settings, logical: { slotName: SITE_SLOT, awaitedSlots: awaitedAtPromotion(view) } };
  const isUnseen = view.observations.get(view.selfId)?.status.source?.primary == null;
  const source = seenSource(view);
  const goesOn = source === null && isUnseen && view.settingsHash === view.hashSettings(copying);
  return goesOn || mayCopySlots(view, source) ? copying : settings;
}

/** After a promotion no consumer may get ahead of the standbys before the primary's own rule is there. So it would wait for all. */
function awaitedAtPromotion({ state, selfId }: MemberView): readonly string[] {
  return dataMembers(state)
    .flatMap(({ id }) => (id === selfId ? [] : [memberSlotOf(id)]))
    .sort();
}

/** A source's new primary may lack the slot, and PostgreSQL would then stream nothing. */
function withUsableSlot(view: MemberView, upstream: Upstream): Upstream {
  if (upstream.outside === undefined || seenSource(view)?.lacksSlot !== true) return upstream;
  const { slot: _slot, ...outside } = upstream.outside;
  return { ...upstream, outside };
}

/**
 * It streams until it has a commit to wait at. PostgreSQL holds back only commits: if the next one were that of a DROP TABLE, all before it
 * would be replayed at once, and lock the table.
 */
function isDoneStreaming(postgres: PostgresStatus): boolean {
  if (postgres.kind !== "standby") return false;
  return postgres.walReceiver?.status !== "streaming" || postgres.late?.isWaiting === true;
}

/**
 * Whether this standby streams through its slot: only from the primary, whose logical slots it copies, and only if it is sure to get WAL so.
 * Commits wait for this standby, and one that starts may need WAL before it shows whether it gets any.
 */
function maySlot(view: MemberView, upstreamId: MemberId, withSlot: ManagedSettings): boolean {
  const { state, selfId, observations, avoidsSlot, postgres } = view;
  if (postgres.kind !== "standby" || upstreamId !== state.reign?.primaryId || avoidsSlot === true)
    return false;
  const theirs = observations.get(upstreamId)?.status.logical;
  if (theirs !== undefined) return theirs.membersWithSlot.includes(selfId);
  // One of the two members has just started. A change of the slot would end a stream that works.
  return postgres.walReceiver?.status === "streaming" && view.settingsHash === view.hashSettings(withSlot);
}

/** How late this standby replays. Null: at once, also as long as a commit may rest on it. */
export function delayInForce(view: MemberView): DelayInForce | null {
  const { state, selfId } = view;
  const member = memberById(state, selfId);
  // A host that joins again has its older state already.
  const hasData = member?.data === "ready" || (member?.data === "none" && view.promises.walEpoch > 0);
  if (member === undefined || !hasData || isNamedByReign(state, selfId)) return null;
  const delay = delayOf(state.spec, member.name);
  if (delay === null) return null;
  const fork = forkStep(view, delay);
  return fork === null ? delay : { ...delay, fork };
}

/** A member's PostgreSQL as the primary of the present reign, with its pending cohort while there is one. */
export function primarySettings(view: MemberView): ManagedSettings {
  const { reign } = view.state;
  assert(reign !== null, "a primary has a reign");
  const { k, standbyIds } = reign.pendingCohort ?? reign.cohort;
  const names = standbyIds.map((id) => standbyNameOf(view.state, id)).sort();
  const awaitedSlots = keepsLogicalSlots(view) ? slotsToAwait(view.state, reign, view.postgres) : null;
  return {
    ...settings(view, "primary", null, k === 0 ? null : { k, names }),
    ...(awaitedSlots === null ? {} : { logical: { slotName: null, awaitedSlots } }),
    ...(awaitsPause(view) ? { holdsWorkers: true } : {}),
  };
}

/** Subscriptions are to be paused, and this data does not show that they are. That takes a write, so it comes after the promotion. */
function awaitsPause({ state: { restorePause }, postgres, tellsHeadway }: MemberView): boolean {
  // Supervisors know both since the same release.
  if (restorePause === undefined || tellsHeadway !== true) return false;
  const isRunning = postgres.kind === "standby" || postgres.kind === "primary";
  return !isRunning || postgres.pauseDone !== doneMarkOf(restorePause);
}

function keepsLogicalSlots({ state, canCopySlots, takesMembers }: MemberView): boolean {
  return (
    state.following == null && wantsLogicalSlots(state) && canCopySlots === true && takesMembers !== false
  );
}

/**
 * Most errors of a recovery have no SQLSTATE of their own, so only their words tell damaged data from a fault of the host. A standby that
 * keeps failing is therefore started with a log that guacamole can read. The operator's settings return by a reload once it has started.
 */
const READABLE_LOG = { lc_messages: "C", log_destination: "stderr" };
/** So many failed starts are logged as the operator has chosen. */
const STARTS_WITH_OWN_LOG = 5;

/** A parameter that guacamole sets is removed from `postgresql.auto.conf` for good, so those that are there are left alone. */
function readableLog({ observations, selfId }: MemberView): Readonly<Record<string, string>> {
  const altered = new Map(observations.get(selfId)?.status.altered);
  return Object.fromEntries(Object.entries(READABLE_LOG).filter(([name]) => !altered.has(name)));
}

function settings(
  view: MemberView,
  role: HbaRole,
  upstream: Upstream | null,
  synchronousStandbyNames: ManagedSettings["synchronousStandbyNames"],
): ManagedSettings {
  const { spec } = view.state;
  const given = parametersOf(spec.postgres?.parameters, view.selfId, role);
  const isFailing = role === "standby" && view.failedStarts >= STARTS_WITH_OWN_LOG;
  const parameters = isFailing ? { ...given, ...readableLog(view) } : given;
  const name = memberName(view.state, view.selfId);
  const access =
    view.takesAccess === false
      ? null
      : accessLinesFor(givenAccess(view.state), { role, name }, view.state.powerfulRoles ?? null);
  const takesPassword = view.takesPassword !== false;
  const asksPassword = takesPassword && memberById(view.state, view.selfId)?.asksPassword === true;
  return {
    memberName: standbyNameOf(view.state, view.selfId),
    clusterId: view.state.clusterId,
    ...view.local,
    upstream: upstream === null ? null : upstreamTaken(view, upstream),
    synchronousStandbyNames,
    ...(asksPassword ? { asksPassword } : {}),
    // Supervisors know both since the same release.
    ...(takesPassword && hasPoolers(view.state) ? { admitsPoolers: true } : {}),
    ...(view.takesSites !== false && view.state.link != null ? { admitsLink: true } : {}),
    ...(parameters === null ? {} : { parameters }),
    ...(spec.postgres?.drift === "report" ? { toleratesAlterSystem: true } : {}),
    ...(view.takesMembers === false
      ? {}
      : {
          memberIds: dataMembers(view.state)
            .map(({ id }) => id)
            .sort(),
        }),
    ...(access === null ? {} : { access }),
  };
}

/** An older supervisor would connect to the source under this member's name, which a commit there may wait for. */
function upstreamTaken({ takesSites, takesPassword }: MemberView, upstream: Upstream): Upstream | null {
  if (upstream.outside !== undefined) return takesSites === false ? null : upstream;
  return takesPassword === false ? { host: upstream.host, port: upstream.port } : upstream;
}

/** Where a member's PostgreSQL, or the source's, is reached by members. */
export function upstreamOf(state: ClusterState, id: MemberId): Upstream {
  const source = id === SOURCE_ID ? sourceOf(state) : null;
  if (source !== null) return outsideUpstream(state, source, state.following?.address ?? "");
  const member = memberById(state, id);
  assert(member !== undefined, "an upstream is a member");
  const { postgresAddress, asksPassword } = member;
  return { ...placeOf(postgresAddress), ...(asksPassword === true ? { asksPassword } : {}) };
}

/** One of the source's hosts. Members' names begin with `guacamole:`, so no commit of another site waits for this one. */
export function outsideUpstream(
  { clusterId }: Pick<ClusterState, "clusterId">,
  { hosts: _hosts, ...login }: Source,
  address: string,
): Upstream {
  return { ...placeOf(address), outside: { ...login, name: `${SITE_NAME_PREFIX}${clusterId}` } };
}

/** The parts of host:port, which the member's file has checked. */
export function placeOf(address: string): Pick<Upstream, "host" | "port"> {
  const at = address.lastIndexOf(":");
  return { host: address.slice(0, at).replace(/^\[(.*)\]$/, "$1"), port: Number(address.slice(at + 1)) };
}

/** What the supervisor stores about an epoch before it accepts WAL of it. */
export function reignOf({ epoch, timelines }: Reign): Pick<Reign, "epoch" | "timelines"> {
  return { epoch, timelines };
}
