/**
 * The spec is the desired state of the cluster. This file declares its sections and their defaults.
 *
 * Most optional fields are absent while they have their default value, so read them through functions such as
 * `failoverOf`.
 */
import { err, ok, type Result } from "../../base/result.ts";
import type { BackupsSpec } from "../backup/backups-spec.ts";
import type { PlacementSpec } from "../failover/placement.ts";
import type { AccessSpec } from "../hba/hba-rule.ts";
import type { IdentitySpec } from "../identity/identity.ts";
import type { MaintenanceSpec } from "../members/window.ts";
import type { ParameterLayers } from "../parameters/parameters.ts";
import type { PoolerSpec } from "../pooler/pooler-spec.ts";
import { type BreakGlassPolicy, DEFAULT_BREAK_GLASS } from "../roles/break-glass.ts";
import type { DeclaredSpec } from "../roles/declared.ts";

/**
 * The cluster-wide settings. They are replicated through Raft, and versioned by a generation number. None of
 * them is in a host's configuration file.
 */
export interface ClusterSpec {
  readonly durability: Durability;
  readonly timing: Timing;
  /** If absent, the cluster has at most five voters. */
  readonly consensus?: ConsensusSpec;
  /** If absent, `defaultFailover` supplies the failover settings. */
  readonly failover?: FailoverSpec;
  /** If absent, the primary may be in any zone. */
  readonly placement?: PlacementSpec;
  /**
   * The `pg_hba.conf` rules and ident maps. If absent, the default rules apply, by which applications log in
   * with a password (`hba-own.ts`).
   */
  readonly access?: AccessSpec;
  /** The roles and databases that guacamole manages. If absent, it manages none. */
  readonly declared?: DeclaredSpec;
  /**
   * PostgreSQL's parameters. If absent, the spec sets no parameter, and the values in PostgreSQL's own files
   * apply.
   */
  readonly postgres?: PostgresSpec;
  /**
   * If absent, all standbys replicate from the primary, and no replication slot is declared for a consumer
   * outside the cluster.
   */
  readonly replication?: ReplicationSpec;
  /** If set, standbys that may become primary load the primary's hot blocks into memory. */
  readonly cache?: CacheSpec;
  /** If absent, backups are made only on request, and are never removed. */
  readonly backups?: BackupsSpec;
  /** If absent, pending restarts wait for an operator. */
  readonly maintenance?: MaintenanceSpec;
  /** Absent only in old versions of the spec, and until a migration has ended, where `UNCHOSEN_POOLER` then applies. */
  readonly pooler?: PoolerSpec;
  /** If absent, `DEFAULT_BREAK_GLASS` applies. */
  readonly breakGlass?: BreakGlassPolicy;
  /**
   * The identity providers and client certificates that the API accepts. If absent, the API accepts only
   * guacamole's own tokens.
   */
  readonly identity?: IdentitySpec;
}

export interface CacheSpec {
  readonly warmStandbys: true;
  /** If set, a server that cannot be warmed raises no warning. */
  readonly ifPossible?: true;
}

/** Nobody has asked a new cluster to warm its standbys, so nobody is warned if it cannot. */
export const NEW_CLUSTER_CACHE: CacheSpec = { warmStandbys: true, ifPossible: true };

/** Maps a standby's name to the name of the member that it streams from, or to `nearest` (`upstreams.ts`). */
export type Upstreams = Readonly<Record<string, string>>;

/** The replay delay of a delayed standby. */
export interface Delay {
  readonly ms: number;
  /**
   * A time in milliseconds since 1970. The standby replays WAL up to this time without delay, and then stops
   * replaying. If absent, the standby keeps replaying with its delay.
   */
  readonly untilMs?: number;
}

/** Maps a standby's name to its replay delay. */
export type Delays = Readonly<Record<string, Delay>>;

export interface ReplicationSpec {
  /**
   * The sorted names of the physical replication slots for consumers that are not members. Absent if there
   * are none.
   */
  readonly slots?: readonly string[];
  /**
   * How members retain WAL for each other. If true, they also use replication slots. If false, they retain
   * only the configured `wal_keep_size`. If absent, they raise `wal_keep_size` as `retained-wal.ts`
   * describes.
   */
  readonly memberSlots?: boolean;
  /** If false, a cancel request ends a commit's wait for standbys, as in plain PostgreSQL. */
  readonly holdCancels?: false;
  /**
   * The standbys that stream from another standby (cascading replication). If absent, all standbys stream
   * from the primary.
   */
  readonly upstreams?: Upstreams;
  /** The delayed standbys. Absent if there are none. */
  readonly delays?: Delays;
  /** The rate limit of a clone, in bytes per second. If absent, a clone has no limit. */
  readonly cloneRateMax?: number;
}

/**
 * Returns the stored form of the `replication` section, which omits default values. Returns null if all
 * values are defaults.
 */
export function replicationWithoutDefaults({
  slots = [],
  memberSlots,
  holdCancels,
  upstreams = {},
  delays = {},
  cloneRateMax,
}: ReplicationSpec): ReplicationSpec | null {
  const stored: ReplicationSpec = {
    ...(slots.length === 0 ? {} : { slots: [...new Set(slots)].sort() }),
    ...(memberSlots === undefined ? {} : { memberSlots }),
    ...(holdCancels === undefined ? {} : { holdCancels }),
    ...(Object.keys(upstreams).length === 0 ? {} : { upstreams }),
    ...(Object.keys(delays).length === 0 ? {} : { delays }),
    ...(cloneRateMax === undefined ? {} : { cloneRateMax }),
  };
  return Object.keys(stored).length === 0 ? null : stored;
}

/** PostgreSQL's parameters, except for those that guacamole manages. */
export interface PostgresSpec {
  readonly parameters?: ParameterLayers;
  /**
   * With `report`, an `ALTER SYSTEM` change of a configured parameter is reported and stays in effect. If
   * absent, the change is reported and reverted.
   */
  readonly drift?: "report";
}

/**
 * Returns the stored form of the `postgres` section, which omits default values. Returns null if all values
 * are defaults.
 */
export function postgresWithoutDefaults(
  parameters: ParameterLayers = {},
  drift: "correct" | "report" = "correct",
): PostgresSpec | null {
  const stored: PostgresSpec = {
    ...(Object.keys(parameters).length === 0 ? {} : { parameters }),
    ...(drift === "report" ? { drift } : {}),
  };
  return Object.keys(stored).length === 0 ? null : stored;
}

/** The settings of the Raft group. Members beyond `votersMax` are learners, which replace lost voters. */
export interface ConsensusSpec {
  /**
   * The maximum number of voters, an odd number from 1 to 7. An even number would need one more
   * acknowledgement than the next lower odd number, and would survive no more failures.
   */
  readonly votersMax: number;
}

/**
 * The replication mode, which determines how acknowledged commits are protected (`roadmap/0002-failover.md`).
 */
export type Durability = QuorumDurability | AsyncDurability;

/**
 * Synchronous replication: a commit is acknowledged when the primary and `synchronousStandbys` standbys have
 * flushed it. No acknowledged commit is lost.
 */
export interface QuorumDurability {
  readonly mode: "quorum";
  /**
   * The k in `synchronous_standby_names = 'ANY k (…)'`. If the cluster has fewer than k standbys, all of them
   * must acknowledge.
   */
  readonly synchronousStandbys: number;
  /**
   * What happens when fewer than k standbys remain. With `block`, commits wait. With `degrade`, guacamole
   * lowers the number of standbys that must acknowledge, and reports it.
   */
  readonly onQuorumLoss: "block" | "degrade";
  /**
   * A primary that does not know that it was replaced cannot acknowledge commits, but it still answers reads
   * with old data. If this field is absent, such reads are allowed.
   *
   * With `refuse`, the primary needs a lease, as with `async` durability, and its successor is chosen only
   * after the lease has expired. So the primary also stops when the Raft majority is lost.
   */
  readonly staleReads?: "refuse";
  /**
   * If set, only standbys outside the primary's zone are synchronous standbys, as long as enough of them are
   * up to date. Then each commit survives the loss of a zone. A member without a zone is not treated as being
   * in another zone.
   */
  readonly acrossZones?: true;
}

/**
 * Asynchronous replication: the primary acknowledges commits without waiting for a standby, as long as it
 * holds a lease. A failover may lose commits that the new primary has not received. A standby that lacks more
 * than `maxLagBytes` of the primary's last known WAL is not promoted automatically.
 */
export interface AsyncDurability {
  readonly mode: "async";
  readonly maxLagBytes: number;
}

/** What happens when the primary fails. */
export interface FailoverSpec {
  /**
   * What happens when the primary's PostgreSQL crashes. `failover` promotes another member at once. `restart`
   * waits for the crashed server, and promotes another member only if the server does not come back. `auto`
   * means `failover` with `quorum` durability, where a failover loses nothing, and `restart` otherwise.
   */
  readonly onCrash: "auto" | "failover" | "restart";
  /**
   * How long a failover waits for a primary that may restart, either after a crash or after its member has
   * become reachable again.
   */
  readonly restartMsMax: number;
  /** For this long after an automatic failover, the heartbeat timeout for the primary is doubled. */
  readonly calmMs: number;
  /**
   * The threshold of a crash loop. If `crashLoopCount` primaries in a row each fail within `crashLoopMs`
   * after they were chosen, the next failover is delayed. The delay grows with the duration of the crash
   * loop.
   */
  readonly crashLoopCount: number;
  readonly crashLoopMs: number;
  /**
   * A disk is considered stalled if an fsync of a small file next to PostgreSQL's files takes longer than
   * this time.
   */
  readonly diskStallMs: number;
}

export const DEFAULT_FAILOVER: FailoverSpec = {
  onCrash: "auto",
  restartMsMax: 10_000,
  calmMs: 15_000,
  crashLoopCount: 4,
  crashLoopMs: 3_000,
  diskStallMs: 3_000,
};

/** Returns the configured failover settings, or the defaults. */
export function failoverOf(spec: ClusterSpec): FailoverSpec {
  return spec.failover ?? defaultFailover(spec.timing);
}

/**
 * Returns the default failover settings. With `isPatient`, the timeout for a stalled disk (`diskStallMs`) is
 * raised to the heartbeat timeout (`suspectMs`) if that is longer.
 */
export function defaultFailover({ suspectMs, isPatient }: Timing): FailoverSpec {
  const isHostTimeoutLonger = isPatient === true && suspectMs > DEFAULT_FAILOVER.diskStallMs;
  return isHostTimeoutLonger ? { ...DEFAULT_FAILOVER, diskStallMs: suspectMs } : DEFAULT_FAILOVER;
}

/**
 * Returns how many standbys must acknowledge a commit according to the spec, or 0 for asynchronous
 * replication.
 */
export function synchronousStandbysOf({ durability }: ClusterSpec): number {
  return durability.mode === "quorum" ? durability.synchronousStandbys : 0;
}

/**
 * Checks whether the number of standbys that must acknowledge a commit may be lowered when too few standbys
 * remain.
 */
export function mayDegradeQuorum({ durability }: ClusterSpec): boolean {
  return durability.mode === "async" || durability.onQuorumLoss === "degrade";
}

/**
 * Checks whether commits that need `k` standbys would wait if only `remainingCount` were left. Stops and
 * restarts of a standby are both judged by this check.
 */
export function wouldCommitsWait(spec: ClusterSpec, k: number, remainingCount: number): boolean {
  return remainingCount < k && !mayDegradeQuorum(spec);
}

/** Checks whether a primary must stop answering reads before its successor is chosen. */
export function refusesStaleReads({ durability }: Pick<ClusterSpec, "durability">): boolean {
  return durability.mode === "quorum" && durability.staleReads === "refuse";
}

/** Checks whether standbys outside the primary's zone are preferred as synchronous standbys. */
export function prefersCrossZoneStandbys({ durability }: ClusterSpec): boolean {
  return durability.mode === "quorum" && durability.acrossZones === true;
}

/** Returns the stored form of the `quorum` settings, which omits default values. */
export function quorumWithoutDefaults({
  staleReads,
  acrossZones,
  ...rest
}: Omit<QuorumDurability, "staleReads" | "acrossZones"> & {
  readonly staleReads?: "allow" | "refuse";
  readonly acrossZones?: boolean;
}): QuorumDurability {
  return {
    ...rest,
    ...(staleReads === "refuse" ? { staleReads } : {}),
    ...(acrossZones === true ? { acrossZones } : {}),
  };
}

/** Checks whether replication is asynchronous, so that the primary needs a lease to acknowledge commits. */
export function isAsyncDurability({ durability }: ClusterSpec): boolean {
  return durability.mode === "async";
}

export interface Timing {
  /**
   * The time between two heartbeats of the Raft leader. With `isPatient`, the interval is longer while the
   * Raft group is idle (`idleHeartbeatExtraMsOf`).
   */
  readonly heartbeatMs: number;
  /**
   * A Raft follower that receives nothing from a leader starts an election after a random time between
   * `electionMsMin` and `electionMsMax`.
   */
  readonly electionMsMin: number;
  readonly electionMsMax: number;
  /** The heartbeat timeout: a member that is unresponsive for this long is suspected to have failed. */
  readonly suspectMs: number;
  /**
   * If set, `suspectMs` is tolerated for every kind of unresponsiveness, such as a stalled disk or a frozen
   * postmaster (`failover/timeouts.ts`). If absent, it is the timeout for an unresponsive host only.
   */
  readonly isPatient?: true;
  /**
   * How long the primary's lease lasts (`async` durability). If absent, the duration is derived from the
   * other times.
   */
  readonly leaseMs?: number;
}

/** The predefined timings. Each profile sets all times together, so that they fit each other. */
export const TIMING_PROFILES = {
  "lan-fast": { heartbeatMs: 50, electionMsMin: 300, electionMsMax: 500, suspectMs: 600 },
  lan: { heartbeatMs: 75, electionMsMin: 500, electionMsMax: 800, suspectMs: 1000 },
  wan: { heartbeatMs: 250, electionMsMin: 2500, electionMsMax: 4000, suspectMs: 6000 },
} as const satisfies Readonly<Record<string, Timing>>;

const DEFAULT_VOTERS_MAX = 5;

/** Returns the configured maximum number of voters, or the default. */
export function votersMaxOf(spec: ClusterSpec): number {
  return spec.consensus?.votersMax ?? DEFAULT_VOTERS_MAX;
}

export const DEFAULT_QUORUM: QuorumDurability = {
  mode: "quorum",
  synchronousStandbys: 1,
  onQuorumLoss: "block",
};

/**
 * The defaults of asynchronous replication. `maxLagBytes` is one WAL segment, which a streaming standby may
 * lack for a moment.
 */
export const DEFAULT_ASYNC: AsyncDurability = { mode: "async", maxLagBytes: 16 * 1024 * 1024 };

/** The default durability, with the timing that a member uses until it has a cluster state. */
export const DEFAULT_SPEC: ClusterSpec = {
  durability: DEFAULT_QUORUM,
  timing: TIMING_PROFILES.lan,
};

/**
 * The heartbeat timeout of a new cluster. A live migration at a large cloud provider pauses a host for up to
 * 5 s, and the host's connections need a moment to recover after that.
 */
const DEFAULT_HEARTBEAT_TIMEOUT_MS = 6_500;

/**
 * The spec of a new cluster, apart from its pool mode and `NEW_CLUSTER_CACHE`. Only the heartbeat timeout is
 * long. Raft elections stay quick, because they harm no client.
 */
export const NEW_CLUSTER_SPEC: ClusterSpec = {
  ...DEFAULT_SPEC,
  timing: { ...TIMING_PROFILES.lan, suspectMs: DEFAULT_HEARTBEAT_TIMEOUT_MS, isPatient: true },
};

/**
 * Checks that the times fit each other. For example, the election timeout must outlast five heartbeats, or a
 * single lost packet would replace the leader.
 */
export function validateTiming(timing: Timing): Result<Timing, string> {
  if (timing.electionMsMin < 5 * timing.heartbeatMs) {
    return err(
      `electionMsMin (${timing.electionMsMin}) must be at least five times heartbeatMs (${timing.heartbeatMs})`,
    );
  }
  if (timing.electionMsMax <= timing.electionMsMin) {
    return err(
      `electionMsMax (${timing.electionMsMax}) must be more than electionMsMin (${timing.electionMsMin})`,
    );
  }
  if (timing.suspectMs < 4 * timing.heartbeatMs) {
    return err(
      `suspectMs (${timing.suspectMs}) must be at least four times heartbeatMs (${timing.heartbeatMs})`,
    );
  }
  // Stored and exported specs can have any lease that is valid for the `lan` profile, so a longer
  // heartbeat timeout does not raise the minimum.
  const leaseMsMin =
    2 * Math.min(timing.suspectMs, timing.isPatient === true ? TIMING_PROFILES.lan.suspectMs : Infinity);
  if (timing.leaseMs !== undefined && timing.leaseMs < leaseMsMin) {
    const minimumText = timing.isPatient === true ? leaseMsMin : `twice suspectMs (${timing.suspectMs})`;
    return err(`leaseMs (${timing.leaseMs}) must be at least ${minimumText}`);
  }
  return ok(timing);
}

/** Returns the configured break-glass policy, or the default. */
export function breakGlassPolicyOf(spec: ClusterSpec): BreakGlassPolicy {
  return spec.breakGlass ?? DEFAULT_BREAK_GLASS;
}
