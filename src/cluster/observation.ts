import type { Epoch, LogIndex, MemberId, TimelineId } from "../base/ids.ts";
import { type Lsn, mayBeInsideRecord, type Position } from "../base/lsn.ts";
import { isSameAddress } from "../base/same-address.ts";
import type { ExistingData } from "./adopt/existing-data.ts";
import type { ArchiveStatus } from "./backup/archive.ts";
import type { ToolReport } from "./backup/backup-tool.ts";
import type { RetentionTrouble } from "./backup/expiry.ts";
import type { FoundRestore } from "./backup/restore.ts";
import type { HooksStatus } from "./failover/hooks-status.ts";
import type { ReturnWait } from "./failover/placement.ts";
import type { Ancestor, TimelineEpoch } from "./failover/timelines.ts";
import type { SyslogStatus } from "./history/syslog-status.ts";
import type { CertificatesStatus } from "./identity/certificates-status.ts";
import type { PodStatus } from "./kubernetes/pod.ts";
import type { UpgradeReport } from "./major-upgrade/major-upgrade.ts";
import type { EndingStatus } from "./members/ending.ts";
import type { FormersReport } from "./members/former-clusters.ts";
import type { ListenersReport } from "./monitoring/receivers.ts";
import type { StandbyLimit } from "./parameters/parameter-rules.ts";
import type { PoolerStatus } from "./pooler/pooler.ts";
import type { CopyTrouble } from "./replication/copies.ts";
import type { CacheStatus } from "./replication/hot-blocks.ts";
import type { KeptWalReport } from "./replication/kept-wal.ts";
import type { LateStatus } from "./replication/late-status.ts";
import type { LogicalStatus } from "./replication/logical-slots.ts";
import type { PauseSeen, SubscriptionPlace } from "./replication/paused-subscriptions.ts";
import type { Refusals } from "./replication/replica-identity.ts";
import type { SlotsStatus } from "./replication/replication-slots.ts";
import type { NamedSlot } from "./replication/slot-advice.ts";
import type { SubscriptionTrouble } from "./replication/subscriptions.ts";
import type { BreakGlassStatus } from "./roles/break-glass.ts";
import type { SourceStatus } from "./site/following.ts";
import type { LinkStatus, RivalSite } from "./site/link.ts";
import type { TrialReport } from "./site/trials.ts";
import type { CohortName } from "./state.ts";
import type { Crowding } from "./status/crowding.ts";
import type { DatabasesStatus } from "./status/database-troubles.ts";
import type { LowDisk } from "./status/disk-room.ts";
import type { Headway } from "./status/headway.ts";
import type { LockWait, Obstacles } from "./status/obstacles.ts";
import type { ReadOnlyDefaults } from "./status/read-only.ts";
import type { LastingRefusal } from "./status/refusal.ts";
import type { StartReport } from "./status/start-failure.ts";

/**
 * The status that a member reports. It is sent to other members as JSON and kept in memory. It is never written to
 * the log, which only contains decisions.
 */
export interface MemberStatus
  extends FormersReport,
    KeptWalReport,
    StartReport,
    ToolReport,
    ListenersReport,
    TrialReport {
  readonly memberId: MemberId;
  /** Changes with each start of the process, so that an old status can be dropped. */
  readonly bootId: string;
  /** Increases with each start of the process. Absent: an older release. */
  readonly life?: number;
  /** Increases with each status of one process. */
  readonly sequence: number;
  /** The log on the member's disk reaches at least this entry. Absent: an older release. */
  readonly logIndex?: LogIndex;
  readonly postgres: PostgresStatus;
  readonly promises: FencingState;
  /** The data directory was replaced, and the old data is still kept. */
  readonly isRebuilt: boolean;
  /**
   * The data here was restored to an earlier time. It says nothing of what was acknowledged, and counts only if a person accepts the loss of
   * all that came later. Absent: it was not.
   */
  readonly isRestored?: true;
  /** The host's own evidence says that this is other data than the member had. Absent: it does not. */
  readonly foundRestore?: FoundRestore;
  /** Only while PostgreSQL cannot tell where its WAL ends. Absent: it can, or that is not known. */
  readonly reach?: Reach;
  /** Absent: no server was seen yet, or an older release. */
  readonly presence?: Presence;
  /** Long work that is running on this member. Null: none. */
  readonly work: WorkProgress | null;
  /** Absent: no clone or rewind keeps failing, or an older release. */
  readonly copyTrouble?: CopyTrouble;
  /** Of a checkpoint, shutdown, recovery or promotion that takes long. Absent: there is none, or an older release. */
  readonly headway?: Headway;
  /** What the member does or waits for, as a code (`decision/reasons.ts`). */
  readonly reason: string;
  readonly detail: string | null;
  /** On the leader: what it does or waits for, as a code and a sentence. Null on other members. */
  readonly leading: Leading | null;
  /** Version of the binary. */
  readonly version: string;
  /** Version and commit of the binary. Absent: an older release. */
  readonly release?: string;
  /** The process that runs PostgreSQL, which continues without the member. Absent: none, or unknown. */
  readonly supervisor?: SupervisorStatus;
  /** The highest feature level that this binary understands. */
  readonly featureLevel?: number;
  /** When this host first ran a release with that feature level, in milliseconds since 1970. 0: from the start. Absent: release 0.2.0. */
  readonly upgradedAtMs?: number;
  /** The kernel's state of the postmaster process. Null: there is none. Absent: unknown. */
  readonly postmasterState?: PostmasterState | null;
  /** For how long the supervisor or PostgreSQL has not answered the member. Absent: both answer. */
  readonly unansweredMs?: number;
  /** The epoch whose lease has run out here, so that the supervisor stopped PostgreSQL. Absent: none has, or an older release. */
  readonly leaseEndedIn?: Epoch;
  /** For how long the appointed primary has served no clients. Absent: it does, or never did, or an older release. */
  readonly downMs?: number;
  /** For how long: this process found PostgreSQL cleanly stopped, or saw the end of its host stop the primary, and has seen no primary run since. Absent: not so, or an older release. */
  readonly afterCleanStopMs?: number;
  /** What makes new sessions read-only. Absent: nothing does, or that is unknown. */
  readonly readOnly?: ReadOnlyDefaults;
  /** The disks that PostgreSQL uses, as the supervisor reports them. Absent: unknown. */
  readonly disks?: readonly DiskStatus[];
  /** File systems of this host that are full, or nearly so. Absent: there are none, or an older release. */
  readonly lowDisks?: readonly LowDisk[];
  /** Test connections and test writes. Absent: there are none now. */
  readonly checks?: Checks;
  /** Whether each database can be used on this host. Absent: none was tried yet, or an older release. */
  readonly databases?: DatabasesStatus;
  /** Parameters with a pending restart. Absent: none are known. */
  readonly pendingRestart?: readonly string[];
  /** Which settings of the host's file have no effect, and why: each a clause about the member. Absent: all have, or an older release. */
  readonly notInForce?: readonly string[];
  /** The keys of the host's file whose paths are inside PostgreSQL's data directory. Absent: none. */
  readonly keysInData?: readonly string[];
  /** Where the logs of PostgreSQL and the pooler are. Absent: a witness, or an older release. */
  readonly stateDirectory?: string;
  /** Why the member cannot log in to PostgreSQL as superuser. Absent: it can, or that is unknown. */
  readonly entry?: EntryProblem;
  /** Unused replication slots that keep WAL: the few with the most WAL. Absent: there are none. */
  readonly idleSlots?: readonly IdleSlot[];
  /** Replication slots that PostgreSQL has invalidated, but for those of members. Absent: there are none, or an older release. */
  readonly lostSlots?: readonly NamedSlot[];
  /** Declared replication slots, and those that are to be dropped. Absent: there are none, or nothing is known of them yet. */
  readonly slots?: SlotsStatus;
  /** Logical replication slots, and what keeps them across a failover. Absent: there is no logical replication, or nothing is known of it yet. */
  readonly logical?: LogicalStatus;
  /** How far the archive has all WAL. Absent: there is no archive, or nothing is known of it yet. */
  readonly archive?: ArchiveStatus;
  /** Of the leader: why old backups or WAL are not removed. Absent: nothing is wrong. */
  readonly retention?: readonly RetentionTrouble[];
  /** The WAL archive refuses files. Absent: it works, or there is none. */
  readonly archiveFailure?: ArchiveFailure;
  /** Identifies the running server; each start has a new id. Absent: none runs, or unknown. */
  readonly instance?: string;
  /** Limits that standbys share with their primary: the present values, and those after a restart. */
  readonly limits?: ServerLimits;
  /** The host's own clock at the time of this status. The leader returns it in a lease. Only from a primary with a lease. */
  readonly leaseStampMs?: number;
  /** The hook programs of this host. Absent: there are none. */
  readonly hooks?: HooksStatus;
  /** The major version of PostgreSQL. Absent: unknown. */
  readonly postgresMajor?: number;
  /** Its minor version may commit alone just after a start, so a primary with synchronous standbys is not restarted in place. */
  readonly mayStartAlone?: true;
  /** Its data is damaged, or was removed to make room. `postgres` may still describe what it was. */
  readonly awaitsClone?: true;
  /** The data beside which a clone is being made. `postgres` is `starting` meanwhile. */
  readonly besideClone?: PostgresStatus;
  /** The rules for connections in effect. Absent: only the default rules, as configured. */
  readonly access?: AccessStatus;
  /** Break-glass access on this member. Absent: there is none, and was none lately. */
  readonly breakGlass?: BreakGlassStatus;
  /** The state of declared roles and databases. Only from a primary. */
  readonly declared?: DeclaredStatus;
  /** What stands in the way of applications although PostgreSQL runs. Absent: nothing is known to. */
  readonly obstacles?: Obstacles;
  /** Only from a primary. Absent: members have enough WAL senders and connections, or an older release. */
  readonly crowding?: Crowding;
  /** Only from a primary: why it may miss a pooled client's failed `DEALLOCATE`. Absent: it does not, or does not look. */
  readonly unwatched?: string;
  /** When this primary last listed its hot blocks, by its wall clock. Absent: it has no list. */
  readonly hotBlocksAt?: string;
  /** How much of that list this standby has in memory. Absent: it has no list to read. */
  readonly cache?: CacheStatus;
  /** Side loops that have been failing for a while. Absent: there are none, or an older release. */
  readonly failingLoops?: readonly { readonly name: string; readonly problem: string }[];
  /** The state of the audit trail's copy in syslog. Absent: syslog is not configured. */
  readonly syslog?: SyslogStatus;
  /** Of a cluster that follows. Absent: this member does not look at the source now. */
  readonly source?: SourceStatus;
  /** Of the leader of a cluster that is linked to another site. */
  readonly link?: LinkStatus;
  /** Of the leader. Absent: no site that was unlinked is known to accept writes. */
  readonly rivalSites?: readonly RivalSite[];
  /** Absent: this host has no part in a major upgrade. */
  readonly upgrade?: UpgradeReport;
  /** Absent: the host's file has no `[pooler]`. */
  readonly pooler?: PoolerStatus;
  /** Absent: its host or pod does not end, or an older release. */
  readonly ending?: EndingStatus;
  /** Absent: the host's file has no `[kubernetes]`. */
  readonly pod?: PodStatus;
  /** The host's file has this tag. Absent: it has not, or an older release. */
  readonly isNoLoadBalance?: true;
  /** When the certificates expire. Absent: an older release. */
  readonly certificates?: CertificatesStatus;
  /**
   * The newest synchronous standbys that this member knew when it made the status. What the status reports about
   * `synchronous_standby_names` belongs to them. Absent: there is no primary, or an older release.
   */
  readonly cohortKnown?: CohortName;
  /** The newest version of the settings that is completely applied here. Absent: none yet, or an older release. */
  readonly spec?: SpecInForce;
  /** The lease under which PostgreSQL may run as primary. Absent or null: none. */
  readonly lease?: { readonly epoch: Epoch; readonly remainingMs: number } | null;
}

/** The WAL ends here at the latest, by its files. */
export interface Reach extends Position {
  /** It has whole records at least up to here, on that timeline. Absent: the files do not show that. */
  readonly wholeLsn?: Lsn;
  /** `pg_resetwal`, or a start by hand with `wal_level = minimal`, has left an end that no standby can reach. Absent: not so. */
  readonly isReset?: true;
}

/** When a supervisor has seen a server run on this volume, by the host's wall clock. */
export interface Presence {
  readonly seenAtMs: number;
  /** Between these times no supervisor did. */
  readonly gaps: readonly (readonly [fromMs: number, toMs: number])[];
}

/** PostgreSQL refuses the member's own superuser login. */
export interface EntryProblem {
  /** PostgreSQL's message. */
  readonly why: string;
  /** How to repair it. */
  readonly remedy: string;
}

/** The WAL file that the archive does not take, and the time of the last success (seconds since 1970; null: never). */
export interface ArchiveFailure {
  readonly wal: string;
  readonly lastTakenAt: number | null;
  /** It has waited for minutes, and no failure was counted. Absent: an older release. */
  readonly isStalled?: boolean;
}

/** A replication slot that nothing uses, but that keeps WAL. */
export interface IdleSlot extends NamedSlot {
  readonly keptBytes: number;
}

export interface SupervisorStatus {
  /** Version and commit of the supervisor's binary, if known. */
  readonly release: string;
  /**
   * Why a supervisor of another release, or with other settings, is kept, and what to do. Absent: it is as wanted, or is
   * being replaced.
   */
  readonly whyKept?: string;
}

/** A version of the settings. */
export interface SpecInForce {
  readonly generation: number;
  /** The checksum of the newest stored version up to this one. Null: none is stored. */
  readonly checksum: string | null;
}

/**
 * Absent from `MemberStatus` until the running server has reported it. So `pendingRestart` belongs to the same
 * server.
 */
export type ServerLimits = Readonly<
  Record<
    StandbyLimit,
    {
      readonly running: number;
      readonly wanted: number;
      /** How many a start would have to find room for. Absent or null: none, or not known. */
      readonly inUse?: number | null;
    }
  >
>;

/** Revisions are those of `AccessSpec`. Null: the default rules. */
export interface AccessStatus {
  /** The rules that PostgreSQL uses. */
  readonly revision: number | null;
  /** The rules that the member last tried to apply. Absent: an older supervisor. */
  readonly askedRevision?: number | null;
  /** Why the configured rules are not in effect. */
  readonly problem: string | null;
}

/** How many declared roles and databases differ on this primary, for a revision of the declaration. */
export interface DeclaredStatus {
  readonly revision: number | null;
  readonly impossible: number;
  readonly drift: number;
  readonly pending: number;
  /** Subscriptions that a restore has paused and marked in the data, declared or not. Absent: none. */
  readonly pausedSubscriptions?: readonly SubscriptionPlace[];
  /** At most some. Absent: none. */
  readonly subscriptionTroubles?: readonly SubscriptionTrouble[];
  /** Published tables that refuse UPDATE or DELETE, of the first few databases. Absent: none. */
  readonly refusals?: readonly Refusals[];
}

/** `stopped`: by SIGSTOP or a debugger. `uninterruptible`: waiting for a disk. */
export type PostmasterState = "running" | "stopped" | "uninterruptible";

/** A directory that PostgreSQL needs. The supervisor tests it by writing and syncing a small file. */
export interface DiskStatus {
  readonly place: "data" | "wal" | "state";
  /** The duration of the last finished test. */
  readonly lastSyncMs: number | null;
  /**
   * For how long the present test has been waiting, or all tests have failed. Null: the last test succeeded, and none
   * has been running for a tenth of a second.
   */
  readonly pendingMs: number | null;
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** There is no space for the test file. */
  readonly isFull: boolean;
  /** The tests end with another error, and do not hang. Absent: not so, or a release before 0.6.0. */
  readonly isRefusing?: true;
}

/** How a stalled or full disk keeps PostgreSQL from working (`agent/status/hindrance-watch.ts`). */
export interface Hindrance {
  readonly sign: "test" | "waits" | "rollbacks";
  readonly forMs: number;
}

/** For how long a test has been failing. Null: it succeeds, or does not run now. */
export interface Checks {
  /** A new connection, like a client's. */
  readonly connectionFailingMs: number | null;
  /** A small write to WAL, on the primary. */
  readonly writeFailingMs: number | null;
  /** The postmaster's process has been stopped. */
  readonly postmasterStoppedMs: number | null;
  /** Null: PostgreSQL works, although a disk does not. Absent: this is no primary with such a disk, or a release before 0.6.0. */
  readonly hindrance?: Hindrance | null;
  /** Absent: it refuses nobody, or only the member's own roles. */
  readonly refusal?: LastingRefusal;
  /** No failure. Absent: the tests wait for no lock, or an older release. */
  readonly lockWait?: LockWait;
  /** The last new session that a standby let in, and what it had replayed before. Absent: there was none, or an older release. */
  readonly admitted?: { readonly agoMs: number; readonly replayedLsn: Lsn };
  /** A standby has WAL to replay, and has replayed none for a while, without a pause, a query or a delay as the cause. Absent: it is not so. */
  readonly isReplayStuck?: true;
  readonly detail: string | null;
}

/** What the leader does with the cluster, and with the voters. */
export interface Leading {
  readonly reason: string;
  readonly text: string;
  /** For how long the reason has been the same; it may stop counting at five seconds. Absent: release 0.2.0. */
  readonly heldMs?: number;
  /** Absent: the leader has not decided about the voters yet. */
  readonly voters?: { readonly reason: string; readonly text: string };
  /** What the primary's return to its preferred zone waits for. Absent: for nothing. */
  readonly returnWaits?: ReturnWait;
}

/** The epochs that the supervisor has written to disk, and never goes back behind (F3). Its field and its file are named `promises`. */
export interface FencingState {
  /** The newest epoch that the supervisor has seen. It refuses commands for older ones. */
  readonly newestEpoch: Epoch;
  /** The supervisor has promised to receive no more WAL of this epoch or an older one. */
  readonly pledgedEpoch: Epoch;
  /** The newest epoch in which this data directory received or wrote WAL. */
  readonly walEpoch: Epoch;
  /** The epochs that wrote the timelines in this data directory's history (`cluster/failover/timelines.ts`). */
  readonly timelines: readonly TimelineEpoch[];
  /** The data directory that all this is about: its marker has the same id. Absent: it has no WAL yet, or an older release. */
  readonly dataId?: string;
  /** The latest directories that clones have replaced. Absent: none. */
  readonly formerDataIds?: readonly string[];
}

export interface WorkProgress {
  readonly kind: "initdb" | "clone" | "rewind" | "start" | "stop";
  readonly phase: string;
  readonly doneBytes: number | null;
  readonly totalBytes: number | null;
  /** Since the copying began. Absent: nothing is copied, or an older release. */
  readonly copyingMs?: number;
  /** For how long the program of a clone or a rewind has done nothing. Absent: none runs, or an older release. */
  readonly stillMs?: number;
}

/** The state of a member's PostgreSQL. */
export type PostgresStatus =
  /** The supervisor does not answer, so nothing is known for certain. */
  | {
      readonly kind: "unknown";
      readonly detail: string;
      /**
       * What a client sees by SQL nevertheless. No decision may depend on it, because the promises of that host are
       * unknown.
       */
      readonly bySql?: StandbyStatus | PrimaryStatus;
    }
  /** This member has no PostgreSQL. */
  | { readonly kind: "witness" }
  /** No data directory, or an empty one. */
  | { readonly kind: "absent" }
  /** The data directory has contents that do not belong to this cluster. They are never touched. */
  | { readonly kind: "foreign"; readonly detail: string; readonly existing?: ExistingData }
  /** A data directory of this cluster, without a running server. */
  | {
      readonly kind: "stopped";
      readonly systemIdentifier: string;
      readonly timeline: TimelineId;
      readonly checkpointLsn: Lsn;
      /** True after a shutdown checkpoint (`shut down` or `shut down in recovery`). */
      readonly isClean: boolean;
      /**
       * The server ended as a primary, and the checkpoint at `checkpointLsn` is its very last record (`shut down`).
       * Absent: it did not, or that is unknown.
       */
      readonly isFinal?: boolean;
    }
  /** The server runs, but does not accept connections yet. */
  | {
      readonly kind: "starting";
      readonly detail: string;
      /** Absent: unknown, or the server recovers from a crash with its own WAL. */
      readonly recovery?: Recovery;
      /** It has replayed all that it has, and receives nothing. Absent: it works, or that is not known. */
      readonly isWaitingForWal?: true;
    }
  /** The server accepted connections before, but does not answer now. */
  | { readonly kind: "unresponsive"; readonly detail: string }
  | StandbyStatus
  | PrimaryStatus;

/** What a standby must replay before it accepts connections. */
export interface Recovery {
  /** The data files may contain anything up to this position, and nothing beyond it. */
  readonly consistentAt: Position;
  /** The newest timeline whose history file is in the data directory. */
  readonly newestTimeline: TimelineId;
  /** It runs with a delay or a recovery target. Absent: it does not, or that is not known. */
  readonly isLate?: true;
}

export interface StandbyStatus extends PauseSeen {
  readonly kind: "standby";
  /** As of a primary. */
  readonly walFromLsn?: Lsn;
  readonly systemIdentifier: string;
  readonly timeline: TimelineId;
  /** The WAL that a promotion would keep, unless `isReplayingOwnWal`. Without a WAL receiver it is the end of a whole record. */
  readonly receivedLsn: Lsn;
  readonly replayedLsn: Lsn;
  /** Of replay (`failover/replay-forecast.ts`). A null rate is not known. Absent: nothing is, or a release before 0.5.0. */
  readonly pace?: { readonly bytesPerSecond: number | null; readonly isSlow?: true };
  readonly walReceiver: WalReceiver | null;
  /**
   * For how long it could have taken WAL and got none. It is 0 while it waits for its own replay or disk, and for a moment after its
   * upstream is heard again. Absent: it is fed, or of a release before 0.5.0.
   */
  readonly unfedMs?: number;
  /**
   * The server has not yet replayed all the WAL that it had at its start. Until then it receives nothing, and
   * `receivedLsn` is the progress of the replay, not the end of its WAL. Absent: it has.
   */
  readonly isReplayingOwnWal?: true;
  /**
   * It has confirmed WAL up to `receivedLsn`, but the record here is damaged, so a promotion would keep only what comes before. Absent: no
   * damage is known, or a release before 0.6.0.
   */
  readonly damagedAtLsn?: Lsn;
  /** The replay is blocked by a query (`max_standby_streaming_delay`). Absent: it is not. */
  readonly isHeldUp?: true;
  /** Somebody paused its replay (`pg_wal_replay_pause`), or PostgreSQL did (`recovery_target_action`). Absent: it replays. */
  readonly isPaused?: true;
  /** `copies`: at least one was copied from a primary. Absent: it has none. */
  readonly logicalSlots?: "own" | "copies";
  /** It replays WAL late. Absent: at once. */
  readonly late?: LateStatus;
  /** By its host's wall clock. Absent: not known. */
  readonly startedAtMs?: number;
  /** The running server's version, such as `17.5`. Absent: SQL has not told it, or a release before 0.6.0. */
  readonly version?: string;
  /** Read it with `status/checksums.ts`. */
  readonly lacksChecksums?: true;
  /** This server was told to promote, so its newest timeline may be its own. Absent: it was not. */
  readonly isPromoting?: true;
  /**
   * It lets no session in, for this reason: all of this is known from its files and processes. A promotion opens it. Absent: it admits
   * sessions.
   */
  readonly whyShut?: string;
  /** With `whyShut`: it has refused nothing, and has only not answered. */
  readonly isMute?: true;
}

export interface WalReceiver {
  /** host:port of the server that it streams from. */
  readonly upstream: string;
  /** `streaming` when it receives WAL; before that `starting`, `waiting`, …; `silent` when the silence has outlasted the patience. */
  readonly status: string;
  /**
   * For how long the upstream has given no sign of life, or has kept back WAL that it has. A dead host does not close its connections.
   * Absent: there was a sign lately. A stream that is merely quiet is not silent.
   */
  readonly silentMs?: number;
  /** What a look shows of a stream that brings nothing, and whether replay waits for more. `StreamWatch` judges it, and removes it. */
  readonly quiet?: { readonly forMs: number; readonly isReplayed: boolean };
}

export interface PrimaryStatus extends PauseSeen {
  readonly kind: "primary";
  readonly systemIdentifier: string;
  readonly timeline: TimelineId;
  /** By its host's wall clock. Absent: not known. */
  readonly startedAtMs?: number;
  /** The running server's version, such as `17.5`. Absent: SQL has not told it, or a release before 0.6.0. */
  readonly version?: string;
  /** Read it with `status/checksums.ts`. */
  readonly lacksChecksums?: true;
  /** `pg_current_wal_flush_lsn()`. */
  readonly writtenLsn: Lsn;
  /** Where it began a new segment after files had vanished from its `pg_wal` (`Reign.doubtedLsn`). Absent: this process has seen none vanish. */
  readonly doubtedLsn?: Lsn;
  /** The earlier timelines, oldest first, each with its last position. */
  readonly ancestors: readonly Ancestor[];
  /** Identifies the timeline, because another server may have one with the same number. Absent: unknown. */
  readonly timelineMark?: string;
  /** The shutdown checkpoint from which it was last restarted in place. Absent: it was not in this epoch, or that is unknown. */
  readonly restartedAtLsn?: Lsn;
  /** The timeline of the latest checkpoint in the control file. `pg_rewind` needs the present one there. */
  readonly checkpointTimeline: TimelineId;
  readonly synchronous: SynchronousStatus;
  readonly standbys: readonly StandbyConnection[];
  /** The roles for replication and rewinds exist. */
  readonly isProvisioned: boolean;
  /** For how long the oldest commit has been waiting for standbys. Null: none is waiting. Absent: unknown. */
  readonly commitWaitMs?: number | null;
  /** It has been primary for so long that standbys have had time to connect. Absent: it has not, or a release before 0.6.0. */
  readonly isEstablished?: true;
  /**
   * The beginning of the oldest WAL that the primary still has. A standby that needs older WAL must be cloned.
   * Absent: unknown.
   */
  readonly walFromLsn?: Lsn;
  /**
   * The first roles and databases whose settings lower `synchronous_commit`, so that their commits do not wait for a
   * standby. A failover may lose these commits. Absent: there are none.
   */
  readonly unguarded?: readonly string[];
}

/** The value of `synchronous_standby_names` in effect on the primary, and since when. */
export interface SynchronousStatus {
  /** The value as the server shows it. Empty: asynchronous. */
  readonly names: string;
  /** A WAL position of the server, not earlier than the moment when `names` was first seen in effect. */
  readonly sinceLsn: Lsn;
}

/** A row of `pg_stat_replication`. */
export interface StandbyConnection {
  /** The id of the sending process. Absent: an older release. */
  readonly pid?: number;
  readonly name: string;
  /** `startup`, `catchup`, `streaming`, `backup`, `stopping`. */
  readonly state: string;
  readonly flushedLsn: Lsn | null;
  readonly replayedLsn: Lsn | null;
  /** `async`, `potential`, `sync`, `quorum`. */
  readonly syncState: string;
  /** It streams through a replication slot. Absent: it does not. */
  readonly usesSlot?: true;
  /**
   * For how long the standby has flushed nothing although it is missing WAL. Absent: it flushes, or that is unknown.
   */
  readonly stuckMs?: number;
  /** A commit would have waited too long for it, now or some seconds ago. Absent: it keeps up, or that is unknown. */
  readonly isSlow?: true;
  /**
   * Other connections with this name: address and role of each. PostgreSQL counts acknowledgements by name, so they
   * could come from any of them. Absent: there are none.
   */
  readonly rivals?: readonly string[];
}

/** The same from a single query, with details that distinguish connections of the same name. */
export interface WalSender extends Omit<StandbyConnection, "stuckMs" | "isSlow" | "rivals"> {
  readonly pid: number;
  /** The role that it logged in as. */
  readonly role: string;
  readonly client: string;
  /** Changes whenever the standby replies. Null: it has not replied yet. */
  readonly replied: string | null;
}

/** A status, with its time of arrival by the *receiver's* monotonic clock. */
export interface Observation {
  readonly status: MemberStatus;
  /** The latest time at which the status was true: its arrival minus the age that the sender reported. */
  readonly statusAtMs: number;
  /** The last time that anything arrived from this member, at least an answer to a heartbeat. */
  readonly heardAtMs: number;
  /** The connection to the member is open. False after a reset or a refusal. */
  readonly isConnected: boolean;
  /** The connection broke after this status, so the process may have restarted since. Absent: it did not. */
  readonly isPast?: boolean;
  /** The member has closed its connection in order, and has opened none since. Absent: it has not. */
  readonly hasHungUp?: true;
}

/**
 * The WAL receiver that a standby reports while it replays its own WAL. It makes a leader of an older release, which
 * does not know `isReplayingOwnWal`, wait instead of taking the position for the end of the WAL.
 */
export const REPLAYING_OWN_WAL = {
  isReplayingOwnWal: true,
  walReceiver: { upstream: "", status: "starting" },
} as const satisfies Partial<StandbyStatus>;

/** The state that clients see: by SQL, if only the supervisor does not answer. */
export function servedAs(postgres: PostgresStatus): PostgresStatus {
  return postgres.kind === "unknown" ? (postgres.bySql ?? postgres) : postgres;
}

/** Whether SQL can be sent to the server, as far as the last look showed. */
export function isOpen(postgres: PostgresStatus | undefined): boolean {
  return postgres?.kind === "primary" || (postgres?.kind === "standby" && postgres.whyShut === undefined);
}

/**
 * WAL arrives from `upstream` (host:port). An open connection alone proves nothing, because a dead host does not
 * close it.
 */
export function isReceivingFrom({ walReceiver }: StandbyStatus, upstream: string): boolean {
  return (
    walReceiver !== null &&
    isSameAddress(walReceiver.upstream, upstream) &&
    walReceiver.status === "streaming" &&
    walReceiver.silentMs === undefined
  );
}

/** The end of a member's own WAL. Null: it cannot be known now. */
export function positionOf(postgres: PostgresStatus): Position | null {
  if (postgres.kind === "standby" && postgres.isReplayingOwnWal !== true)
    return { timeline: postgres.timeline, lsn: postgres.receivedLsn };
  if (postgres.kind === "primary") return { timeline: postgres.timeline, lsn: postgres.writtenLsn };
  return null;
}

/** The end of a whole record that a member has on its disk, so that it still has it after a crash. Null: none is known now. */
export function wholePositionOf(postgres: PostgresStatus): Position | null {
  const end = positionOf(postgres);
  if (end !== null && !mayBeInsideRecord(end.lsn)) return end;
  return postgres.kind === "standby" ? { timeline: postgres.timeline, lsn: postgres.replayedLsn } : null;
}

/** Somebody changed PostgreSQL's configuration on a host, without guacamole. */
export interface ConfigDrift {
  /** `alter-system`: `names` are parameters. `file`: they are files that guacamole writes. */
  readonly place: "alter-system" | "file";
  readonly names: readonly string[];
  /** The change is kept. Otherwise it was reverted. */
  readonly isLeft: boolean;
}
