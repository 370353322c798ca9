/**
 * Decides the answers to the health checks of load balancers, from the status of one member and the cluster
 * state. The member and its supervisor both use these pure functions.
 *
 * The paths and status codes are Patroni's, so that existing HAProxy configurations work. One difference is
 * intended: `/primary` answers 200 only while PostgreSQL acknowledges writes.
 */
import { parseByteSize } from "../../base/byte-size.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Member } from "../member.ts";
import { asSeenByClients, type MemberStatus, type PostgresStatus } from "../observation.ts";
import { type PortClosedReason, WHY_CLOSED } from "../pooler/listening.ts";
import type { PoolerState } from "../pooler/pooler.ts";
import { commitRulesOf, type EpochState } from "../safety/epoch-state.ts";
import { isUnfencedPrimary, isWritable, type WritabilityState } from "../safety/writable.ts";
import { type ClusterSpec, refusesStaleReads } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import type { LoadBalancerTags } from "./balancing.ts";

/** The answer to one health check, with its reason. */
export interface Verdict {
  readonly isOk: boolean;
  readonly reason: string;
  /** If absent, the HTTP status is 200 or 503, according to `isOk`. */
  readonly status?: 404;
}

/** The HTTP status of a health check. */
export function statusCodeOf({ isOk, status }: Verdict): 200 | 404 | 503 {
  return status ?? (isOk ? 200 : 503);
}

/**
 * Everything that the answers to health checks depend on. It contains no secrets, because it is also sent to
 * the supervisor.
 */
export interface HealthView {
  readonly selfId: MemberId;
  /** The member's last status. Null if it has none yet. */
  readonly self: Pick<MemberStatus, "memberId" | "postgres" | "promises"> | null;
  readonly state: HealthState;
  /** The last known WAL position of a primary. Null if none is known. */
  readonly primaryLsn: Lsn | null;
  /** True if the primary is responding at present. */
  readonly isPrimarySeen: boolean;
  /**
   * The timeouts for a stalled disk (`diskMs`) and for an unresponsive host (`hostMs`), as in
   * `FailureTimeouts`.
   */
  readonly diskMs: number;
  readonly hostMs: number;
  /**
   * True if there may be a new primary that this host does not know of. Absent in the member's view, because
   * the member would know of a new primary.
   */
  readonly mayBeOver?: boolean;
  /**
   * Set if commits already waited for a standby when the member was last heard, and that was only a short
   * while ago. The missing streams are then no sign of a failover.
   */
  readonly wasAwaitingStandby?: true;
  /**
   * Set if this primary is cut off from the other members, so that its sessions are being terminated. It may
   * show commits that its successor does not have.
   */
  readonly isCutOff?: true;
  /** Set if this primary reaches no other member, even if it keeps its sessions, as it does in a pause. */
  readonly isIsolated?: true;
  /** Set if this member knows no Raft leader, so that it would not learn of a failover. */
  readonly isLeaderless?: true;
  /** Set if this standby has received nothing for two heartbeat timeouts, in which a primary may have written. */
  readonly isStale?: true;
  /** Set if this standby has not learnt for some time how far the primary is, neither from a stream nor from Raft. */
  readonly isLagUnknown?: true;
  /** Set if the supervisor has stopped PostgreSQL in the present epoch, because its lease ended. */
  readonly hasLeaseEnded?: true;
  /** Set if the data directory is not the one that the member had before (`known-data.ts`). */
  readonly isUnknown?: true;
  /** Set if PostgreSQL runs, but refuses the sessions of all applications (`refusal.ts`). */
  readonly isRefusing?: true;
  /**
   * Set if at least one database refuses sessions on this member, while the primary and another standby
   * accept them (`fitness.ts`).
   */
  readonly isUnfit?: true;
  /** Set if this member is the standby leader of a standby cluster, which streams from the remote primary. */
  readonly isHead?: true;
  /** The state of the host's pooler. Absent if the host has no pooler. */
  readonly pooler?: PoolerState;
  /** Why the pooler has closed its port. Absent if the pooler is not `closed`. */
  readonly poolerClosedFor?: PortClosedReason;
  /** True if the pooler reaches no writable primary, because this host is cut off from the other members. */
  readonly isPoolerCutOff?: boolean;
  /** True if the member's status is so old, as after a pause of its host, that it may have a successor. */
  readonly isOutdated?: boolean;
  /** Set if this member is a pod that should get no pooled clients (`pooler-readiness.ts`). */
  readonly isPoolerOut?: true;
  readonly balancing: LoadBalancerTags;
}

export type HealthState = WritabilityState & {
  readonly spec: Pick<ClusterSpec, "durability">;
};

export type HealthCheck = (
  view: HealthView | null,
  query: URLSearchParams,
  stalledReason: string | null,
) => Verdict;

/** The maximum lag for `/readiness` without `?lag=`. */
const READY_LAG_BYTES_MAX = 1024 * 1024;

const yes = (reason: string): Verdict => ({ isOk: true, reason });
const no = (reason: string): Verdict => ({ isOk: false, reason });

const NO_CLUSTER_VERDICT = no("this member belongs to no cluster yet");
const CUT_OFF_VERDICT = no("this host reaches neither the other members nor a standby");
const CLOSED_VERDICT = no("PostgreSQL admits no application, because it may show unconfirmed commits");
const UNKNOWN_LAG_VERDICT = no("the lag is unknown, because neither WAL nor the primary's position arrives");

/** The part of the cluster state that the answers depend on. */
export function healthStateOf(state: ClusterState): HealthState {
  const { reign, removed, spec } = state;
  return {
    reign,
    members: state.members,
    ...(removed === undefined ? {} : { removed }),
    spec: { durability: spec.durability },
  };
}

/** Checks whether the primary may run only while it holds a lease. */
export function primaryNeedsLease({ reign, spec }: HealthState): boolean {
  return reign !== null && (refusesStaleReads(spec) || commitRulesOf(reign).some(({ isLeased }) => isLeased));
}

function isClosed(postgres: PostgresStatus | undefined): boolean {
  return (postgres?.kind === "primary" || postgres?.kind === "standby") && postgres.isClosed === true;
}

/**
 * Returns the status of PostgreSQL that health checks go by, or null if it serves no client. If the
 * supervisor does not answer, the status from SQL is used. But then nobody knows whether a lease is still
 * valid, so that status is not used for a primary that needs a lease.
 */
function servingPostgresOf({ self, state, isRefusing }: HealthView): PostgresStatus | null {
  if (self === null || isRefusing === true) return null;
  const served = asSeenByClients(self.postgres);
  if (isClosed(served) || (served.kind === "standby" && served.whyShut !== undefined)) return null;
  if (served === self.postgres || served.kind !== "primary") return served;
  return primaryNeedsLease(state) ? self.postgres : served;
}

/**
 * Passes if this member is the primary of the present epoch, its PostgreSQL is promoted, no failover is
 * running, and enough standbys stream for a commit to be acknowledged.
 */
function checkPrimary(view: HealthView | null): Verdict {
  const asAppointed = checkAppointed(view);
  if (!asAppointed.isOk || view === null || view.state.reign === null) return asAppointed;
  if (view.isCutOff === true) return CUT_OFF_VERDICT;
  if (view.isRefusing === true) return no("PostgreSQL refuses new sessions");
  if (isClosed(view.self?.postgres)) return CLOSED_VERDICT;
  const postgres = servingPostgresOf(view);
  if (postgres?.kind !== "primary")
    return no("this member was chosen as primary, but its PostgreSQL is not promoted yet");
  return isWritable(view.state, view.selfId, postgres)
    ? yes("PostgreSQL accepts writes")
    : no("PostgreSQL is primary, but too few standbys stream: a commit would wait");
}

/** The check for `/primary`, which a load balancer takes for proof that no other member is the primary. */
function checkCurrentPrimary(view: HealthView | null): Verdict {
  const asPrimary = checkPrimary(view);
  return asPrimary.isOk && view?.isOutdated === true
    ? no("this member has not checked its PostgreSQL for the heartbeat timeout")
    : asPrimary;
}

/**
 * Returns the role of a PostgreSQL that ran on this host before guacamole and is not adopted yet. Load
 * balancers thus keep using that server when its former manager is gone. Returns null if there is no such
 * server, or if it does not run.
 */
function unadoptedRoleOf({ self }: HealthView): "primary" | "standby" | null {
  return self?.postgres.kind === "foreign" ? (self.postgres.existing?.serves ?? null) : null;
}

/**
 * Passes if this member is the appointed primary and is not fenced, even if it does not accept writes yet.
 */
function checkAppointed(view: HealthView | null): Verdict {
  if (view === null) return NO_CLUSTER_VERDICT;
  const { self, state } = view;
  if (self === null) return no("this member has not checked its PostgreSQL yet");
  const { reign } = state;
  if (reign === null) {
    if (unadoptedRoleOf(view) !== "primary") return no("the cluster has no primary");
    return self.postgres.kind === "foreign" && self.postgres.existing?.mayBeReplaced === true
      ? no("Patroni was stopped here without being paused, and may have promoted another primary")
      : yes("PostgreSQL is a primary, and is not managed by guacamole yet");
  }
  if (reign.primaryId !== view.selfId) return no("another member is the primary");
  if (!isUnfencedPrimary(reign, self)) return no("fenced: this primary is being replaced");
  if (view.mayBeOver === true)
    return no("guacamole is not responding here, and no standby confirms that this is still the primary");
  return yes("this member is the cluster's primary");
}

/**
 * The check for `/leader`, which decides where a virtual address is, and whose failure makes a load balancer
 * end sessions. It therefore passes during a promotion and while commits wait for a standby, but fails
 * wherever a successor could be promoted without this host's knowledge.
 */
function checkLeader(view: HealthView | null): Verdict {
  const asAppointed = checkAppointed(view?.wasAwaitingStandby ? { ...view, mayBeOver: false } : view);
  if (!asAppointed.isOk || view === null || view.state.reign === null) return asAppointed;
  if (view.isCutOff === true || view.isIsolated === true) return CUT_OFF_VERDICT;
  if (view.self?.postgres.kind === "primary" || servingPostgresOf(view)?.kind === "primary")
    return asAppointed;
  if (view.hasLeaseEnded === true) return no("the primary's lease has ended");
  return view.isLeaderless === true
    ? no("PostgreSQL is not running as primary, and this member knows no Raft leader")
    : asAppointed;
}

/**
 * The check for `/unconfirmed`, which passes wherever a failover could undo what PostgreSQL shows. A start makes every
 * commit visible, also one that was still waiting for a standby. So only a primary that has been writable since fails,
 * and only until it is cut off.
 *
 * A pass is the bad news, so that a held check brings it at once, and a check that gets no answer turns no client away.
 */
function checkUnconfirmed(view: HealthView | null): Verdict {
  if (view?.self == null || view.state.reign === null) return no("this member knows of no primary");
  const { state, self, selfId } = view;
  const { reign } = state;
  if (!isUnfencedPrimary(reign, self)) return yes("this member is not the primary");
  if (view.isCutOff === true) return yes(CUT_OFF_VERDICT.reason);
  if (isClosed(self.postgres)) return yes(CLOSED_VERDICT.reason);
  const postgres = asSeenByClients(self.postgres);
  const mayBePrimary = ["primary", "unresponsive", "unknown"].includes(postgres.kind);
  if (!mayBePrimary) return yes("PostgreSQL is not running as primary");
  const restartedAtLsn = postgres.kind === "primary" ? postgres.restartedAtLsn : undefined;
  return isWritable(state, selfId, postgres) || wasStartReplicated(state, reign, restartedAtLsn)
    ? no("enough standbys have received the WAL with which this primary started")
    : yes("too few standbys are known to have the WAL with which this primary started");
}

/** Checks whether the Raft log shows that enough standbys have the WAL from before the promotion or the last restart. */
function wasStartReplicated({ members }: HealthState, reign: EpochState, restartedAtLsn?: Lsn): boolean {
  if (reign.inheritedRules.some(({ isOfBefore }) => isOfBefore === true)) return false;
  if (restartedAtLsn === undefined) return true;
  const { standbyIds, k } = reign.cohort;
  const beyondRestart = members.filter(
    ({ id, noted }) =>
      standbyIds.includes(id) && noted?.position.epoch === reign.epoch && noted.position.lsn > restartedAtLsn,
  );
  return beyondRestart.length >= k;
}

/**
 * As with Patroni, this check also passes while the remote primary is unreachable, so that readers keep their
 * server.
 */
function checkStandbyLeader(view: HealthView | null): Verdict {
  if (view?.isHead !== true) return no("this member is not the standby leader of a standby cluster");
  return servingPostgresOf(view)?.kind === "standby"
    ? yes("the standby leader of a standby cluster")
    : no("PostgreSQL is not running as a standby");
}

function checkReplica(view: HealthView | null, query: URLSearchParams): Verdict {
  if (view === null) return NO_CLUSTER_VERDICT;
  if (isClosed(view.self?.postgres)) return CLOSED_VERDICT;
  const standby = servingPostgresOf(view);
  const isUnadoptedStandby = unadoptedRoleOf(view) === "standby";
  if (standby?.kind !== "standby" && !isUnadoptedStandby) return no("PostgreSQL is not running as a standby");
  if (view.state.reign?.primaryId === view.selfId) return no("appointed primary");
  if (view.balancing.isExcluded) return no("has the tag no-load-balance");
  if (standby?.kind !== "standby") return tagVerdict(view, query);
  if (standby.late !== undefined) return no("replays WAL with a delay");
  if (view.isUnknown === true) return no("the data directory was replaced or restored manually");
  if (view.isUnfit === true) return no("applications would not work here: 'guacamole status' says why");
  const staleness = query.get("stale");
  if (staleness !== null && staleness !== "refuse") return no("'stale' in the URL must be 'refuse'");
  if (staleness !== null && view.isStale === true)
    return no("has received nothing for two heartbeat timeouts");
  const requiredState = query.get("replication_state");
  if (requiredState !== null && standby.walReceiver?.status !== requiredState)
    return no("the replication state is not the requested one");
  const tags = tagVerdict(view, query);
  if (!tags.isOk) return tags;
  if (query.has("lag") && view.isLagUnknown === true) return UNKNOWN_LAG_VERDICT;
  return lagVerdict(view, query.get("lag"), "replayed");
}

/**
 * Checks a standby's lag against the limit in the query. Without a primary, the lag is measured from the last
 * known position, or from the end of the standby's WAL if that is further. So readers keep their standby
 * during a failover.
 */
function lagVerdict(view: HealthView, lagLimit: string | null, kind: "received" | "replayed"): Verdict {
  if (lagLimit === null) return yes("a running standby");
  const size = parseByteSize(lagLimit);
  if (!size.ok) return no("'lag' in the URL must be a size, such as 1048576, 16kB or 10MB");
  const standby = servingPostgresOf(view);
  if (standby?.kind !== "standby") return no("PostgreSQL is not running as a standby");
  const { receivedLsn, replayedLsn } = standby;
  const newestLsn = Math.max(view.primaryLsn ?? 0, receivedLsn);
  const lagBytes = newestLsn - (kind === "received" ? receivedLsn : replayedLsn);
  const lagBytesMax = size.value;
  if (lagBytes > lagBytesMax) return no(`${lagBytes} bytes behind, and ${lagBytesMax} are allowed`);
  return yes(
    view.isPrimarySeen ? `${lagBytes} bytes behind` : `${lagBytes} bytes behind the last known position`,
  );
}

function tagVerdict(view: HealthView, query: URLSearchParams): Verdict {
  const member = memberOf(view);
  const tags: Readonly<Record<string, string | undefined>> = {
    ...view.balancing.tags,
    noloadbalance: String(view.balancing.isExcluded),
    "no-load-balance": String(view.balancing.isExcluded),
    nofailover: String(member?.tags.isNoFailover ?? false),
    "no-failover": String(member?.tags.isNoFailover ?? false),
    failover_priority: String(member?.tags.failoverPriority ?? 0),
    "failover-priority": String(member?.tags.failoverPriority ?? 0),
    nosync: String(member?.tags.isNoSync ?? false),
    "no-sync": String(member?.tags.isNoSync ?? false),
    clonefrom: String(member?.tags.isCloneSource ?? false),
    "clone-source": String(member?.tags.isCloneSource ?? false),
    zone: member?.tags.zone,
    witness: String(member?.kind === "witness"),
  };
  for (const [key, value] of query) {
    if (!key.startsWith("tag_")) continue;
    const name = key.slice(4);
    const tag = Object.hasOwn(tags, name) ? tags[name]?.toLowerCase() : undefined;
    if (tag !== value.toLowerCase()) return no("a tag does not have the requested value");
  }
  return yes("tags match");
}

/**
 * Passes on a standby or on the primary. A primary also serves reads while no standby streams, but only once
 * its first commits have reached the standbys. Until then the next failover could undo what it shows.
 */
function checkReadOnly(view: HealthView | null, query: URLSearchParams): Verdict {
  const asPrimary = checkPrimary(view);
  if (asPrimary.isOk || view === null || !checkAppointed(view).isOk)
    return asPrimary.isOk ? asPrimary : checkReplica(view, query);
  if (view.isCutOff === true) return asPrimary;
  const hasReplicatedFirstCommits =
    view.state.reign?.inheritedRules.length === 0 && view.state.reign.lineage !== null;
  return servingPostgresOf(view)?.kind === "primary" && hasReplicatedFirstCommits
    ? yes("the primary answers reads")
    : asPrimary;
}

/**
 * Creates a check of whether commits wait for this standby. With `all`, every commit waits for it. With
 * `some`, it is one of several of which a quorum must acknowledge. With `none`, no commit waits for it.
 */
function synchronousCheckOf(kind: "all" | "some" | "none"): HealthCheck {
  return (view, query) => {
    const asReplica = checkReplica(view, query);
    if (!asReplica.isOk || view === null) return asReplica;
    const syncStandbys = view.state.reign?.cohort;
    const isSynchronous = syncStandbys?.standbyIds.includes(view.selfId) ?? false;
    const areAllAwaited = syncStandbys !== undefined && syncStandbys.k >= syncStandbys.standbyIds.length;
    const actualKind = !isSynchronous ? "none" : areAllAwaited ? "all" : "some";
    if (actualKind === kind) return asReplica;
    return no(
      { all: "every commit waits for it", some: "it is one of a quorum", none: "no commit waits for it" }[
        actualKind
      ],
    );
  };
}

function alsoPassingOnPrimary(check: HealthCheck): HealthCheck {
  return (view, query, stalledReason) => {
    const asPrimary = checkPrimary(view);
    return asPrimary.isOk ? asPrimary : check(view, query, stalledReason);
  };
}

function checkRunning(view: HealthView | null): Verdict {
  if (view === null) return NO_CLUSTER_VERDICT;
  const kind = servingPostgresOf(view)?.kind;
  return kind === "primary" || kind === "standby" || unadoptedRoleOf(view) !== null
    ? yes("PostgreSQL runs")
    : no("PostgreSQL does not accept connections");
}

/**
 * The check for `/readiness`. Without a primary a standby cannot stream, and is ready nevertheless, unless
 * the query requires streaming.
 */
function checkReadiness(view: HealthView | null, query: URLSearchParams): Verdict {
  if (view?.isPoolerOut === true && query.get("pooler") !== "ignore")
    return no("the pooler of this pod does not serve, and another does: 'guacamole pooler show' says why");
  const asPrimary = checkPrimary(view);
  if (asPrimary.isOk || view === null) return asPrimary;
  if (memberOf(view)?.kind === "witness") return yes("a witness, which has no PostgreSQL");
  if (unadoptedRoleOf(view) === "standby") return yes("a standby that is not managed by guacamole yet");
  const standby = servingPostgresOf(view);
  if (standby?.kind !== "standby") return no("PostgreSQL is not running as a standby");
  const mustStream = view.isPrimarySeen || query.get("replication_state") === "streaming";
  if (mustStream && standby.walReceiver?.status !== "streaming") return no("the standby does not stream");
  if (query.has("lag") && view.isLagUnknown === true) return UNKNOWN_LAG_VERDICT;
  const kind = query.get("mode") === "write" ? "received" : "replayed";
  return lagVerdict(view, query.get("lag") ?? String(READY_LAG_BYTES_MAX), kind);
}

/**
 * The check for `/pooler`. A paused pooler passes, because a load balancer that removed it would disconnect
 * the clients that wait in it for the next primary.
 */
function checkPooler(view: HealthView | null, query: URLSearchParams): Verdict {
  if (view === null) return NO_CLUSTER_VERDICT;
  const { pooler } = view;
  if (pooler === undefined) return no("this member knows of no pooler on its host");
  if (pooler === "read-only") return no("this is a standby cluster, so its poolers serve only reads");
  // With `http-check disable-on-404`, a 404 makes HAProxy send no new clients, and keep the present ones.
  const draining = query.get("drain") === "404" ? ({ status: 404 } as const) : {};
  if (view.poolerClosedFor === "ending") return { ...no(WHY_CLOSED.ending), ...draining };
  if (pooler === "closed" && view.poolerClosedFor !== undefined)
    return no(`the pooler has closed its port: ${WHY_CLOSED[view.poolerClosedFor]}`);
  if (pooler !== "serving" && pooler !== "paused")
    return no(`the pooler's state is ${pooler}: 'guacamole pooler show' says why`);
  if (pooler === "serving" && view.isPoolerCutOff === true)
    return no("this host is cut off from the other members");
  if (memberOf(view)?.stopped?.isHostAway !== true) return yes(`the pooler is ${pooler}`);
  return { ...no("this host is under maintenance"), ...draining };
}

/** Adds the condition `?tag_NAME=VALUE` to a check, whether PostgreSQL is primary or standby. */
function withTagCheck(check: HealthCheck): HealthCheck {
  return (view, query, stalledReason) => {
    const verdict = check(view, query, stalledReason);
    if (!verdict.isOk || view === null) return verdict;
    const tags = tagVerdict(view, query);
    return tags.isOk ? verdict : tags;
  };
}

function memberOf({ state, selfId }: HealthView): Member | undefined {
  return state.members.find(({ id }) => id === selfId);
}

function checkLiveness(
  _view: HealthView | null,
  _query: URLSearchParams,
  stalledReason: string | null,
): Verdict {
  return stalledReason === null ? yes("the member works") : no(stalledReason);
}

const syncCheck = synchronousCheckOf("all");
const quorumCheck = synchronousCheckOf("some");
const asyncCheck = synchronousCheckOf("none");

/**
 * Returns the path of a health check without repeated leading slashes, and any other path unchanged.
 * vip-manager asks for `//leader` by default, which Patroni accepts.
 */
export function normalizeHealthPath(path: string): string {
  const normalized = path.replace(/^\/+/, "/");
  return Object.hasOwn(HEALTH_CHECKS, normalized) ? normalized : path;
}

export const HEALTH_CHECKS: Readonly<Record<string, HealthCheck>> = {
  "/": checkCurrentPrimary,
  "/primary": checkCurrentPrimary,
  "/read-write": checkCurrentPrimary,
  "/master": checkCurrentPrimary,
  "/leader": checkLeader,
  "/unconfirmed": checkUnconfirmed,
  "/standby-leader": checkStandbyLeader,
  "/standby_leader": checkStandbyLeader,
  "/replica": checkReplica,
  "/read-only": withTagCheck(checkReadOnly),
  "/sync": syncCheck,
  "/synchronous": syncCheck,
  "/read-only-sync": withTagCheck(alsoPassingOnPrimary(syncCheck)),
  "/read-only-synchronous": withTagCheck(alsoPassingOnPrimary(syncCheck)),
  "/quorum": quorumCheck,
  "/read-only-quorum": withTagCheck(alsoPassingOnPrimary(quorumCheck)),
  "/async": asyncCheck,
  "/asynchronous": asyncCheck,
  "/health": withTagCheck(checkRunning),
  "/liveness": checkLiveness,
  "/readiness": checkReadiness,
  "/pooler": withTagCheck(checkPooler),
};

/** The meaning of 200 for each path, for the API's documentation. */
export const HEALTH_MEANINGS: Readonly<Record<string, string>> = {
  "/": "Returns 200 if this member's PostgreSQL accepts writes",
  "/primary": "Returns 200 if this member's PostgreSQL accepts writes",
  "/read-write": "Returns 200 if this member's PostgreSQL accepts writes",
  "/master": "Alias of /primary",
  "/leader":
    "Returns 200 if this member was chosen as primary, even before it accepts writes. Returns 503 once it is isolated, its lease has expired, or PostgreSQL is down and no Raft leader is known",
  "/unconfirmed":
    "Returns 200 on every member but a primary that has accepted writes since its last start or promotion, and is not isolated. A failover may undo what such a member shows",
  "/standby-leader": "Returns 200 on the standby leader of a standby cluster, which streams from the source",
  "/standby_leader": "Alias of /standby-leader",
  "/replica":
    "Returns 200 on a running standby. With ?lag=10MB, its replay lag must be known, and at most that. With ?stale=refuse, it must not have missed the primary's WAL for two heartbeat timeouts",
  "/read-only": "Returns 200 on a running standby or the primary",
  "/sync": "Returns 200 on a synchronous standby that every commit waits for",
  "/synchronous": "Alias of /sync",
  "/read-only-sync": "Returns 200 where /sync does, and on the primary",
  "/read-only-synchronous": "Alias of /read-only-sync",
  "/quorum": "Returns 200 on a quorum standby: one of a group of which some must acknowledge each commit",
  "/read-only-quorum": "Returns 200 where /quorum does, and on the primary",
  "/async": "Returns 200 on an asynchronous standby, which no commit waits for",
  "/asynchronous": "Alias of /async",
  "/health": "Returns 200 if this member's PostgreSQL runs and answers",
  "/liveness": "Returns 200 if this member works, and 503 if it should be restarted",
  "/readiness": "Returns 200 on the primary, and on a standby that streams and is not far behind",
  "/pooler":
    "Returns 200 if this host's pooler serves clients, or holds them for the next primary. With ?drain=404, it returns that status in maintenance mode and while the host shuts down",
};
