import type { ClusterId, Epoch, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import type { HostHazard } from "../../cluster/adopt/former-starts.ts";
import type { ManualRestore } from "../../cluster/backup/restore.ts";
import type { CancelHoldStatus } from "../../cluster/failover/held-cancels.ts";
import type { VanishedWal } from "../../cluster/failover/vanished-wal.ts";
import type { CustomTlsInUse } from "../../cluster/identity/custom-tls.ts";
import type { UpgradeReport } from "../../cluster/major-upgrade/major-upgrade.ts";
import type { ListenSettings, Upstream } from "../../cluster/managed-settings.ts";
import type { RequestIn, SchedulingLane } from "../../cluster/messages/message.ts";
import type {
  AccessStatus,
  ConfigDrift,
  DiskStatus,
  FencingState,
  PostmasterState,
  VolumePresence,
  WalEndBounds,
  WalReceiver,
  WorkProgress,
} from "../../cluster/observation.ts";
import type { ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { SupervisedGrantStatus } from "../../cluster/roles/break-glass.ts";
import type { Ancestor } from "../../cluster/safety/timelines.ts";
import type { HealthNotice } from "../../cluster/status/health-notice.ts";
import type { ProgressReport } from "../../cluster/status/progress-report.ts";
import type { Refusal } from "../../cluster/status/refusal.ts";
import type { AlterSystemValues } from "../../cluster/status/start-failure.ts";
import type { StandbyLimits } from "../../postgres/parameters/standby-limits.ts";
import type { WalBeyondGap } from "../../postgres/wal/beyond-gap.ts";
import type { SupervisorStartSettings } from "../process/started-with.ts";
import { MESSAGES, type MessageKind } from "./messages.ts";

/**
 * A request from a member to its supervisor. The protocol is newline-delimited JSON over a Unix socket. The
 * member sends `{ id, request }`, and the supervisor sends `{ id, response }` or `{ event }`. The supervisor
 * carries out requests, and makes no decisions for the cluster.
 */
export type SupervisorRequest<Kind extends MessageKind = MessageKind> = RequestIn<typeof MESSAGES, Kind>;

/** A request type for function parameters, from which the compiler can infer the kind. */
export type RequestOfKind<Kind extends MessageKind> = SupervisorRequest & { readonly kind: Kind };

/** The kinds of the messages that the supervisor schedules in one of the given ways. See `SchedulingLane`. */
export type KindsInLanes<Lanes extends SchedulingLane> = {
  [Kind in MessageKind]: (typeof MESSAGES)[Kind]["lane"] extends Lanes ? Kind : never;
}[MessageKind];

/** Checks whether the supervisor's main thread handles a request, rather than its disk thread. */
export function isForMainThread(
  request: SupervisorRequest,
): request is SupervisorRequest<KindsInLanes<"front">> {
  return MESSAGES[request.kind].lane === "front";
}

/** The fields that a message's handler adds to the response, or undefined if it adds none. */
export type Answer<Kind extends MessageKind> = ReturnType<NonNullable<(typeof MESSAGES)[Kind]["answer"]>>;

/**
 * The mode of the supervisor's socket in a container. The member runs in another container, and connects as a
 * user of the same group.
 */
export const CONTAINER_SOCKET_MODE = 0o660;

/** The deadline for an immediate shutdown. PostgreSQL itself kills its child processes after five seconds. */
export const IMMEDIATE_SHUTDOWN_DEADLINE_MS = 6_000;

/**
 * A message from the member that gets no response. It is sent only to a supervisor that has accepted a
 * `share-health` request from that member.
 */
export interface MemberNotice {
  readonly health: HealthNotice;
}

/**
 * What the supervisor observes on its host. Every successful response contains this report in the field
 * `look`. A supervisor outlives the member that started it, and may be of the previous release.
 */
export interface SupervisorReport {
  readonly supervisor: {
    readonly pid: number;
    /** The version and the commit of the supervisor's executable. */
    readonly release: string;
    /** The directory of the PostgreSQL programs in use. */
    readonly binDirectory: string;
    readonly startedWith: SupervisorStartSettings;
  };
  /**
   * The progress of PostgreSQL's long-running work. Absent unless it was requested with `watches`, or a stop
   * with `whileAdvancing` is in progress.
   */
  readonly headway?: ProgressReport;
  /** Set if the server has had `synchronous_standby_names` ever since its start, so that its commits would wait. */
  readonly hasRule?: true;
  /** Whether the server is closed to applications. Absent from a supervisor of 0.9.0, which cannot close it. */
  readonly isClosed?: boolean;
  readonly postgresVersion: string;
  /**
   * The minor version that a restart would start. Absent if the programs are incomplete or of another major
   * version.
   */
  readonly installedVersion?: string;
  readonly dataDirectory: DataDirectory;
  readonly postmaster: {
    readonly pid: number;
    readonly startedAtMs: number;
    /**
     * When the postmaster started, in clock ticks since boot. Together with the pid, this identifies the
     * process even if the pid is reused.
     */
    readonly startTicks: number | null;
    readonly state: PostmasterState;
    /**
     * Whether the postmaster was signalled to promote. If it is still in recovery, that recovery is about to
     * end.
     */
    readonly isPromoted: boolean;
    /** Where the postmaster listens. Absent if it has not created its Unix socket yet. */
    readonly place?: ListenSettings;
    /**
     * Describes the loss of the postmaster's Unix socket. Absent if the socket exists, or has not been
     * created yet.
     */
    readonly lostSocket?: Refusal;
    /**
     * The WAL receiver according to the process table, or null if there is none. Absent unless the request
     * has `isStarting`.
     */
    readonly walReceiver?: WalReceiver | null;
  } | null;
  /**
   * The LSN from which on `pg_wal` has every segment. Absent if PostgreSQL is not running, or if the LSN is
   * not known.
   */
  readonly walFromLsn?: Lsn;
  /**
   * The start of the first WAL segment that this standby cannot replay from its local files. Absent if it was
   * not requested with `wantsWal`, or is not known.
   */
  readonly walUntilLsn?: Lsn;
  /**
   * The latest position at which the WAL can end, according to the WAL files. It is reported if PostgreSQL is
   * not running, or if the request has `wantsReach`.
   */
  readonly reach?: WalEndBounds;
  /** When a supervisor has seen PostgreSQL running on this volume. */
  readonly presence?: VolumePresence;
  /**
   * The end of the last complete WAL record up to the request's `wholeUpTo`. Absent if it was not requested,
   * or is not known.
   */
  readonly wholeLsn?: Lsn;
  /**
   * What a running standby's startup process is doing. It is reported for a request with `isStarting` and
   * without `endFrom`. Absent if it is not known.
   */
  readonly replay?: StartupProcessState;
  /**
   * Set if the archive ends before the time up to which this delayed standby should replay, so that the
   * archive is polled again.
   */
  readonly awaitsMoment?: true;
  /**
   * Where a running standby's recovery would end, according to its WAL files. Absent if it was not requested
   * with `endFrom`, or is not known yet.
   */
  readonly walEnd?: Position;
  /**
   * The WAL that a standby's files have beyond the request's `beyond`, or beyond `walEnd` of a pledged standby
   * that admits no session. Absent if there is none.
   */
  readonly walBeyondGap?: WalBeyondGap;
  /**
   * Why a running standby will not replay all its WAL by itself. Absent if it was not requested with
   * `standsAt`, or if the WAL files show no obstacle.
   */
  readonly obstacle?: ReplayObstacle;
  /**
   * How far this standby had confirmed WAL when some of that WAL was last found to be damaged. Absent if no
   * damage was found.
   */
  readonly confirmedWal?: Position;
  /** What has disappeared from the `pg_wal` of a running primary. Absent if nothing has. */
  readonly vanishedWal?: VanishedWal;
  /** As in `MemberStatus`. */
  readonly isCopyingWal?: true;
  /**
   * Set on a standby whose WAL disk has no free space for another segment. Absent if there is space, or if
   * that is not known.
   */
  readonly lacksWalRoom?: true;
  /** Whether the data directory contains `standby.signal`, so that PostgreSQL starts or runs as a standby. */
  readonly hasStandbySignal: boolean;
  /**
   * The time of this report on the host's clock, in milliseconds since some moment of the host's boot. That
   * clock is the same for every process on the host.
   */
  readonly stampMs: number;
  /**
   * The lease under which PostgreSQL may run as primary, and its remaining time. Null if PostgreSQL needs no
   * lease, or has none.
   */
  readonly lease: { readonly epoch: Epoch; readonly remainingMs: number } | null;
  readonly disks: readonly DiskStatus[];
  /**
   * The supervisor's fencing state on disk. It includes the pledges, which record that this host accepts no
   * more WAL of an epoch (one primary's term of office).
   */
  readonly promises: FencingState;
  readonly work: WorkProgress | null;
  /** A clause that describes the job that would be lost if a new supervisor replaced this one, or null. */
  readonly busy: string | null;
  /**
   * The hash of the managed settings in the configuration files on disk. Null if there are no such settings,
   * if the files lack part of what was last configured, or if ALTER SYSTEM or a manual edit contradicts them.
   */
  readonly settingsHash: string | null;
  /**
   * The host and the IP addresses of the upstream in the managed settings, or null if there is no upstream.
   */
  readonly dialled: Pick<Upstream, "host" | "addresses"> | null;
  /**
   * The managed settings that ALTER SYSTEM had changed, and that the supervisor has reverted since it
   * started.
   */
  readonly takenOut?: readonly string[];
  /**
   * The files of guacamole that somebody had edited, and that the supervisor has rewritten since it started.
   */
  readonly rewritten?: readonly string[];
  /**
   * Why PostgreSQL failed to start with the desired parameters. Absent if it started, or if no start was
   * attempted.
   */
  readonly startProblem?: string;
  readonly cancelHold: CancelHoldStatus;
  /** Why PostgreSQL rejects the data directory's `postgresql.conf`. Absent if it does not. */
  readonly configProblem?: string;
  /** The parameters that ALTER SYSTEM has set. */
  readonly altered: AlterSystemValues;
  /** How Debian's packaging could delete the data, with the remedy. Absent if it could not. */
  readonly debiansReach?: HostHazard;
  /** Why only a clone can repair this data directory, or null if no clone is needed. */
  readonly needsClone: string | null;
  /** Whether PostgreSQL's configuration names a certificate revocation list. */
  readonly refusesRevoked: boolean;
  /** The operator's own certificates that PostgreSQL's files contain. */
  readonly ownTls: CustomTlsInUse;
  /**
   * Which `pg_hba.conf` rules are in effect, and why the desired rules are not. A null `revision` means
   * guacamole's default rules, and a null `problem` means that there is none.
   */
  readonly access: AccessStatus;
  /** The break-glass grants, both open and ended. */
  readonly breakGlass: readonly SupervisedGrantStatus[];
  /** The history of the timeline `ancestorsOf`, oldest first, as read from `pg_wal/*.history`. */
  readonly ancestors: readonly Ancestor[];
  /**
   * While PostgreSQL is running, the newest timeline that has a history file. Otherwise, the timeline in the
   * control file. Null if there is no data.
   */
  readonly ancestorsOf: TimelineId | null;
  /**
   * A fingerprint that distinguishes the timeline `ancestorsOf` from other timelines with the same number
   * (`postgres/wal/timeline-fingerprint.ts`). Absent if it is not known.
   */
  readonly timelineMark?: string;
  /**
   * The LSN of the shutdown checkpoint from which the primary was last restarted in place. See
   * `PrimaryStatus`.
   */
  readonly restartedAtLsn?: Lsn;
  /** How PostgreSQL last exited by itself, or null if it has not. */
  readonly lastExit: {
    readonly code: number | null;
    readonly signal: string | null;
    /** The line of PostgreSQL's log that gives the reason for the exit. Absent if no line does. */
    readonly fatal?: string;
  } | null;
  /** Whether replaced data is still retained next to the data directory. */
  readonly hasAside: boolean;
  /** Set if the data was restored to an earlier time, and the cluster has not adopted it yet. */
  readonly isRestored?: true;
  /**
   * Describes restored data that somebody has put in place by hand. Absent if there is none, or if an
   * operator has decided what to do with it.
   */
  readonly foundRestore?: ManualRestore;
  /** The state of this host's part in a major upgrade. Absent if the host has no such part. */
  readonly upgrade?: UpgradeReport;
}

/**
 * The fields that change in every report. A `look` request with `since` receives only these fields while the
 * rest of the report is unchanged.
 */
export type VolatileReport = Pick<SupervisorReport, "stampMs" | "lease" | "disks" | "presence">;

/**
 * What the startup process, which replays WAL, is doing. This only indicates when to read the WAL files, and
 * never how much WAL there is.
 */
export interface StartupProcessState {
  /** The start of the WAL segment that the startup process has open, or null if it has none open. */
  readonly segmentLsn: Lsn | null;
  readonly isAsleep: boolean;
  /** Whether the startup process is sleeping, and has no further segment to read. */
  readonly isWaiting: boolean;
  /**
   * Whether the standby has a replay delay or a recovery target, so that a promotion may leave WAL
   * unreplayed.
   */
  readonly isLate: boolean;
}

export type DataDirectory =
  | { readonly kind: "absent" }
  | { readonly kind: "foreign"; readonly detail: string; readonly existing?: ExistingData }
  | {
      readonly kind: "present";
      readonly clusterId: ClusterId;
      readonly systemIdentifier: string;
      readonly timeline: TimelineId;
      readonly checkpointLsn: Lsn;
      /** The "Database cluster state" that `pg_controldata` shows. */
      readonly state: string;
      /** The position that recovery must reach before the data is consistent. See `ControlData`. */
      readonly consistentAt: Position | null;
      /** The minimum parameter values for a standby with this data. */
      readonly limits: StandbyLimits;
    };

export type SupervisorErrorCode =
  | "stale-epoch"
  | "pledged"
  | "no-lease"
  | "no-watchdog"
  | "not-empty"
  | "foreign"
  | "running"
  | "not-running"
  | "program-failed"
  | "unavailable";

/** The response to a request that was carried out. */
export type SuccessResponse<Kind extends MessageKind> = {
  readonly ok: true;
  readonly look: SupervisorReport;
} & {
  [Each in Kind]: Answer<Each> extends undefined ? Record<never, never> : Answer<Each>;
}[Kind];

export interface Refused {
  readonly ok: false;
  readonly code: SupervisorErrorCode;
  readonly message: string;
  /**
   * The status of the disks, if a `look` request is refused because it waits for one of them. Absent
   * otherwise.
   */
  readonly disks?: readonly DiskStatus[];
}

export type SupervisorResponse<Kind extends MessageKind = MessageKind> = SuccessResponse<Kind> | Refused;

/** An event that the supervisor pushes to every connected member. */
export type SupervisorEvent =
  /**
   * The postmaster has exited, for any reason. The event is sent within milliseconds. While a disk hangs, it
   * takes a second or two, and has no exit code and no signal.
   */
  | {
      readonly kind: "postmaster-exited";
      readonly code: number | null;
      readonly signal: string | null;
      /**
       * Set if the postmaster had not accessed its data yet, so its configuration or its host caused the
       * exit.
       */
      readonly isBeforeData?: true;
    }
  | { readonly kind: "postmaster-started"; readonly pid: number }
  /**
   * During a clean stop, the shutdown checkpoint is written and the WAL senders of all members have exited.
   * See `hasSentAll` in `ProgressReport`.
   */
  | { readonly kind: "sent-all" }
  /** A lease has expired, and no PostgreSQL process that ran under it remains. */
  | { readonly kind: "lease-ended"; readonly epoch: Epoch }
  /** The orderly shutdown of this host is in progress, or complete. The event is sent every second. */
  | { readonly kind: "ending" }
  /** A disk has become full or refuses writes, or has recovered from either. */
  | { readonly kind: "disks" }
  /** A step of a major upgrade has finished. */
  | { readonly kind: "upgrade-stepped" }
  /** Somebody has changed PostgreSQL's configuration by hand. */
  | ({ readonly kind: "changed-by-hand" } & ConfigDrift)
  /** The progress of a clone or a rewind. The event is sent at most a few times a second. */
  | { readonly kind: "progress"; readonly work: WorkProgress };
