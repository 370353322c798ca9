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
 * The settings of the cluster. They are replicated, and versioned by a generation. The members' own files contain
 * none of them.
 */
export interface ClusterSpec {
  readonly durability: Durability;
  readonly timing: Timing;
  /** Absent: at most five voters. */
  readonly consensus?: ConsensusSpec;
  /** Absent: `defaultFailover`. */
  readonly failover?: FailoverSpec;
  /** Absent: the primary may be in any zone. */
  readonly placement?: PlacementSpec;
  /**
   * Rules for connections. Absent: the default rules, by which applications log in with a password (`hba-own.ts`).
   */
  readonly access?: AccessSpec;
  /** Declared roles and databases. Absent: none. */
  readonly declared?: DeclaredSpec;
  /** PostgreSQL's parameters. Absent: only PostgreSQL's own files count. */
  readonly postgres?: PostgresSpec;
  /** Absent: the members replicate from the primary, and nobody else does through a slot. */
  readonly replication?: ReplicationSpec;
  /** Standbys that may become primary read the primary's hot blocks. Absent: they do not. Level 8. */
  readonly cache?: { readonly warmStandbys: true };
  /** Absent: backups are made on request, and never removed. */
  readonly backups?: BackupsSpec;
  /** Absent: pending restarts wait for an operator. */
  readonly maintenance?: MaintenanceSpec;
  /** Absent: `DEFAULT_POOLER`. */
  readonly pooler?: PoolerSpec;
  /** Absent: `DEFAULT_BREAK_GLASS`. */
  readonly breakGlass?: BreakGlassPolicy;
  /**
   * Identity providers and client certificates for the API. Absent: only guacamole's own
   * tokens are accepted.
   */
  readonly identity?: IdentitySpec;
}

/** By the follower's name: the name of the member that it follows, or `nearest` (`upstreams.ts`). */
export type Upstreams = Readonly<Record<string, string>>;

/** How late a standby replays WAL. */
export interface Delay {
  readonly ms: number;
  /** Since 1970. It replays up to this moment at once, and stays there. Absent: it goes on, late. */
  readonly untilMs?: number;
}

/** By the standby's name. */
export type Delays = Readonly<Record<string, Delay>>;

export interface ReplicationSpec {
  /** Names of physical replication slots for others than members, sorted. Absent: none. */
  readonly slots?: readonly string[];
  /** Members keep WAL for each other: also in replication slots, or only as much as `wal_keep_size` says. Absent: as `kept-wal.ts` says. */
  readonly memberSlots?: boolean;
  /** Members that follow another member. Absent: all follow the primary. */
  readonly upstreams?: Upstreams;
  /** Standbys that replay WAL late. Absent: there are none. */
  readonly delays?: Delays;
  /** How many bytes a second a clone copies at most. Absent: as many as it can. */
  readonly cloneRateMax?: number;
}

/** The stored form, without defaults. Null: nothing differs from them. */
export function replicationWithoutDefaults({
  slots = [],
  memberSlots,
  upstreams = {},
  delays = {},
  cloneRateMax,
}: ReplicationSpec): ReplicationSpec | null {
  const said: ReplicationSpec = {
    ...(slots.length === 0 ? {} : { slots: [...new Set(slots)].sort() }),
    ...(memberSlots === undefined ? {} : { memberSlots }),
    ...(Object.keys(upstreams).length === 0 ? {} : { upstreams }),
    ...(Object.keys(delays).length === 0 ? {} : { delays }),
    ...(cloneRateMax === undefined ? {} : { cloneRateMax }),
  };
  return Object.keys(said).length === 0 ? null : said;
}

/** PostgreSQL's parameters, except for those that guacamole manages. */
export interface PostgresSpec {
  readonly parameters?: ParameterLayers;
  /**
   * `report`: ALTER SYSTEM changes of configured parameters are kept and reported. Absent: they are reverted and
   * reported.
   */
  readonly drift?: "report";
}

/** The stored form, without defaults. Null: nothing differs from them. */
export function postgresWithoutDefaults(
  parameters: ParameterLayers = {},
  drift: "correct" | "report" = "correct",
): PostgresSpec | null {
  const said: PostgresSpec = {
    ...(Object.keys(parameters).length === 0 ? {} : { parameters }),
    ...(drift === "report" ? { drift } : {}),
  };
  return Object.keys(said).length === 0 ? null : said;
}

/** The maximum number of voters. Other members are learners, and replace voters that are lost. */
export interface ConsensusSpec {
  /**
   * Odd, 1 to 7. An even number needs one more acknowledgement than the next lower odd one, and survives no more
   * failures.
   */
  readonly votersMax: number;
}

/** How acknowledged commits are protected (`roadmap/0002-failover.md`). */
export type Durability = QuorumDurability | AsyncDurability;

/**
 * A commit is acknowledged when the primary and `synchronousStandbys` standbys have flushed it. No acknowledged
 * commit is lost.
 */
export interface QuorumDurability {
  readonly mode: "quorum";
  /** k in `ANY k (…)`. If there are fewer standbys, all of them must acknowledge. */
  readonly synchronousStandbys: number;
  /**
   * What happens with fewer than k standbys left. `block`: commits wait. `degrade`: fewer standbys must acknowledge,
   * which is reported.
   */
  readonly onQuorumLoss: "block" | "degrade";
  /**
   * A primary that does not know of its replacement cannot acknowledge commits, but it answers reads with old data.
   * `refuse`: the primary needs a lease, as in `async`, and the next one is appointed only after the lease has ended.
   * So it also stops without a majority. Absent: `allow`.
   */
  readonly staleReads?: "refuse";
  /**
   * While enough standbys in other zones than the primary's are up to date, only they count, so that each commit
   * survives the loss of a zone. A member without a zone does not count as one in another zone.
   */
  readonly acrossZones?: true;
}

/**
 * The primary acknowledges commits alone, while it holds a lease. A failover may lose commits that the new primary
 * has not received. A standby that lacks more than `maxLagBytes` of the primary's last known WAL is not promoted
 * automatically.
 */
export interface AsyncDurability {
  readonly mode: "async";
  readonly maxLagBytes: number;
}

/** What happens when the primary fails. */
export interface FailoverSpec {
  /**
   * When PostgreSQL crashes: `failover` promotes another member at once. `restart` waits for the crashed server, and
   * promotes another member only if it does not come back. `auto`: `failover` with `quorum`, where nothing is lost by
   * it, otherwise `restart`.
   */
  readonly onCrash: "auto" | "failover" | "restart";
  /** How long a failover waits for a primary that may restart, after a crash or when it is heard again. */
  readonly restartMsMax: number;
  /**
   * For this long after an automatic failover, a silent primary must be silent for twice as long before the next one.
   */
  readonly calmMs: number;
  /**
   * If this many primaries in a row fail within `crashLoopMs` after their appointment, the next failover waits,
   * the longer the longer that has gone on.
   */
  readonly crashLoopCount: number;
  readonly crashLoopMs: number;
  /** If syncing a small file next to PostgreSQL's takes longer than this, the disk has stalled. */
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

/** The configured failover settings, or the defaults. */
export function failoverOf(spec: ClusterSpec): FailoverSpec {
  return spec.failover ?? defaultFailover(spec.timing);
}

/** A disk gets as much patience as its host. */
export function defaultFailover({ suspectMs, isPatient }: Timing): FailoverSpec {
  const isLonger = isPatient === true && suspectMs > DEFAULT_FAILOVER.diskStallMs;
  return isLonger ? { ...DEFAULT_FAILOVER, diskStallMs: suspectMs } : DEFAULT_FAILOVER;
}

/** The configured k. 0: asynchronous. */
export function synchronousStandbysOf({ durability }: ClusterSpec): number {
  return durability.mode === "quorum" ? durability.synchronousStandbys : 0;
}

/** Whether k may be reduced if too few standbys are left. */
export function mayDegrade({ durability }: ClusterSpec): boolean {
  return durability.mode === "async" || durability.onQuorumLoss === "degrade";
}

/** Whether a primary must stop answering reads before another one is appointed. */
export function refusesStaleReads({ durability }: Pick<ClusterSpec, "durability">): boolean {
  return durability.mode === "quorum" && durability.staleReads === "refuse";
}

/** Whether standbys in other zones are preferred as synchronous ones. */
export function isAcrossZones({ durability }: ClusterSpec): boolean {
  return durability.mode === "quorum" && durability.acrossZones === true;
}

/** The stored form, without defaults. */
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

/** Whether the primary acknowledges commits alone, under a lease. */
export function isLeased({ durability }: ClusterSpec): boolean {
  return durability.mode === "async";
}

export interface Timing {
  /** The time between two heartbeats of the Raft leader. With `isPatient` they are rarer at rest (`beatSlackMsOf`). */
  readonly heartbeatMs: number;
  /** A follower that hears nothing starts an election after a random time between these two. */
  readonly electionMsMin: number;
  readonly electionMsMax: number;
  /** A member that is silent for this long is suspected. */
  readonly suspectMs: number;
  /** `suspectMs` is the patience with every sort of silence (`failover/patience.ts`). Absent: only with that of a host. Level 7. */
  readonly isPatient?: true;
  /** How long a lease lasts (`async` durability). Absent: it follows from the other times. */
  readonly leaseMs?: number;
}

/** Each profile sets all times together, so that they fit each other. */
export const TIMING_PROFILES = {
  "lan-fast": { heartbeatMs: 50, electionMsMin: 300, electionMsMax: 500, suspectMs: 600 },
  lan: { heartbeatMs: 75, electionMsMin: 500, electionMsMax: 800, suspectMs: 1000 },
  wan: { heartbeatMs: 250, electionMsMin: 2500, electionMsMax: 4000, suspectMs: 6000 },
} as const satisfies Readonly<Record<string, Timing>>;

const DEFAULT_VOTERS_MAX = 5;

/** The configured maximum number of voters, or the default. */
export function votersMaxOf(spec: ClusterSpec): number {
  return spec.consensus?.votersMax ?? DEFAULT_VOTERS_MAX;
}

export const DEFAULT_QUORUM: QuorumDurability = {
  mode: "quorum",
  synchronousStandbys: 1,
  onQuorumLoss: "block",
};

/** `maxLagBytes` is one WAL segment, which a streaming standby may lack for a moment. */
export const DEFAULT_ASYNC: AsyncDurability = { mode: "async", maxLagBytes: 16 * 1024 * 1024 };

/** What releases before 0.5.0 began with. Every member understands it. */
export const DEFAULT_SPEC: ClusterSpec = {
  durability: DEFAULT_QUORUM,
  timing: TIMING_PROFILES.lan,
};

/** Live migrations at the large clouds pause a host for up to 5 s, and its connections need a moment after that. */
const DEFAULT_PATIENCE_MS = 6_500;

/** Elections stay quick: they harm no client. */
export const NEW_CLUSTER_SPEC: ClusterSpec = {
  ...DEFAULT_SPEC,
  timing: { ...TIMING_PROFILES.lan, suspectMs: DEFAULT_PATIENCE_MS, isPatient: true },
};

/** An election must outlast five heartbeats, or a single lost packet would replace the leader. */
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
  // Programs that are older than the patience set any lease that fits `lan`.
  const leaseMsMin =
    2 * Math.min(timing.suspectMs, timing.isPatient === true ? TIMING_PROFILES.lan.suspectMs : Infinity);
  if (timing.leaseMs !== undefined && timing.leaseMs < leaseMsMin) {
    const least = timing.isPatient === true ? leaseMsMin : `twice suspectMs (${timing.suspectMs})`;
    return err(`leaseMs (${timing.leaseMs}) must be at least ${least}`);
  }
  return ok(timing);
}

/** The configured policy, or the default. */
export function breakGlassPolicyOf(spec: ClusterSpec): BreakGlassPolicy {
  return spec.breakGlass ?? DEFAULT_BREAK_GLASS;
}
