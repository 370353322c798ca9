import type { ClusterId, Epoch, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import type { OpenWay } from "../../cluster/adopt/former-starts.ts";
import type { FoundRestore } from "../../cluster/backup/restore.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import type { VanishedWal } from "../../cluster/failover/vanished-wal.ts";
import type { OwnTlsInUse } from "../../cluster/identity/own-tls.ts";
import type { UpgradeReport } from "../../cluster/major-upgrade/major-upgrade.ts";
import type { ServerPlace, Upstream } from "../../cluster/managed-settings.ts";
import type { Lane, RequestIn } from "../../cluster/messages/message.ts";
import type {
  AccessStatus,
  ConfigDrift,
  DiskStatus,
  FencingState,
  PostmasterState,
  Presence,
  Reach,
  WalReceiver,
  WorkProgress,
} from "../../cluster/observation.ts";
import type { ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { GuardedStatus } from "../../cluster/roles/break-glass.ts";
import type { Headway } from "../../cluster/status/headway.ts";
import type { HealthNotice } from "../../cluster/status/health-notice.ts";
import type { Refusal } from "../../cluster/status/refusal.ts";
import type { AlteredValues } from "../../cluster/status/start-failure.ts";
import type { StandbyLimits } from "../../postgres/parameters/standby-limits.ts";
import type { StartedWith } from "../process/started-with.ts";
import { MESSAGES, type MessageKind } from "./messages.ts";

/**
 * What a member may ask of the supervisor: newline-delimited JSON over a Unix socket, `{ id, request }` one way,
 * `{ id, response }` or `{ event }` the other. The supervisor decides nothing.
 */
export type SupervisorRequest<Kind extends MessageKind = MessageKind> = RequestIn<typeof MESSAGES, Kind>;

/** For a parameter from which the compiler is to infer the kind. */
export type RequestOfKind<Kind extends MessageKind> = SupervisorRequest & { readonly kind: Kind };

/** The messages of these lanes. */
export type KindIn<Lanes extends Lane> = {
  [Kind in MessageKind]: (typeof MESSAGES)[Kind]["lane"] extends Lanes ? Kind : never;
}[MessageKind];

/** Whether the front has the handler of this request, and not the disk thread. */
export function isOfFront(request: SupervisorRequest): request is SupervisorRequest<KindIn<"front">> {
  return MESSAGES[request.kind].lane === "front";
}

/** The fields that a message's handler adds to the response. Undefined: none. */
export type Answer<Kind extends MessageKind> = ReturnType<NonNullable<(typeof MESSAGES)[Kind]["answer"]>>;

/** How a supervisor of any release refuses a kind of message that it does not know. Members recognize these very words. */
export function unknownKindWords(kind: string): string {
  return `'${kind}' is not a request that this supervisor knows (is it older than the member?)`;
}

/** PostgreSQL itself kills its children five seconds into an immediate shutdown. */
export const IMMEDIATE_DEADLINE_MS = 6_000;

/** A message of the member that gets no answer: `{ health }`. Only to a supervisor that took a `share-health` from it. */
export interface MemberNotice {
  readonly health: HealthNotice;
}

/** A supervisor outlives the member that started it: not every release sends the optional fields. */
export interface SupervisorReport {
  readonly supervisor?: {
    readonly pid: number;
    /** Version and commit of its binary. */
    readonly release: string;
    /** Of the programs in use. Absent before 0.5.0, like the next. */
    readonly binDirectory?: string;
    readonly startedWith?: StartedWith;
  };
  /** It reads the `backup` of a clone. Absent in older releases, which ignore that field. */
  readonly clonesFromBackups?: true;
  /** It reads `outside` of an upstream, and `admitsLink`. Absent in older releases, which ignore these fields. */
  readonly knowsSites?: true;
  /** It reads `watches` of a look, and `whileAdvancing` of a stop. Absent in older releases, which ignore these fields. */
  readonly tellsHeadway?: true;
  /** Absent: not asked for, and no such stop is under way. */
  readonly headway?: Headway;
  /** The settings name synchronous standbys. Absent: they do not, or an older release. */
  readonly hasRule?: true;
  readonly postgresVersion: string;
  readonly dataDirectory: DataDirectory;
  readonly postmaster: {
    readonly pid: number;
    readonly startedAtMs: number;
    /** When it started, in clock ticks since boot: with the id it names one process for ever. */
    readonly startTicks?: number | null;
    readonly state?: PostmasterState;
    /** It was signalled to promote: if it is still in recovery, that is about to end. */
    readonly isPromoted?: boolean;
    /** Where it listens. Absent: it has made no Unix socket yet, or a release before 0.5.0. */
    readonly place?: ServerPlace;
    /** Absent: it has its Unix socket, or has made none yet. */
    readonly lostSocket?: Refusal;
    /** By its processes; null: it has none. Only with `isStarting`. Absent: not asked for, or an older release. */
    readonly walReceiver?: WalReceiver | null;
  } | null;
  /** Where the oldest WAL begins that a running primary has, or a standby of a server outside. Absent: it is neither, or that is not known. */
  readonly walFromLsn?: Lsn;
  /** Where the first WAL segment begins that this standby cannot replay from what it has. Absent: not asked for, or not known. */
  readonly walUntilLsn?: Lsn;
  /** As in `MemberStatus`: of data without a server, or where it was asked for. */
  readonly reach?: Reach;
  readonly presence?: Presence;
  /** Absent: not asked for, or not known. */
  readonly wholeLsn?: Lsn;
  /** Of a running standby, with `isStarting` and without `endFrom`. Absent: not known, or a release before 0.5.0. */
  readonly replay?: Replay;
  /** The archive ends before the moment of this delayed standby, and is asked again. Absent: it is not so. */
  readonly awaitsMoment?: true;
  /** Where a running standby's recovery would end, by its WAL files. Absent: not asked for, not known yet, or such a release. */
  readonly walEnd?: Position;
  /** Absent: not asked for, the files show none, or a release before 0.6.0. */
  readonly obstacle?: ReplayObstacle;
  /** How far this data had confirmed WAL when some of it was last found to be damaged. Absent: none was, or a release before 0.6.0. */
  readonly confirmedWal?: Position;
  /** Of a running primary. Absent: nothing has vanished, or a release before 0.6.0. */
  readonly vanishedWal?: VanishedWal;
  /** Of a standby: the disk with its WAL has no room for another segment. Absent: it has, or that is not known. */
  readonly lacksWalRoom?: true;
  /** The data directory holds a `standby.signal`: its server starts, or runs, as a standby. */
  readonly hasStandbySignal?: boolean;
  /** This host's own time of this look, in milliseconds since some moment of its boot: the same for every process on it. */
  readonly stampMs?: number;
  /** Under which lease PostgreSQL may reign, and for how long still; null: it needs none, or has none. */
  readonly lease?: { readonly epoch: Epoch; readonly remainingMs: number } | null;
  readonly disks?: readonly DiskStatus[];
  readonly promises: FencingState;
  readonly work: WorkProgress | null;
  /** The job that a new supervisor would lose, as a clause. Absent before 0.5.0. */
  readonly busy?: string | null;
  /**
   * Hash of the managed settings that the files on disk say; null: of none, not of all that was configured last, or ALTER SYSTEM or
   * somebody's edit says otherwise.
   */
  readonly settingsHash: string | null;
  /** Of the upstream in those settings. Null: there is none. Absent in releases before 0.6.0, which ignore `addresses`. */
  readonly dialled?: Pick<Upstream, "host" | "addresses"> | null;
  /** Settings that ALTER SYSTEM had changed although they are managed: taken out since the supervisor started. */
  readonly takenOut?: readonly string[];
  /** Files of guacamole's that somebody had changed: written anew since the supervisor started. */
  readonly rewritten?: readonly string[];
  /** Why PostgreSQL did not start with the parameters that are wanted. Absent: it did, or has not tried. */
  readonly startProblem?: string;
  /** As in `MemberStatus`. */
  readonly configProblem?: string;
  /** As in `MemberStatus`. */
  readonly altered?: AlteredValues;
  /** As in `MemberStatus`. */
  readonly debiansReach?: OpenWay;
  /** Why this directory can only be mended by a clone, or null. */
  readonly needsClone: string | null;
  /** PostgreSQL's files name a list of revoked certificates. Absent in older releases. */
  readonly refusesRevoked?: boolean;
  /** Absent in older releases. */
  readonly ownTls?: OwnTlsInUse;
  /** Which rules for connections are in force, and why not those that are wanted. Nulls: guacamole's defaults, and no problem. */
  readonly access?: AccessStatus;
  /** Break-glass grants, open and ended. Absent in older releases. */
  readonly breakGlass?: readonly GuardedStatus[];
  /** The timeline history of `ancestorsOf`, oldest first (from `pg_wal/*.history`). */
  readonly ancestors: readonly Ancestor[];
  /** While PostgreSQL runs the newest timeline that has a history, else that of the control file. Null without data. */
  readonly ancestorsOf: TimelineId | null;
  /** Names the timeline `ancestorsOf`, unlike others of that number (`postgres/wal/timeline-mark.ts`). Absent: not known. */
  readonly timelineMark?: string;
  /** As in `PrimaryStatus`. */
  readonly restartedAtLsn?: Lsn;
  /** The last lines PostgreSQL wrote before it ended by itself, or null. */
  readonly lastExit: {
    readonly code: number | null;
    readonly signal: string | null;
    /** Empty since release 0.6.0: no member reads it. */
    readonly logTail: string;
    /** The line of it that says why. Absent: none does. */
    readonly fatal?: string;
  } | null;
  readonly hasAside: boolean;
  /** The data was restored to an earlier time, and is not the cluster's yet. Absent: it was not. */
  readonly isRestored?: true;
  /** Absent: nobody has put restored data here by hand, or an operator has decided about it. */
  readonly foundRestore?: FoundRestore;
  /** As in `MemberStatus`. */
  readonly upgrade?: UpgradeReport;
}

/** What is new in each report. It is all that a look with `since` is told while the rest is as it was then. */
export type MovingReport = Pick<SupervisorReport, "stampMs" | "lease" | "disks" | "presence">;

/** What the process that replays WAL is doing. It tells when to read the files, and never how much WAL there is. */
export interface Replay {
  /** Where the segment begins that it has open. Null: it has none. */
  readonly segmentLsn: Lsn | null;
  readonly isAsleep: boolean;
  /** It sleeps, and has no further segment to read. */
  readonly isWaiting: boolean;
  /** It has a delay or a recovery target, so a promotion may leave WAL out. */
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
      /** `pg_controldata`'s "Database cluster state". */
      readonly state: string;
      /** As in `ControlData`. */
      readonly consistentAt?: Position | null;
      /** As in `ControlData`. Absent in older releases. */
      readonly limits?: StandbyLimits;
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
  | "unavailable"
  /** The supervisor is of an older release. The member finds that out: no line has this code. */
  | "unsupported";

/** The response to a request that was carried out. */
export type Answered<Kind extends MessageKind> = { readonly ok: true; readonly look: SupervisorReport } & {
  [Each in Kind]: Answer<Each> extends undefined ? Record<never, never> : Answer<Each>;
}[Kind];

export interface Refused {
  readonly ok: false;
  readonly code: SupervisorErrorCode;
  readonly message: string;
  /** Of a look that waits for one of these disks. Absent otherwise, and before 0.5.0. */
  readonly disks?: readonly DiskStatus[];
}

export type SupervisorResponse<Kind extends MessageKind = MessageKind> = Answered<Kind> | Refused;

/** Pushed to every connected member. */
export type SupervisorEvent =
  /** The postmaster ended, for any reason. Sent within milliseconds. While a disk hangs it takes a second or two, and has no code and no signal. */
  | {
      readonly kind: "postmaster-exited";
      readonly code: number | null;
      readonly signal: string | null;
      /** It had not looked at its data yet: its configuration or its host ended it. */
      readonly isBeforeData?: true;
    }
  | { readonly kind: "postmaster-started"; readonly pid: number }
  /** As `hasSentAll` in `Headway`. */
  | { readonly kind: "sent-all" }
  /** A lease is over, and nothing of PostgreSQL runs that reigned under it. */
  | { readonly kind: "lease-ended"; readonly epoch: Epoch }
  /** The orderly end of this host is under way, or over. Sent each second. */
  | { readonly kind: "ending" }
  /** A disk has become full, or refuses writes, or does so no more. */
  | { readonly kind: "disks" }
  /** A step of a major upgrade has ended. */
  | { readonly kind: "upgrade-stepped" }
  /** Of PostgreSQL's configuration. */
  | ({ readonly kind: "changed-by-hand" } & ConfigDrift)
  /** At most some times a second during clone and rewind. */
  | { readonly kind: "progress"; readonly work: WorkProgress };
