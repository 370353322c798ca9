/**
 * Defines the status that each member publishes about its host, and the observation in which another member
 * holds that status. An epoch is one primary's term of office, and a pledge is a standby's record on disk
 * that it accepts no more WAL of an epoch.
 *
 * Statuses travel between members of different releases, so every field keeps its spelling, and the previous
 * release omits the fields that it does not know. An optional field of the type `true` is absent where it
 * would be false.
 */

import type { Epoch, LogIndex, MemberId, TimelineId } from "../base/ids.ts";
import { type Lsn, mayBeInsideRecord, type Position } from "../base/lsn.ts";
import { isSameAddress } from "../base/same-address.ts";
import type { ExistingData } from "./adopt/existing-data.ts";
import type { ArchiveStatus } from "./backup/archive.ts";
import type { BackupToolReport } from "./backup/backup-tool.ts";
import type { RetentionWarning } from "./backup/expiry.ts";
import type { ManualRestore } from "./backup/restore.ts";
import type { CancelHoldStatus } from "./failover/held-cancels.ts";
import type { HooksStatus } from "./failover/hooks-status.ts";
import type { FailbackWait } from "./failover/placement.ts";
import type { SyslogStatus } from "./history/syslog-status.ts";
import type { CertificatesStatus } from "./identity/certificates-status.ts";
import type { PodStatus } from "./kubernetes/pod.ts";
import type { UpgradeReport } from "./major-upgrade/major-upgrade.ts";
import type { FormerMembersReport } from "./members/former-clusters.ts";
import type { HostShutdownStatus } from "./members/host-shutdown.ts";
import type { MonitoringReport } from "./monitoring/receivers.ts";
import type { StandbyLimit } from "./parameters/parameter-rules.ts";
import type { PoolerStatus } from "./pooler/pooler.ts";
import type { CopyProblem } from "./replication/copy-status.ts";
import type { DelayedStatus } from "./replication/delayed-status.ts";
import type { CacheStatus } from "./replication/hot-blocks.ts";
import type { LogicalStatus } from "./replication/logical-slots.ts";
import type { ObservedRestorePause, SubscriptionRef } from "./replication/paused-subscriptions.ts";
import type { IdentityMismatches } from "./replication/replica-identity.ts";
import type { SlotsStatus } from "./replication/replication-slots.ts";
import type { RetainedWalReport } from "./replication/retained-wal.ts";
import type { NamedSlot } from "./replication/slot-advice.ts";
import type { SubscriptionProblem } from "./replication/subscriptions.ts";
import type { BreakGlassStatus } from "./roles/break-glass.ts";
import type { DeclaredItem, RestoredRole } from "./roles/catalog.ts";
import type { SyncStandbysId } from "./safety/epoch-state.ts";
import type { Ancestor, TimelineEpoch } from "./safety/timelines.ts";
import type { LinkStatus, RivalSite } from "./site/link.ts";
import type { ReadinessStatus } from "./site/readiness-results.ts";
import type { SourceStatus } from "./site/standby-cluster.ts";
import type { ConnectionFailures } from "./status/connection-failures.ts";
import type { ConnectionShortages } from "./status/connection-shortage.ts";
import type { DatabasesStatus } from "./status/database-problems.ts";
import type { LowDisk } from "./status/disk-space.ts";
import type { LockWait, Obstacles } from "./status/obstacles.ts";
import type { ProgressReport } from "./status/progress-report.ts";
import type { ReadOnlyDefaults } from "./status/read-only.ts";
import type { LastingRefusal } from "./status/refusal.ts";
import type { StartReport } from "./status/start-failure.ts";

/**
 * The status that a member reports. It is sent to other members as JSON and held in memory. It is never
 * written to the Raft log, which contains only decisions.
 */
export interface MemberStatus
  extends FormerMembersReport,
    RetainedWalReport,
    StartReport,
    BackupToolReport,
    MonitoringReport,
    ReadinessStatus {
  readonly memberId: MemberId;
  /**
   * An id that changes with each start of the member process, so that a status from an earlier process can be
   * dropped.
   */
  readonly bootId: string;
  /** A number that increases with each start of the member process. */
  readonly life: number;
  /** A number that increases with each status of one member process. */
  readonly sequence: number;
  /** An index that the Raft log on the member's disk has reached at least. */
  readonly logIndex: LogIndex;
  readonly postgres: PostgresStatus;
  /**
   * The supervisor's fencing state, including its pledge, which is its record on disk that it accepts no more
   * WAL of a former primary.
   */
  readonly promises: FencingState;
  /** True if a clone has replaced the data directory, and the old data is still retained. */
  readonly isRebuilt: boolean;
  /**
   * True if this member's data was restored to an earlier time. Such data is no evidence of which commits
   * were acknowledged, and is used only if an operator accepts the loss of all later commits.
   */
  readonly isRestored?: true;
  /** Set if evidence on the host shows that the data directory does not hold the data that the member had. */
  readonly foundRestore?: ManualRestore;
  /**
   * The bounds on the end of the WAL, as read from the WAL files. They are set only while PostgreSQL itself
   * cannot report where its WAL ends, and may be unknown even then.
   */
  readonly reach?: WalEndBounds;
  /** When the supervisor has seen a server on the data volume. Absent if no server was seen yet. */
  readonly presence?: VolumePresence;
  /** The progress of long work that is running on this member, such as a clone. Null if there is none. */
  readonly work: WorkProgress | null;
  /** Set if a clone or a rewind keeps failing. */
  readonly copyTrouble?: CopyProblem;
  /**
   * The progress of a checkpoint, shutdown, recovery or promotion that takes long. Absent if there is none.
   */
  readonly headway?: ProgressReport;
  /** A code for what the member is doing or waiting for (`decision/reasons.ts`). */
  readonly reason: string;
  readonly detail: string | null;
  /**
   * What the leader is doing or waiting for, as a code and a sentence. Null if this member is not the leader.
   */
  readonly leading: LeaderActivity | null;
  /** The version of the guacamole binary. */
  readonly version: string;
  /** The version and commit of the guacamole binary. */
  readonly release: string;
  /**
   * The status of the supervisor, the process that runs PostgreSQL and continues without the member. Absent
   * if there is none, or if it is unknown.
   */
  readonly supervisor?: SupervisorStatus;
  /** The highest feature level that this binary understands. */
  readonly featureLevel: number;
  /**
   * When this host first ran a release with its present `featureLevel`, in milliseconds since 1970. The value
   * is 0 if the host has had that level from the start.
   */
  readonly upgradedAtMs: number;
  /**
   * The kernel's state of the postmaster process. Null if there is no postmaster, and absent if the state is
   * unknown.
   */
  readonly postmasterState?: PostmasterState | null;
  /** For how long the supervisor or PostgreSQL has not answered the member. Absent if both answer. */
  readonly unansweredMs?: number;
  /**
   * The epoch whose lease has expired on this host, so that the supervisor stopped PostgreSQL. Absent if no
   * lease has expired.
   */
  readonly leaseEndedIn?: Epoch;
  /** For how long the appointed primary has served no clients. Absent if it serves clients, or never did. */
  readonly downMs?: number;
  /**
   * The time since this member process found PostgreSQL cleanly stopped, or saw the shutdown of its host stop
   * the primary. Absent if neither happened, or if the member has seen a primary run since.
   */
  readonly afterCleanStopMs?: number;
  /** The settings that make new sessions read-only. Absent if there are none, or if that is unknown. */
  readonly readOnly?: ReadOnlyDefaults;
  /** The disks that PostgreSQL uses, as the supervisor reports them. Absent if unknown. */
  readonly disks?: readonly DiskStatus[];
  /** The file systems of this host that are full or nearly full. Absent if there are none. */
  readonly lowDisks?: readonly LowDisk[];
  /** The results of the member's test connections and test writes. Absent while no tests run. */
  readonly checks?: HealthCheckStatus;
  /** Whether each database can be used on this host. Absent if no database was tested yet. */
  readonly databases?: DatabasesStatus;
  /** The parameters with a pending restart. Absent if none are known. */
  readonly pendingRestart?: readonly string[];
  /**
   * True if the server admits no superuser, so that `pendingRestart` is current only for the parameters of
   * `limits`.
   */
  readonly isPendingRestartPartial?: true;
  /**
   * The settings in the host's configuration file that have no effect, each as a clause about the member that
   * gives the reason. Absent if all settings are in effect.
   */
  readonly notInForce?: readonly string[];
  /**
   * The keys of the host's configuration file whose paths lie inside PostgreSQL's data directory. Absent if
   * there are none.
   */
  readonly keysInData?: readonly string[];
  /** Why this member cannot connect to other members. Absent if no connection fails. */
  readonly connectionFailures?: ConnectionFailures;
  /** The directory with the logs of PostgreSQL and the pooler. Witnesses omit it. */
  readonly stateDirectory?: string;
  /**
   * Why the member cannot log in to PostgreSQL as superuser. Absent if the login works, or if that is
   * unknown.
   */
  readonly entry?: SuperuserLoginProblem;
  /** The few unused replication slots that retain the most WAL. Absent if no unused slot retains WAL. */
  readonly idleSlots?: readonly IdleSlot[];
  /**
   * The replication slots that PostgreSQL has invalidated, except the slots of members. Absent if there are
   * none.
   */
  readonly lostSlots?: readonly NamedSlot[];
  /**
   * The state of the declared replication slots, and of slots that are to be dropped. Absent if there are
   * none, or if their state is not known yet.
   */
  readonly slots?: SlotsStatus;
  /**
   * The state of logical replication slots, and of the mechanism that preserves them across a failover.
   * Absent if there is no logical replication, or if its state is not known yet.
   */
  readonly logical?: LogicalStatus;
  /**
   * True during an adoption, until the primary's subscriptions wait for the synchronous standbys. No standby is
   * adopted or cloned meanwhile, so that no failover can come first.
   */
  readonly hasUncheckedSubscriptions?: true;
  /** How far the WAL archive is complete. Absent if there is no archive, or if its state is not known yet. */
  readonly archive?: ArchiveStatus;
  /**
   * Why old backups or WAL are not being removed. Only the leader reports this, and only if something is
   * wrong.
   */
  readonly retention?: readonly RetentionWarning[];
  /** Set if the WAL archive refuses files. Absent if archiving works, or if there is no archive. */
  readonly archiveFailure?: ArchiveFailure;
  /**
   * An id of the running PostgreSQL server, which changes with each start. Absent if no server runs, or if
   * that is unknown.
   */
  readonly instance?: string;
  /**
   * The present values of the parameters that must be at least as high on a standby as on its primary, such
   * as `max_connections`, and their values after a restart.
   */
  readonly limits?: SharedLimitValues;
  /**
   * The time of this status by the host's clock, which the leader returns when it grants a lease. Only a
   * primary that uses a lease sends it.
   */
  readonly leaseStampMs?: number;
  /** The status of this host's hook programs. Absent if the host has none. */
  readonly hooks?: HooksStatus;
  /** The major version of PostgreSQL. Absent if unknown. */
  readonly postgresMajor?: number;
  /** The version of PostgreSQL that a restart would start, such as `17.6`. Absent if unknown. */
  readonly installedVersion?: string;
  /**
   * True if this minor version of PostgreSQL may acknowledge commits without waiting for standbys just after
   * a start. A primary with synchronous standbys is then not restarted in place.
   */
  readonly mayStartAlone?: true;
  /**
   * True if the member needs a clone, because its data is damaged or was removed to free disk space.
   * `postgres` may still describe the former data.
   */
  readonly awaitsClone?: true;
  /** Set on a standby whose promotion would have to wait for a checkpoint that proves its rule (F29). */
  readonly isRuleUnproven?: true;
  /** Absent if the supervisor does not answer. */
  readonly cancelHold?: CancelHoldStatus;
  /**
   * Set while the supervisor makes a WAL file that this server needs to serve a standby
   * (`postgres/wal/brief-timelines.ts`).
   */
  readonly isCopyingWal?: true;
  /**
   * The state of the old data directory while a clone is being made next to it. `postgres` is `starting`
   * meanwhile.
   */
  readonly besideClone?: PostgresStatus;
  /**
   * Which client authentication rules are in effect. Absent if only the default rules are configured and in
   * effect.
   */
  readonly access?: AccessStatus;
  /** The state of break-glass access on this member. Absent if there is none, and was none recently. */
  readonly breakGlass?: BreakGlassStatus;
  /** The state of the declared roles and databases. Only a primary reports it. */
  readonly declared?: DeclaredObjectsStatus;
  /** The problems that block applications although PostgreSQL runs. Absent if none are known. */
  readonly obstacles?: Obstacles;
  /**
   * Set if the primary has too few free WAL senders or connections for the members. Only a primary reports
   * it.
   */
  readonly crowding?: ConnectionShortages;
  /**
   * The standbys that stream, but whose PostgreSQL keeps failing to answer at its advertised address. Only a
   * primary reports them.
   */
  readonly unreachableStandbyIds?: readonly MemberId[];
  /**
   * Why the member may miss a pooled client's failed `DEALLOCATE` in PostgreSQL's log. Only a primary reports
   * it. Absent if the member misses none, or does not watch the log.
   */
  readonly unwatched?: string;
  /**
   * When this primary last listed the blocks in its buffer cache that standbys should preload, by its wall
   * clock. Absent if it has no such list.
   */
  readonly hotBlocksAt?: string;
  /**
   * How many of the blocks that the primary has listed for preloading this standby has in memory. Absent if
   * the standby has no such list to read.
   */
  readonly cache?: CacheStatus;
  /** The member's background loops that have been failing for a while. Absent if there are none. */
  readonly failingLoops?: readonly { readonly name: string; readonly problem: string }[];
  /** The state of forwarding the audit trail to syslog. Absent if syslog is not configured. */
  readonly syslog?: SyslogStatus;
  /**
   * What this member of a standby cluster has observed of the remote primary. Absent if the member is not
   * probing the remote primary at present.
   */
  readonly source?: SourceStatus;
  /** The state of the link to another site. Only the leader of a linked cluster reports it. */
  readonly link?: LinkStatus;
  /**
   * The formerly linked sites that may still accept writes. Only the leader reports them. Absent if none is
   * known.
   */
  readonly rivalSites?: readonly RivalSite[];
  /** This host's progress in a major upgrade. Absent if the host takes part in none. */
  readonly upgrade?: UpgradeReport;
  /**
   * The status of this host's PgBouncer. Absent if the host's configuration file has no `[pooler]` section.
   */
  readonly pooler?: PoolerStatus;
  /** Set while the member's host or pod is shutting down. */
  readonly ending?: HostShutdownStatus;
  /**
   * The status of the member's Kubernetes pod. Absent if the host's configuration file has no `[kubernetes]`
   * section.
   */
  readonly pod?: PodStatus;
  /** True if the host's configuration file has the tag that directs readers to other standbys. */
  readonly isNoLoadBalance?: true;
  /** When this member's certificates expire. */
  readonly certificates?: CertificatesStatus;
  /**
   * The newest set of synchronous standbys that this member knew when it created the status. Whatever the
   * status reports about `synchronous_standby_names` refers to that set. Absent if there is no primary.
   */
  readonly cohortKnown?: SyncStandbysId;
  /** The newest version of the spec that is completely applied on this member. Absent if none is yet. */
  readonly spec?: AppliedSpecVersion;
  /** The lease under which PostgreSQL may run as primary. Absent or null if there is no lease. */
  readonly lease?: { readonly epoch: Epoch; readonly remainingMs: number } | null;
}

/** The position at which a member's WAL ends at the latest, according to its WAL files. */
export interface WalEndBounds extends Position {
  /**
   * A position on the same timeline up to which the member certainly has complete WAL records. Absent if the
   * files do not show one.
   */
  readonly wholeLsn?: Lsn;
  /**
   * True if `pg_resetwal`, or a manual start with `wal_level = minimal`, has produced an end of WAL that no
   * standby can reach.
   */
  readonly isReset?: true;
}

/**
 * The times at which a supervisor has seen a server run on the data volume, by the host's wall clock. They
 * help to recognize a volume that was restored from a snapshot.
 */
export interface VolumePresence {
  readonly seenAtMs: number;
  /** The periods in which no supervisor saw a server on the volume. */
  readonly gaps: readonly (readonly [fromMs: number, toMs: number])[];
}

/** Describes why PostgreSQL refuses the member's superuser login. */
export interface SuperuserLoginProblem {
  /** PostgreSQL's error message. */
  readonly why: string;
  /** How an operator can repair the login. */
  readonly remedy: string;
}

/**
 * The WAL file that cannot be archived. `lastTakenAt` is the time of the last successful archiving in seconds
 * since 1970, or null if there was none.
 */
export interface ArchiveFailure {
  readonly wal: string;
  readonly lastTakenAt: number | null;
  /** True if the file has waited for minutes although PostgreSQL has counted no failure. */
  readonly isStalled?: boolean;
}

/** A replication slot that nothing uses, but that retains WAL. */
export interface IdleSlot extends NamedSlot {
  readonly keptBytes: number;
}

export interface SupervisorStatus {
  /** The version and commit of the supervisor's binary, if known. */
  readonly release: string;
  /**
   * Why a supervisor of another release, or with other settings, has not been replaced, and what to do about
   * it. Absent if the supervisor is up to date, or is being replaced.
   */
  readonly whyKept?: string;
}

/** Identifies the version of the spec that a member has applied. */
export interface AppliedSpecVersion {
  readonly generation: number;
  /**
   * The checksum of the newest stored version of the spec, up to `generation`. Null if no version is stored.
   */
  readonly checksum: string | null;
}

/**
 * The value of each parameter that must be at least as high on a standby as on its primary, such as
 * `max_connections`: `running` at present, and `wanted` after a restart. `MemberStatus` has these values only
 * once the running server has reported them, which shows that `pendingRestart` comes from the same server.
 */
export type SharedLimitValues = Readonly<
  Record<
    StandbyLimit,
    {
      readonly running: number;
      readonly wanted: number;
      /**
       * How much of the limit a restarted server would need at once, which is the number of prepared
       * transactions for `max_prepared_transactions`. Absent or null if nothing is needed, or if that is
       * unknown.
       */
      readonly inUse?: number | null;
    }
  >
>;

/**
 * The client authentication rules on a member. The revisions are those of `AccessSpec`, and null means the
 * default rules.
 */
export interface AccessStatus {
  /** The revision of the rules that PostgreSQL uses. */
  readonly revision: number | null;
  /** The revision of the rules that the member last tried to apply. */
  readonly askedRevision?: number | null;
  /** Why the configured rules are not known to be in effect. */
  readonly problem: string | null;
  /** True if PostgreSQL rejects the rules and has a narrower form of them, which refuses some applications. */
  readonly isPartial?: boolean;
}

/**
 * How many declared roles and databases differ on this primary from one revision of their declaration,
 * counted by the kind of difference.
 */
export interface DeclaredObjectsStatus {
  readonly revision: number | null;
  readonly impossible: number;
  readonly drift: number;
  readonly pending: number;
  /** The first few objects that `impossible` and `drift` count, and the number of further ones. Absent if there are none. */
  readonly differing?: { readonly first: readonly DeclaredItem[]; readonly unnamed: number };
  /** The first few restored roles, and the number of further ones. `drift` counts none of them. Absent if there are none. */
  readonly restoredRoles?: { readonly first: readonly RestoredRole[]; readonly unnamed: number };
  /**
   * The subscriptions, declared or not, that were paused after a restore and are recorded as paused in the
   * data. Absent if there are none.
   */
  readonly pausedSubscriptions?: readonly SubscriptionRef[];
  /** The declared logical slots that the primary once had or should have had, and lacks. Absent if there are none. */
  readonly missingSlots?: readonly string[];
  /** The first few problems with subscriptions. Absent if there are none. */
  readonly subscriptionTroubles?: readonly SubscriptionProblem[];
  /**
   * The published tables that refuse UPDATE or DELETE, from the first few databases. Absent if there are
   * none.
   */
  readonly refusals?: readonly IdentityMismatches[];
}

/**
 * The kernel's state of the postmaster. It is `stopped` after a SIGSTOP or under a debugger, and
 * `uninterruptible` while it waits for a disk.
 */
export type PostmasterState = "running" | "stopped" | "uninterruptible";

/**
 * The health of the disk under a directory that PostgreSQL needs. The supervisor tests the disk by writing
 * and syncing a small file.
 */
export interface DiskStatus {
  /**
   * Which directory was tested: the data directory, the WAL directory, or the supervisor's state directory.
   */
  readonly place: "data" | "wal" | "state";
  /** The duration of the last finished disk test. */
  readonly lastSyncMs: number | null;
  /**
   * For how long the present disk test has been waiting, or all tests have failed. Null if the last test
   * succeeded and no test has been running for a tenth of a second.
   */
  readonly pendingMs: number | null;
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** True if the disk has no space for the test file. */
  readonly isFull: boolean;
  /** True if the disk tests do not hang, but fail with an error other than a full disk. */
  readonly isRefusing?: true;
}

/**
 * The evidence that a stalled or full disk keeps PostgreSQL from working, and for how long it has lasted
 * (`agent/status/disk-impairment-watch.ts`).
 */
export interface DiskImpairment {
  /**
   * With `test`, the test logins or commits do not succeed. With `waits`, a client's statement or login keeps
   * waiting. With `rollbacks`, transactions keep being rolled back.
   */
  readonly sign: "test" | "waits" | "rollbacks";
  readonly forMs: number;
}

/**
 * The results of the member's health tests of PostgreSQL. A duration is null if its test succeeds, or does
 * not run at present.
 */
export interface HealthCheckStatus {
  /** For how long new test connections, which are made like a client's, have been failing. */
  readonly connectionFailingMs: number | null;
  /** For how long small test writes to the primary's WAL have been failing. */
  readonly writeFailingMs: number | null;
  /** For how long the kernel has shown the postmaster process as stopped. */
  readonly postmasterStoppedMs: number | null;
  /**
   * How a stalled or full disk affects this primary. Null if PostgreSQL works despite such a disk, and absent
   * if the server is not a primary with such a disk.
   */
  readonly hindrance?: DiskImpairment | null;
  /**
   * Why and for how long PostgreSQL has been refusing new sessions. Absent if it refuses nobody, or only the
   * member's own roles.
   */
  readonly refusal?: LastingRefusal;
  /** Set while the tests wait for a lock, which is not treated as a failure. */
  readonly lockWait?: LockWait;
  /**
   * How long ago this standby last accepted a new test session, and how far it had replayed before that.
   * Absent if it has accepted none.
   */
  readonly admitted?: { readonly agoMs: number; readonly replayedLsn: Lsn };
  /**
   * True if this standby has WAL to replay but has replayed none for a while, and no pause, query or delay is
   * the cause.
   */
  readonly isReplayStuck?: true;
  readonly detail: string | null;
}

/** The leader's latest decisions about the cluster and about the Raft voters. */
export interface LeaderActivity {
  readonly reason: string;
  readonly text: string;
  /** For how long `reason` has been unchanged. The value may be capped at five seconds. */
  readonly heldMs: number;
  /** The leader's latest decision about the voters. Absent if it has made none yet. */
  readonly voters?: { readonly reason: string; readonly text: string };
  /** What the primary's failback to its preferred zone is waiting for. Absent if no failback is waiting. */
  readonly returnWaits?: FailbackWait;
  /** The member that will be appointed once it has shown that it can replay its WAL. */
  readonly awaitedId?: MemberId;
}

/**
 * The epochs that the supervisor has written to disk, and never goes back on (invariant F3 in
 * `roadmap/0002-failover.md`). The status field and the file that hold this state are named `promises`.
 */
export interface FencingState {
  /** The newest epoch that the supervisor has seen. The supervisor refuses requests for older epochs. */
  readonly newestEpoch: Epoch;
  /** The supervisor has pledged to receive no more WAL of this epoch or an older one. */
  readonly pledgedEpoch: Epoch;
  /** The newest epoch in which this data directory received or wrote WAL. */
  readonly walEpoch: Epoch;
  /**
   * The epochs that wrote the timelines in this data directory's history (`cluster/safety/timelines.ts`).
   */
  readonly timelines: readonly TimelineEpoch[];
  /**
   * The id of the data directory that this state describes. The directory's marker file has the same id.
   * Absent if the directory has no WAL yet.
   */
  readonly dataId?: string;
  /** The ids of the latest data directories that clones have replaced. Absent if there are none. */
  readonly formerDataIds?: readonly string[];
}

export interface WorkProgress {
  readonly kind: "initdb" | "clone" | "rewind" | "start" | "stop";
  readonly phase: string;
  readonly doneBytes: number | null;
  readonly totalBytes: number | null;
  /** The time since the copying started. Absent if nothing is being copied. */
  readonly copyingMs?: number;
  /** For how long the program of a clone or a rewind has made no progress. Absent if no such program runs. */
  readonly stillMs?: number;
}

/** The state of a member's PostgreSQL. */
export type PostgresStatus =
  /** The supervisor does not answer, so nothing is known for certain. */
  | {
      readonly kind: "unknown";
      readonly detail: string;
      /**
       * The state that a client still sees through SQL. No decision may depend on it, because the host's
       * fencing state is unknown.
       */
      readonly bySql?: StandbyStatus | PrimaryStatus;
    }
  /** This member has no PostgreSQL. */
  | { readonly kind: "witness" }
  /** The data directory is missing or empty. */
  | { readonly kind: "absent" }
  /**
   * The data directory has contents that do not belong to this cluster. guacamole never changes such
   * contents.
   */
  | { readonly kind: "foreign"; readonly detail: string; readonly existing?: ExistingData }
  /** The data directory belongs to this cluster, and no server runs on it. */
  | {
      readonly kind: "stopped";
      readonly systemIdentifier: string;
      readonly timeline: TimelineId;
      readonly checkpointLsn: Lsn;
      /** True after a shutdown checkpoint (`shut down` or `shut down in recovery`). */
      readonly isClean: boolean;
      /**
       * True if the server shut down as a primary (`shut down`), so that the checkpoint at `checkpointLsn` is
       * its very last WAL record. Absent if it did not, or if that is unknown.
       */
      readonly isFinal?: boolean;
    }
  /** The server runs, but does not accept connections yet. */
  | {
      readonly kind: "starting";
      readonly detail: string;
      /**
       * What the standby must replay before it accepts connections. Absent if that is unknown, or if the
       * server is in crash recovery with its own WAL.
       */
      readonly recovery?: RecoveryToConsistency;
      /**
       * True if the server has replayed all the WAL that it has, and receives no more. Absent if it is making
       * progress, or if that is unknown.
       */
      readonly isWaitingForWal?: true;
    }
  /** The server accepted connections before, but does not answer now. */
  | { readonly kind: "unresponsive"; readonly detail: string }
  | StandbyStatus
  | PrimaryStatus;

/** What a standby must replay before it accepts connections. */
export interface RecoveryToConsistency {
  /**
   * The position at which the data becomes consistent. The data files may contain any change up to this
   * position, and none beyond it.
   */
  readonly consistentAt: Position;
  /** The newest timeline whose history file is in the data directory. */
  readonly newestTimeline: TimelineId;
  /** True if the server is known to run with a replay delay or a recovery target. */
  readonly isLate?: true;
}

/** What the statuses of a primary and of a standby have in common. */
interface RunningServerStatus extends ObservedRestorePause {
  readonly systemIdentifier: string;
  readonly timeline: TimelineId;
  /** When the server started, by its host's wall clock. Absent if unknown. */
  readonly startedAtMs?: number;
  /** The running server's version, such as `17.5`. Absent if it has not been read through SQL. */
  readonly version?: string;
  /**
   * True if data checksums are off. Use `status/checksums.ts` to read this field, because its absence does
   * not always mean that they are on.
   */
  readonly lacksChecksums?: true;
  /** True if the server admits no application, because it may show commits that no standby has confirmed. */
  readonly isClosed?: true;
}

export interface StandbyStatus extends RunningServerStatus {
  readonly kind: "standby";
  /** The start of the oldest WAL that the standby still has. Absent if unknown. */
  readonly walFromLsn?: Lsn;
  /**
   * The end of the WAL that a promotion would keep, unless `isReplayingOwnWal` is set. Without a WAL
   * receiver, this is the end of a complete record.
   */
  readonly receivedLsn: Lsn;
  readonly replayedLsn: Lsn;
  /**
   * When the last replayed transaction ended, by the primary's wall clock. Absent if none was replayed since
   * the server started.
   */
  readonly replayedAtMs?: number;
  /**
   * The speed of replay (`failover/replay-forecast.ts`). `bytesPerSecond` is null if the rate is unknown, and
   * the field is absent if nothing is known.
   */
  readonly pace?: { readonly bytesPerSecond: number | null; readonly isSlow?: true };
  readonly walReceiver: WalReceiver | null;
  /**
   * For how long the standby has received no WAL although it could have accepted some. The value is 0 while
   * the standby waits for its own replay or disk, and for a moment after contact with its upstream returns.
   * Absent while the stream works.
   */
  readonly unfedMs?: number;
  /**
   * True if the server has not yet replayed all the WAL that it had at its start. Until then it receives
   * nothing, and `receivedLsn` is the progress of the replay, not the end of its WAL.
   */
  readonly isReplayingOwnWal?: true;
  /**
   * The position of a damaged WAL record. The standby has confirmed WAL up to `receivedLsn`, but a promotion
   * would keep only the WAL before this record. Absent if no damage is known.
   */
  readonly damagedAtLsn?: Lsn;
  /**
   * True if the standby has pledged, and neither its replay nor its files have shown yet that a promotion
   * would reach `receivedLsn`.
   */
  readonly isReplayUnproven?: true;
  /** True if a query blocks replay (`max_standby_streaming_delay`). */
  readonly isHeldUp?: true;
  /** True if the session that blocks replay ignores PostgreSQL's signals, so that no setting limits the wait. */
  readonly hasStuckReader?: true;
  /**
   * True if replay is paused, by a user (`pg_wal_replay_pause`) or by PostgreSQL (`recovery_target_action`).
   */
  readonly isPaused?: true;
  /**
   * Set if the standby has logical slots. The value is `copies` if at least one was synchronized from a
   * primary, and `own` otherwise.
   */
  readonly logicalSlots?: "own" | "copies";
  /** The state of a delayed standby. Absent if the standby replays WAL at once. */
  readonly late?: DelayedStatus;
  /** True if the server was signalled to promote, so that it may have created its newest timeline itself. */
  readonly isPromoting?: true;
  /**
   * Why the standby accepts no sessions. If set, this status was derived from the server's files and
   * processes instead of SQL. A promotion makes the server accept sessions.
   */
  readonly whyShut?: string;
  /** Set together with `whyShut` if the standby has not refused a session, but has only failed to answer. */
  readonly isMute?: true;
}

export interface WalReceiver {
  /** The host:port of the server from which the standby streams. */
  readonly upstream: string;
  /**
   * The WAL receiver's status. It is `streaming` while WAL is received, and `starting`, `waiting` or the like
   * before that. guacamole reports `silent` once the upstream has been unresponsive for longer than the
   * heartbeat timeout.
   */
  readonly status: string;
  /**
   * For how long the upstream has been unresponsive, or has not sent WAL that it has. An open connection
   * proves nothing, because a dead host does not close its connections. Absent if the upstream has responded
   * recently, even if the stream is idle.
   */
  readonly silentMs?: number;
  /**
   * The probe's raw observation of a stream that delivers nothing: for how long, and whether replay is
   * waiting for more WAL. `StreamWatch` evaluates this field and removes it.
   */
  readonly quiet?: { readonly forMs: number; readonly isReplayed: boolean };
}

export interface PrimaryStatus extends RunningServerStatus {
  readonly kind: "primary";
  /** The result of `pg_current_wal_flush_lsn()`. */
  readonly writtenLsn: Lsn;
  /**
   * The position at which the primary started a new segment after files had vanished from its `pg_wal` (see
   * `Reign.doubtedLsn`). Absent if this process has seen no file vanish.
   */
  readonly doubtedLsn?: Lsn;
  /** The earlier timelines, oldest first, each with its last position. */
  readonly ancestors: readonly Ancestor[];
  /**
   * A fingerprint of the timeline's first WAL record. It identifies the timeline, because another server may
   * have a timeline with the same number. Absent if unknown.
   */
  readonly timelineMark?: string;
  /**
   * The shutdown checkpoint from which the primary was last restarted in place. Absent if there was no such
   * restart in this epoch, or if that is unknown.
   */
  readonly restartedAtLsn?: Lsn;
  /**
   * The timeline of the latest checkpoint in the control file. `pg_rewind` requires this to be the primary's
   * present timeline.
   */
  readonly checkpointTimeline: TimelineId;
  readonly synchronous: SynchronousStatus;
  readonly standbys: readonly StandbyConnection[];
  /** Whether the roles for replication and for `pg_rewind` exist. */
  readonly isProvisioned: boolean;
  /**
   * For how long the oldest commit has been waiting for standbys. Null if no commit is waiting, and absent if
   * that is unknown.
   */
  readonly commitWaitMs?: number | null;
  /** True if the server has been primary long enough for standbys to connect. */
  readonly isEstablished?: true;
  /**
   * The start of the oldest WAL that the primary still has. A standby that needs older WAL must fetch it from
   * the archive, or be cloned. Absent if unknown.
   */
  readonly walFromLsn?: Lsn;
  /**
   * The first few roles and databases whose settings lower `synchronous_commit`, so that their commits do not
   * wait for a standby. A failover may lose these commits. Absent if there are none.
   */
  readonly unguarded?: readonly string[];
}

/** The value of `synchronous_standby_names` in effect on the primary, and since when. */
export interface SynchronousStatus {
  /** The value as the server shows it. An empty value means asynchronous replication. */
  readonly names: string;
  /**
   * A WAL position of the primary that is not earlier than the moment when `names` was first seen in effect.
   */
  readonly sinceLsn: Lsn;
}

/** A row of `pg_stat_replication`. */
export interface StandbyConnection {
  /** The process id of the WAL sender. */
  readonly pid: number;
  readonly name: string;
  /** The WAL sender's state: `startup`, `catchup`, `streaming`, `backup` or `stopping`. */
  readonly state: string;
  readonly flushedLsn: Lsn | null;
  readonly replayedLsn: Lsn | null;
  /** The standby's `sync_state`: `async`, `potential`, `sync` or `quorum`. */
  readonly syncState: string;
  /** True if the standby streams through a replication slot. */
  readonly usesSlot?: true;
  /**
   * For how long the standby has flushed nothing although it lacks WAL. Absent if it flushes, or if that is
   * unknown.
   */
  readonly stuckMs?: number;
  /**
   * True if a commit would have waited too long for this standby, at present or a few seconds ago. Absent if
   * the standby keeps up, or if that is unknown.
   */
  readonly isSlow?: true;
  /**
   * The address and role of each other connection with the same `application_name`. PostgreSQL attributes
   * acknowledgements by name, so they could come from any of these connections. Absent if there are none.
   */
  readonly rivals?: readonly string[];
}

/**
 * A row of `pg_stat_replication` as a single query returns it, with the details that distinguish connections
 * of the same name.
 */
export interface WalSender extends Omit<StandbyConnection, "stuckMs" | "isSlow" | "rivals"> {
  readonly pid: number;
  /** The role with which the client logged in. */
  readonly role: string;
  readonly client: string;
  /** A value that changes whenever the standby replies. Null if the standby has not replied yet. */
  readonly replied: string | null;
}

/** A member's status as another member has received it. All times are by the *receiver's* monotonic clock. */
export interface Observation {
  readonly status: MemberStatus;
  /**
   * The latest time at which the status was known to be true, which is its arrival time minus the age that
   * the sender reported.
   */
  readonly statusAtMs: number;
  /** The time of the last contact with the member, even if that was only a reply to a heartbeat. */
  readonly heardAtMs: number;
  /** Whether the connection to the member is open. It is false after the connection was reset or refused. */
  readonly isConnected: boolean;
  /**
   * True if the connection broke after this status arrived, so that the member process may have restarted
   * since.
   */
  readonly isPast?: boolean;
  /** True if the member has closed its connection cleanly, and has not opened another one since. */
  readonly hasHungUp?: true;
}

/**
 * The status fields of a standby that still replays its own WAL. They include a made-up WAL receiver, so that
 * a decision that waits for the end of the stream does not take the replay position for the end of the WAL.
 */
export const REPLAYING_OWN_WAL = {
  isReplayingOwnWal: true,
  walReceiver: { upstream: "", status: "starting" },
} as const satisfies Partial<StandbyStatus>;

/**
 * Returns the server's state as clients see it. If the supervisor does not answer but PostgreSQL does, that
 * is the state read through SQL.
 */
export function asSeenByClients(postgres: PostgresStatus): PostgresStatus {
  return postgres.kind === "unknown" ? (postgres.bySql ?? postgres) : postgres;
}

/** Checks whether the server accepted SQL sessions at the last probe. */
export function acceptsSessions(postgres: PostgresStatus | undefined): boolean {
  return postgres?.kind === "primary" || (postgres?.kind === "standby" && postgres.whyShut === undefined);
}

/**
 * Checks whether the standby is receiving WAL from `upstream` (host:port). An open connection alone proves
 * nothing, because a dead host does not close its connections.
 */
export function isReceivingFrom({ walReceiver }: StandbyStatus, upstream: string): boolean {
  return (
    walReceiver !== null &&
    isSameAddress(walReceiver.upstream, upstream) &&
    walReceiver.status === "streaming" &&
    walReceiver.silentMs === undefined
  );
}

/** Returns the end of the WAL that a member has, or null if that cannot be known at present. */
export function positionOf(postgres: PostgresStatus): Position | null {
  if (postgres.kind === "standby" && postgres.isReplayingOwnWal !== true)
    return { timeline: postgres.timeline, lsn: postgres.receivedLsn };
  if (postgres.kind === "primary") return { timeline: postgres.timeline, lsn: postgres.writtenLsn };
  return null;
}

/**
 * Returns the end of a complete WAL record on a member's disk, which the member therefore still has after a
 * crash. Returns null if no such position is known at present.
 */
export function completeRecordEndOf(postgres: PostgresStatus): Position | null {
  const end = positionOf(postgres);
  if (end !== null && !mayBeInsideRecord(end.lsn)) return end;
  return postgres.kind === "standby" ? { timeline: postgres.timeline, lsn: postgres.replayedLsn } : null;
}

/** A change to PostgreSQL's configuration that somebody made on a host without guacamole. */
export interface ConfigDrift {
  /**
   * Where the change was made. With `alter-system`, `names` lists parameters. With `file`, `names` lists
   * files that guacamole writes.
   */
  readonly place: "alter-system" | "file";
  readonly names: readonly string[];
  /** True if guacamole has left the change in effect, and false if it has reverted the change. */
  readonly isLeft: boolean;
}
