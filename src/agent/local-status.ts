/**
 * Checks the local PostgreSQL, and combines the supervisor's report with the result of an SQL probe into one
 * `LocalStatus`.
 *
 * The two sources are read at different moments, and the server can be promoted, stopped or moved to a new
 * timeline in between. Where a mix of old and new facts would mislead a failover, the supervisor is asked
 * again.
 */

import { unreachable } from "../base/assert.ts";
import { EPOCH_ZERO, type Epoch, FIRST_TIMELINE, type TimelineId } from "../base/ids.ts";
import { type Lsn, mayBeInsideRecord } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import { givenAccess } from "../cluster/hba/hba-own.ts";
import type {
  AccessStatus,
  DiskStatus,
  FencingState,
  MemberStatus,
  PostgresStatus,
  PostmasterState,
  PrimaryStatus,
  Reach,
  Recovery,
  ServerLimits,
  StandbyStatus,
  WorkProgress,
} from "../cluster/observation.ts";
import { STANDBY_LIMITS } from "../cluster/parameters/parameter-rules.ts";
import type { ProbedServer, ProbedStatus } from "../cluster/probed-server.ts";
import { whyNoCopies } from "../cluster/replication/logical-slots.ts";
import type { ClusterState, Lineage } from "../cluster/state.ts";
import type { Headway, WatchedWork } from "../cluster/status/headway.ts";
import { keepsAllOut, type Refusal } from "../cluster/status/refusal.ts";
import type { MemberView } from "../decision/member-view.ts";
import { waitsFromItsStart } from "../postgres/failover/synchronous-from-start.ts";
import type { StandbyLimits } from "../postgres/parameters/standby-limits.ts";
import type { DataDirectory, SupervisorReport, SupervisorRequest } from "../supervisor/socket/protocol.ts";
import type { LocalPostgres } from "./ports.ts";
import { readObstacle } from "./replication/read-obstacle.ts";
import type { StandstillWatch } from "./replication/standstill-watch.ts";
import { primaryFromOutside, type Witnesses } from "./status/outside-view.ts";
import type { UnopenedStandby } from "./status/unopened-standby.ts";

export interface LocalStatus {
  readonly postgres: PostgresStatus;
  readonly promises: FencingState;
  readonly work: WorkProgress | null;
  readonly needsClone: string | null;
  readonly hasAside: boolean;
  readonly settingsHash: string | null;
  readonly hasStandbySignal: boolean;
  readonly postmasterState: PostmasterState | null;
  /**
   * Identifies the running server, and changes with each start. Null if no server runs, or if that is
   * unknown.
   */
  readonly instance: string | null;
  readonly disks: readonly DiskStatus[];
  readonly lease: MemberStatus["lease"];
  readonly stampMs: number | null;
  /**
   * The state of the access rules (`pg_hba.conf`). Undefined if the supervisor does not answer, or is of a
   * release that has no access rules.
   */
  readonly access?: SupervisorReport["access"];
  /**
   * Whether the supervisor supports, in this order, the list of admitted members, the members' password, and
   * other sites. See the same fields of `MemberView`.
   */
  readonly takesMembers?: boolean;
  readonly takesPassword?: boolean;
  readonly takesSites?: boolean;
  /**
   * Further facts about the server and its data, which are copied into the member's status and view. Absent
   * if there are none.
   */
  readonly data?: Pick<
    MemberStatus,
    | "isRestored"
    | "foundRestore"
    | "reach"
    | "presence"
    | "upgrade"
    | "headway"
    | "configProblem"
    | "debiansReach"
    | "altered"
    | "mayStartAlone"
    | "awaitsClone"
    | "besideClone"
  >;
  /** Facts from the supervisor that are copied into `MemberView`, which describes them. */
  readonly told?: Pick<
    MemberView,
    "tellsHeadway" | "hasRule" | "obstacle" | "confirmedWal" | "vanishedWal" | "dialled"
  >;
  /** Why PostgreSQL fails to start. Absent if no such problem is known. */
  readonly startProblem?: string | undefined;
  /**
   * The fatal error with which PostgreSQL exited by itself, for as long as it has not come up again. Absent
   * if it has not exited, or logged no such error.
   */
  readonly fatal?: string;
  /** PostgreSQL's major version. Null if it is unknown. */
  readonly postgresMajor?: number | null;
  /** Whether this PostgreSQL version can synchronize logical slots to standbys. */
  readonly canCopySlots?: boolean;
  /**
   * A fingerprint that distinguishes PostgreSQL's current timeline from other timelines with the same number.
   * Absent or null if it is unknown.
   */
  readonly timelineMark?: string | null;
  /** Set if a standby's WAL disk has no free space for another segment. */
  readonly lacksWalRoom?: true;
  /**
   * Why PostgreSQL refuses sessions, as far as this check showed. A test connection may show more. Absent if
   * no refusal was seen.
   */
  readonly refusal?: Refusal | undefined;
  /**
   * The start of the WAL segment that an unresponsive standby is replaying. Absent for any other server, or
   * if the segment is unknown.
   */
  readonly replayingLsn?: Lsn | undefined;
  /**
   * The start of the first WAL segment that this standby lacks for its replay. Absent or null if it was not
   * requested, or is unknown.
   */
  readonly walUntilLsn?: Lsn | null;
  /**
   * The limits, such as `max_connections`, that the WAL requires of a standby whose replay is paused. Absent
   * if they were not requested, or are unknown.
   */
  readonly neededLimits?: StandbyLimits | undefined;
}

export interface ReadOptions {
  /** Whether the member is idle. A cheaper query may then replace the full SQL probe. */
  readonly isAtRest?: boolean;
  /**
   * Whether to also find out how far a standby can replay with the WAL that it has. This is optional because
   * it inspects many files.
   */
  readonly wantsWal?: boolean;
  /** Whether to also read `neededLimits`. This is optional because it runs a program. */
  readonly wantsLimits?: boolean;
  /**
   * Lists the standbys that report streaming from this member. It is used if the primary admits its member to
   * no database. If absent, such a primary is reported as unresponsive.
   */
  readonly witnesses?: Witnesses;
  /**
   * Derives the status of a standby that admits no session from its files and processes. If absent, such a
   * standby is reported as starting or unresponsive.
   */
  readonly unopened?: UnopenedStandby;
  /** Detects a replay that makes no progress. If absent, the cause of a stuck replay is not searched for. */
  readonly standstill?: StandstillWatch;
  /**
   * The timeline history of the epoch in which this member is the primary, as it was recorded before this
   * check started. Absent or null if this member is not the primary, or its promotion was not recorded yet.
   */
  readonly lineage?: Lineage | null;
  /** The epoch whose WAL the standbys currently receive. */
  readonly epoch?: Epoch | undefined;
  /** The long work of PostgreSQL whose progress (`headway`) the supervisor should also report. */
  readonly watches?: WatchedWork | null;
}

/**
 * Supplies the facts about a primary that a single probe cannot show, because they come from comparing
 * successive probes.
 */
export type WatchPrimary = (
  look: Extract<ProbedStatus, { kind: "primary" }>,
) => Pick<PrimaryStatus, "synchronous" | "standbys" | "commitWaitMs" | "isEstablished">;

const PROBE_DEADLINE_MS = 1_000;
const FROZEN_DEADLINE_MS = 100;

export const INITIAL_FENCING_STATE: FencingState = {
  newestEpoch: EPOCH_ZERO,
  pledgedEpoch: EPOCH_ZERO,
  walEpoch: EPOCH_ZERO,
  timelines: [],
};

/**
 * Checks the local PostgreSQL once. Never rejects: if the supervisor does not answer, the status is
 * `unknown`, with the reason.
 *
 * @param watch adds what earlier checks have shown of a primary: since when its `synchronous_standby_names`
 * is in effect, and which commits and standbys make no progress.
 */
export async function readLocalStatus(
  local: LocalPostgres,
  watch: WatchPrimary,
  options: ReadOptions = {},
): Promise<LocalStatus> {
  const { wantsWal = false, wantsLimits = false, watches = null } = options;
  const first = await askSupervisor(local, { kind: "look", ...(watches === null ? {} : { watches }) });
  if (typeof first === "string") return unknown(first, local, watch);
  const seen = await readPostgres(local, first, watch, options);
  const { supervisor } = seen;
  const { obstacle, damaged } = await readObstacle(
    seen,
    instanceOf(supervisor),
    options.standstill,
    (standsAt) => askSupervisor(local, { kind: "look", standsAt }),
  );
  const end = await readEnd(local, seen, damaged);
  if (typeof end === "string") return unknown(end, local, watch);
  const { postgres, reach } = end;
  const marked = isMarkLate(postgres, supervisor, options.epoch)
    ? await askSupervisor(local, { kind: "look" })
    : supervisor;
  if (typeof marked === "string") return unknown(marked, local, watch);
  options.unopened?.note(postgres, instanceOf(supervisor));
  const isStandby = postgres.kind === "standby" || (postgres.kind === "starting" && supervisor.work === null);
  const isDown = postgres.kind === "stopped" || (postgres.kind === "starting" && supervisor.work === null);
  const fatal = isDown ? supervisor.lastExit?.fatal : undefined;
  const headway = await headwayOf(local, first, postgres);
  return {
    ...(fatal === undefined ? {} : { fatal }),
    walUntilLsn: wantsWal && isStandby ? await walUntil(local) : null,
    ...(wantsLimits && postgres.kind === "standby" && postgres.isPaused === true
      ? { neededLimits: await neededLimits(local) }
      : {}),
    postgres,
    replayingLsn: seen.replayingLsn,
    timelineMark: "timeline" in postgres ? markOf(postgres.timeline, marked) : null,
    promises: supervisor.promises,
    work: supervisor.work,
    needsClone: supervisor.needsClone,
    hasAside: supervisor.hasAside,
    settingsHash: supervisor.settingsHash,
    hasStandbySignal: supervisor.hasStandbySignal ?? true,
    postmasterState: supervisor.postmaster?.state ?? null,
    refusal: supervisor.postmaster?.lostSocket ?? seen.refusal,
    instance: instanceOf(supervisor),
    disks: supervisor.disks ?? [],
    lease: supervisor.lease ?? null,
    // The timestamp is that of the first report, so that everything in this status was observed after it.
    stampMs: first.stampMs ?? null,
    access: supervisor.access,
    takesMembers: supervisor.supervisor !== undefined,
    takesPassword: supervisor.ownTls !== undefined,
    takesSites: supervisor.knowsSites === true,
    told: {
      tellsHeadway: supervisor.tellsHeadway === true,
      hasRule: supervisor.hasRule === true && supervisor.settingsHash !== null,
      obstacle,
      confirmedWal: supervisor.confirmedWal ?? null,
      vanishedWal: supervisor.vanishedWal ?? null,
      ...(supervisor.dialled === undefined ? {} : { dialled: supervisor.dialled }),
    },
    data: {
      ...(headway === undefined ? {} : { headway }),
      ...(supervisor.configProblem === undefined ? {} : { configProblem: supervisor.configProblem }),
      ...(supervisor.altered === undefined ? {} : { altered: supervisor.altered }),
      ...(supervisor.debiansReach === undefined ? {} : { debiansReach: supervisor.debiansReach }),
      ...(waitsFromItsStart(supervisor.postgresVersion) ? {} : { mayStartAlone: true }),
      ...(supervisor.needsClone === null ? {} : { awaitsClone: true }),
      ...(supervisor.work?.kind === "clone" && supervisor.dataDirectory.kind === "present"
        ? { besideClone: withoutPostmaster(supervisor.dataDirectory) }
        : {}),
      ...(supervisor.isRestored === true ? { isRestored: true } : {}),
      ...(supervisor.foundRestore === undefined ? {} : { foundRestore: supervisor.foundRestore }),
      ...(reach === undefined ? {} : { reach }),
      ...(supervisor.upgrade === undefined ? {} : { upgrade: supervisor.upgrade }),
      ...(supervisor.presence === undefined ? {} : { presence: supervisor.presence }),
    },
    ...(supervisor.lacksWalRoom === true ? { lacksWalRoom: true } : {}),
    ...(supervisor.startProblem === undefined ? {} : { startProblem: supervisor.startProblem }),
    canCopySlots: whyNoCopies(supervisor.postgresVersion) === null,
    postgresMajor: /^\d+/.test(supervisor.postgresVersion)
      ? Number.parseInt(supervisor.postgresVersion, 10)
      : null,
  };
}

/**
 * Returns the progress of PostgreSQL's long work. The supervisor is asked again if a primary's shutdown may
 * have started between its report and the SQL probe. Without a report of the shutdown, the leader would
 * conclude that the server has crashed.
 */
async function headwayOf(
  local: LocalPostgres,
  { headway, tellsHeadway, hasStandbySignal }: SupervisorReport,
  { kind }: PostgresStatus,
): Promise<Headway | undefined> {
  if (kind !== "starting" || hasStandbySignal || !tellsHeadway || headway?.hasSentAll !== undefined)
    return headway;
  const again = await askSupervisor(local);
  return typeof again === "string" ? headway : (again.headway ?? headway);
}

/**
 * Determines where the server's WAL ends.
 *
 * A pledged standby's position is read from its WAL files, whether it admits sessions or not. SQL only
 * supplies the position from which to read, and no reading is needed if all flushed WAL is replayed. A
 * supervisor before 0.5.0 can only find the last complete record of a stream that ended at a page boundary.
 *
 * @returns an error message, if the supervisor does not answer and the position may be inside a record.
 */
async function readEnd(
  local: LocalPostgres,
  { postgres, supervisor, isByFiles }: Seen,
  damaged: StandbyStatus | null,
): Promise<{ readonly postgres: PostgresStatus; readonly reach?: Reach | undefined } | string> {
  if (damaged !== null) return { postgres: damaged };
  if (postgres.kind === "stopped" || isPrimaryStopping(supervisor))
    return { postgres, reach: supervisor.reach };
  if (postgres.kind === "starting" || (postgres.kind === "standby" && postgres.isReplayingOwnWal === true)) {
    const again = await askSupervisor(local, { kind: "look", wantsReach: true });
    return { postgres, reach: typeof again === "string" || again.work !== null ? undefined : again.reach };
  }
  if (postgres.kind !== "standby" || postgres.walReceiver !== null || isByFiles) return { postgres };
  const { timeline, receivedLsn: lsn, replayedLsn } = postgres;
  const { pledgedEpoch, walEpoch } = supervisor.promises;
  const isPledged = pledgedEpoch >= walEpoch && postgres.late === undefined;
  const isInDoubt = mayBeInsideRecord(lsn);
  if (lsn === replayedLsn || (!isPledged && !isInDoubt)) return { postgres };
  const page = isInDoubt ? { wholeUpTo: { timeline, lsn } } : {};
  const again = await askSupervisor(local, { kind: "look", endFrom: lsn, ...page });
  if (typeof again === "string") return isInDoubt ? again : { postgres };
  const endLsn = (again.walEnd?.timeline === timeline ? again.walEnd.lsn : again.wholeLsn) ?? lsn;
  return { postgres: { ...postgres, receivedLsn: Math.max(endLsn, replayedLsn) as Lsn } };
}

/**
 * Checks whether the supervisor must be asked again for the fingerprint of a standby's timeline. The standby
 * can reach a timeline, or that timeline's first record, after the supervisor's report. Until the standby is
 * configured for that epoch, its data would be taken for another history without the fingerprint.
 */
function isMarkLate(postgres: PostgresStatus, supervisor: SupervisorReport, epoch = EPOCH_ZERO): boolean {
  // The first timeline has no fingerprint.
  if (postgres.kind !== "standby" || postgres.timeline === FIRST_TIMELINE) return false;
  if (markOf(postgres.timeline, supervisor) !== null) return false;
  return supervisor.promises.walEpoch < epoch || (supervisor.ancestorsOf ?? 0) < postgres.timeline;
}

/**
 * Returns the fingerprint of `timeline`, or null if the report lacks it. Just after a change of timeline, the
 * supervisor's report may be about another timeline than the one that SQL shows.
 */
function markOf(timeline: TimelineId, { ancestorsOf, timelineMark }: SupervisorReport): string | null {
  return ancestorsOf === timeline ? (timelineMark ?? null) : null;
}

/**
 * Reads the status by SQL alone, for when the supervisor does not answer. Returns null unless SQL shows a
 * running primary or standby.
 */
async function readBySql(
  local: LocalPostgres,
  watch: WatchPrimary,
): Promise<StandbyStatus | PrimaryStatus | null> {
  const look = await local.probe.look(PROBE_DEADLINE_MS);
  if (look.kind === "standby") return look;
  if (look.kind !== "primary") return null;
  const { synchronousStandbyNames, waitingCommits, ...seen } = look;
  return { ...seen, ...watch(look), ancestors: [] };
}

async function walUntil(local: LocalPostgres): Promise<Lsn | null> {
  const report = await askSupervisor(local, { kind: "look", wantsWal: true });
  return typeof report === "string" ? null : (report.walUntilLsn ?? null);
}

async function neededLimits(local: LocalPostgres): Promise<StandbyLimits | undefined> {
  const report = await askSupervisor(local, STARTING);
  return typeof report !== "string" && report.dataDirectory.kind === "present"
    ? report.dataDirectory.limits
    : undefined;
}

/**
 * Checks whether the standby runs with a lower limit, such as `max_connections`, than its WAL requires.
 * PostgreSQL pauses replay at the record that raises a limit above the server's value, and only a restart can
 * raise that value.
 */
export function lacksLimits({ neededLimits }: LocalStatus, own: ServerLimits | undefined): boolean {
  if (neededLimits === undefined || own === undefined) return false;
  return STANDBY_LIMITS.some((name) => own[name].running < neededLimits[name]);
}

/**
 * Returns an id of the running server. Process ids are reused, so the id includes the postmaster's start
 * time.
 */
function instanceOf({ postmaster }: SupervisorReport): string | null {
  if (postmaster === null) return null;
  return `${postmaster.pid}-${postmaster.startTicks ?? postmaster.startedAtMs}`;
}

async function askSupervisor(
  local: LocalPostgres,
  request: SupervisorRequest<"look"> = { kind: "look" },
): Promise<SupervisorReport | string> {
  try {
    const response = await local.supervisor.request(request);
    return response.ok ? response.look : response.message;
  } catch (error) {
    return messageOf(error);
  }
}

/** PostgreSQL's status, together with the supervisor's report that is consistent with it. */
interface Seen {
  readonly postgres: PostgresStatus;
  readonly supervisor: SupervisorReport;
  readonly refusal?: Refusal | undefined;
  readonly replayingLsn?: Lsn | undefined;
  /** Set if the standby's position was already read from its WAL files. */
  readonly isByFiles?: true;
}

async function readPostgres(
  local: LocalPostgres,
  supervisor: SupervisorReport,
  watch: WatchPrimary,
  options: ReadOptions,
): Promise<Seen> {
  // A data directory that is partly rewound or cloned has no meaningful status yet.
  const { work } = supervisor;
  const isBeingBuilt = work !== null && (work.kind === "rewind" || work.kind === "clone");
  if (isBeingBuilt && supervisor.dataDirectory.kind !== "absent") {
    return { postgres: { kind: "starting", detail: `${work.kind}: ${work.phase}` }, supervisor };
  }
  if (supervisor.postmaster === null)
    return { postgres: withoutPostmaster(supervisor.dataDirectory), supervisor };
  if (isPrimaryStopping(supervisor))
    return { postgres: { kind: "starting", detail: "the database system is shutting down" }, supervisor };
  // If the kernel shows the postmaster as stopped, it is known not to answer, so the probe waits only
  // briefly.
  const isFrozen = supervisor.postmaster.state === "stopped";
  const [deadlineMs, instance] = [isFrozen ? FROZEN_DEADLINE_MS : PROBE_DEADLINE_MS, instanceOf(supervisor)];
  const isStandby = supervisor.hasStandbySignal === true;
  const asked = await (isStandby && options.unopened !== undefined
    ? options.unopened.look(local.probe, deadlineMs, instance, options.isAtRest)
    : local.probe.look(deadlineMs, instance, options.isAtRest));
  if (asked.kind === "standby" || asked.kind === "primary")
    return complete(asked, local, supervisor, watch, options.lineage);
  const refusal = asked.kind === "closed" ? asked.refusal : undefined;
  if (asked.kind === "closed" && asked.outside?.isStandby === false && options.witnesses !== undefined) {
    const again = await askSupervisor(local, STARTING);
    if (typeof again !== "string") {
      const look = primaryFromOutside(asked.outside, again, options.witnesses);
      return { ...(await complete(look, local, supervisor, watch, options.lineage)), refusal };
    }
  }
  if (isStandby) return { ...(await readUnopened(asked, local, supervisor, watch, options)), refusal };
  const { lostSocket } = supervisor.postmaster;
  // A primary that has lost its Unix socket only seems to be starting. It is reported as unresponsive,
  // because a starting primary would be taken for crashed.
  if (asked.kind === "starting" && lostSocket === undefined) return { postgres: asked, supervisor };
  const detail = (asked.kind === "starting" ? lostSocket?.why : undefined) ?? asked.detail;
  return { postgres: { kind: "unresponsive", detail }, supervisor, refusal };
}

/**
 * Checks whether the supervisor is shutting a primary down cleanly. No SQL probe is made then: the login
 * would only be refused, and slowly, while a switchover waits for this check.
 */
function isPrimaryStopping({ headway, hasStandbySignal, postmaster }: SupervisorReport): boolean {
  return headway?.hasSentAll !== undefined && hasStandbySignal === false && postmaster?.state === "running";
}

/** Reads the status of a server that has `standby.signal` and admits no session of its member. */
async function readUnopened(
  asked: Exclude<ProbedStatus, ProbedServer>,
  local: LocalPostgres,
  supervisor: SupervisorReport,
  watch: WatchPrimary,
  { unopened }: ReadOptions,
): Promise<Seen> {
  const { detail } = asked;
  const isFrozen = supervisor.postmaster?.state === "stopped";
  const ask = async (endFrom?: Lsn) => {
    const report = await askSupervisor(local, endFrom === undefined ? STARTING : { ...STARTING, endFrom });
    // A report about a restarted or promoted server must not be combined with the first report.
    const isSame = typeof report !== "string" && instanceOf(report) === instanceOf(supervisor);
    return isSame && report.hasStandbySignal === true ? report : null;
  };
  const again = asked.kind === "unresponsive" && isFrozen ? null : await ask();
  const standby = again === null || isFrozen ? null : ((await unopened?.read(again, ask)) ?? null);
  // If only the member's logins are refused, applications may still get in, so the standby is not reported as
  // closed.
  const isShut = asked.kind !== "closed" || asked.outside === null || keepsAllOut(asked.refusal);
  if (standby !== null) {
    const mute = asked.kind === "unresponsive" ? ({ isMute: true } as const) : {};
    const look = isShut ? { ...standby, whyShut: detail, ...mute } : standby;
    return { ...(await complete(look, local, supervisor, watch)), isByFiles: true };
  }
  if (asked.kind === "unresponsive")
    return { postgres: asked, supervisor, replayingLsn: again?.replay?.segmentLsn ?? undefined };
  const isWaiting =
    again?.replay?.isWaiting === true && again.postmaster?.walReceiver?.status !== "streaming";
  const stall = isWaiting ? ({ isWaitingForWal: true } as const) : {};
  return { postgres: { kind: "starting", detail, ...recoveryOf(again), ...stall }, supervisor };
}

/** Completes the result of an SQL probe with the facts that only the supervisor knows. */
async function complete(
  look: ProbedServer,
  local: LocalPostgres,
  supervisor: SupervisorReport,
  watch: WatchPrimary,
  lineage?: Lineage | null,
): Promise<Seen> {
  if (look.kind === "standby" && supervisor.postmaster?.isPromoted === true)
    return { postgres: { ...look, isPromoting: true }, supervisor };
  if (look.kind === "standby" && look.late?.lacksWal === "still" && supervisor.awaitsMoment !== true)
    return { postgres: { ...look, late: { ...look.late, lacksWal: "no-more" } }, supervisor };
  if (look.kind === "standby" && supervisor.walFromLsn !== undefined)
    return { postgres: { ...look, walFromLsn: supervisor.walFromLsn }, supervisor };
  if (look.kind !== "primary") return { postgres: look, supervisor };
  // Once the promotion is recorded in the cluster state, a server that answers as a primary is one, even if
  // its timeline history file has vanished.
  const recorded = lineage?.timeline === look.timeline ? lineage : null;
  const later = recorded === null ? await afterPromotion(look.timeline, supervisor, local) : supervisor;
  if (later === null)
    return { postgres: { kind: "starting", detail: "the promotion is under way" }, supervisor };
  const { synchronousStandbyNames, waitingCommits, ...seen } = look;
  const { walFromLsn, restartedAtLsn } = later;
  const ancestors = (recorded ?? later).ancestors.filter((ancestor) => ancestor.timeline < look.timeline);
  const wal = walFromLsn === undefined ? {} : { walFromLsn };
  const timelineMark = markOf(look.timeline, later);
  const mark = timelineMark === null ? {} : { timelineMark };
  const restart = restartedAtLsn === undefined ? {} : { restartedAtLsn };
  return { postgres: { ...seen, ...watch(look), ...wal, ...mark, ...restart, ancestors }, supervisor: later };
}

const STARTING = { kind: "look", isStarting: true } as const;

/**
 * Returns what a standby must replay before it accepts connections. The result is empty if that is unknown.
 */
function recoveryOf(report: SupervisorReport | null): { readonly recovery?: Recovery } {
  if (report?.dataDirectory.kind !== "present") return {};
  const { consistentAt, timeline } = report.dataDirectory;
  if (consistentAt == null) return {};
  const newestTimeline = Math.max(timeline, report.ancestorsOf ?? 0) as TimelineId;
  return {
    recovery: { consistentAt, newestTimeline, ...(report.replay?.isLate === true ? { isLate: true } : {}) },
  };
}

/**
 * Returns a report of the supervisor from after the promotion to `timeline`. The first report may be older:
 * 1. The supervisor reports while the server is still a standby.
 * 2. The promotion completes.
 * 3. SQL shows a primary.
 *
 * Without asking again, the old timeline history would be recorded permanently, and the old fencing state
 * would show a primary that was never appointed.
 *
 * @returns null if the supervisor does not answer, or still lacks the new timeline's history.
 */
async function afterPromotion(
  timeline: TimelineId,
  supervisor: SupervisorReport,
  local: LocalPostgres,
): Promise<SupervisorReport | null> {
  if (supervisor.ancestorsOf === timeline) return supervisor;
  const again = await askSupervisor(local);
  if (typeof again === "string" || again.ancestorsOf === null || again.ancestorsOf < timeline) return null;
  return again;
}

function withoutPostmaster(directory: DataDirectory): PostgresStatus {
  switch (directory.kind) {
    case "absent":
    case "foreign":
      return directory;
    case "present":
      return {
        kind: "stopped",
        systemIdentifier: directory.systemIdentifier,
        timeline: directory.timeline,
        checkpointLsn: directory.checkpointLsn,
        isClean: directory.state.startsWith("shut down"),
        ...(directory.state === "shut down" ? { isFinal: true } : {}),
      };
    default:
      return unreachable(directory);
  }
}

/**
 * Returns the status in a form that all members interpret correctly. Below feature level 7 a member may not
 * know `whyShut`, and would send readers to any standby that streams. So a streaming standby that admits no
 * session is reported as starting.
 */
export function asAllUnderstand(postgres: PostgresStatus, { featureLevel }: ClusterState): PostgresStatus {
  if (featureLevel >= 7 || postgres.kind !== "standby" || postgres.walReceiver === null) return postgres;
  return postgres.whyShut === undefined ? postgres : { kind: "starting", detail: postgres.whyShut };
}

/**
 * Returns the state of this member's access rules (`pg_hba.conf`). Null if the spec has no rules and
 * guacamole's defaults are in effect, and for a witness or a server in an unknown state.
 */
export function accessStatus(state: ClusterState, status: LocalStatus): AccessStatus | null {
  const { kind } = status.postgres;
  if (kind === "unknown" || kind === "witness") return null;
  const isNoneGiven = givenAccess(state) === undefined;
  if (status.access === undefined) return isNoneGiven ? null : OLD_SUPERVISOR;
  const isDefault = status.access.revision === null && status.access.problem === null;
  return isNoneGiven && isDefault ? null : status.access;
}

const OLD_SUPERVISOR: AccessStatus = {
  revision: null,
  problem:
    "the supervisor runs an older release without rules for connections: end that process, and the member starts a new one",
};

/** The default fields of a status for which the supervisor has supplied no report. */
export const NOTHING_SEEN: Omit<LocalStatus, "postgres"> = {
  promises: INITIAL_FENCING_STATE,
  work: null,
  needsClone: null,
  hasAside: false,
  settingsHash: null,
  hasStandbySignal: true,
  postmasterState: null,
  instance: null,
  disks: [],
  lease: null,
  stampMs: null,
};

async function unknown(detail: string, local: LocalPostgres, watch: WatchPrimary): Promise<LocalStatus> {
  const disks = local.supervisor.stalledDisks ?? [];
  const bySql = await readBySql(local, watch);
  return {
    ...NOTHING_SEEN,
    disks,
    postgres: { kind: "unknown", detail, ...(bySql === null ? {} : { bySql }) },
  };
}
