/** Looking at the local PostgreSQL: what the supervisor and SQL say becomes one `PostgresStatus`. */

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
  /** Names the server that runs; null: none does, or that is not known. */
  readonly instance: string | null;
  readonly disks: readonly DiskStatus[];
  readonly lease: MemberStatus["lease"];
  readonly stampMs: number | null;
  /** Undefined: the supervisor is of a release that knows no rules for connections, or does not answer. */
  readonly access?: SupervisorReport["access"];
  /** As in `MemberView`. */
  readonly takesMembers?: boolean;
  readonly takesPassword?: boolean;
  readonly takesSites?: boolean;
  /** What else decisions need to know of its data. Absent: nothing. */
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
  /** As in `MemberView`. */
  readonly told?: Pick<
    MemberView,
    "tellsHeadway" | "hasRule" | "obstacle" | "confirmedWal" | "vanishedWal" | "dialled"
  >;
  /** As in `SupervisorReport`. */
  readonly startProblem?: string | undefined;
  /** Why PostgreSQL has ended by itself, while it does not run again. Absent: it has not, or did not say. */
  readonly fatal?: string;
  /** Null: not known. */
  readonly postgresMajor?: number | null;
  /** As in `MemberView`. */
  readonly canCopySlots?: boolean;
  /** Names the timeline that PostgreSQL is on. Absent or null: not known. */
  readonly timelineMark?: string | null;
  /** As in `SupervisorReport`. */
  readonly lacksWalRoom?: true;
  /** What the look itself showed of it; a test connection may show more. Absent: none. */
  readonly refusal?: Refusal | undefined;
  /** Of a standby that gives no session: where the segment begins that it replays. Absent: it is none, or that is not known. */
  readonly replayingLsn?: Lsn | undefined;
  /** As in `WalReach`. Absent or null: not looked at, or not known. */
  readonly walUntilLsn?: Lsn | null;
  /** What the WAL asks of a standby whose replay is paused. Absent: not looked at, or not known. */
  readonly neededLimits?: StandbyLimits | undefined;
}

export interface ReadOptions {
  /** A glance may do for SQL's look. */
  readonly isAtRest?: boolean;
  /** Also how far a standby gets with the WAL that it has: it takes a look at many files. */
  readonly wantsWal?: boolean;
  /** Also `neededLimits`: it takes a program. */
  readonly wantsLimits?: boolean;
  /** Who streams from a primary that lets its member in nowhere. Absent: such a primary is unresponsive. */
  readonly witnesses?: Witnesses;
  /** Absent: a standby that gives no session is starting, or unresponsive. */
  readonly unopened?: UnopenedStandby;
  /** Absent: the cause of a replay that stands still is not looked for. */
  readonly standstill?: StandstillWatch;
  /** Of the epoch in which this member is the primary, as it was recorded before this look began. Absent or null: it is none, or was not. */
  readonly lineage?: Lineage | null;
  /** The epoch whose WAL standbys receive. */
  readonly epoch?: Epoch | undefined;
  /** Also the `headway` of this work. */
  readonly watches?: WatchedWork | null;
}

/** What one look does not tell. */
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
 * Looks once. Never rejects: what cannot be seen is `unknown`, with the reason.
 *
 * @param watch what is known of a primary beyond this look: since when its rule is in effect, and what stands still.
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
    // The first: all that is seen came after it.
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

/** A primary's shutdown may have begun between the supervisor's look and SQL's. Without a word of it the leader takes the server for crashed. */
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
 * A pledged standby's position is read from its WAL files, whether it admits sessions or not: SQL only says where to begin, and leaves nothing
 * to read if all that was flushed is replayed. A supervisor before 0.5.0 reads only the last whole record of a stream that ended with a page.
 *
 * @returns why not, if the supervisor does not answer and the position is in doubt.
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
 * A standby can reach a timeline, or its first record, after the supervisor has looked. Until it is configured for that epoch, its data would
 * count as another history without the mark.
 */
function isMarkLate(postgres: PostgresStatus, supervisor: SupervisorReport, epoch = EPOCH_ZERO): boolean {
  // The first timeline has no mark.
  if (postgres.kind !== "standby" || postgres.timeline === FIRST_TIMELINE) return false;
  if (markOf(postgres.timeline, supervisor) !== null) return false;
  return supervisor.promises.walEpoch < epoch || (supervisor.ancestorsOf ?? 0) < postgres.timeline;
}

/** The supervisor may tell of another timeline than SQL does, where one has just come. */
function markOf(timeline: TimelineId, { ancestorsOf, timelineMark }: SupervisorReport): string | null {
  return ancestorsOf === timeline ? (timelineMark ?? null) : null;
}

/** Null: it does not serve, or does not say so. */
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

/** PostgreSQL pauses its replay at the record that raises a limit above its own. Only a start gives it more. */
export function lacksLimits({ neededLimits }: LocalStatus, own: ServerLimits | undefined): boolean {
  if (neededLimits === undefined || own === undefined) return false;
  return STANDBY_LIMITS.some((name) => own[name].running < neededLimits[name]);
}

/** Ids of processes are used again: with the moment of its start it names one server. */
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

/** What PostgreSQL is, and what the supervisor said that belongs to it. */
interface Seen {
  readonly postgres: PostgresStatus;
  readonly supervisor: SupervisorReport;
  readonly refusal?: Refusal | undefined;
  readonly replayingLsn?: Lsn | undefined;
  /** The position is that of the files already. */
  readonly isByFiles?: true;
}

async function readPostgres(
  local: LocalPostgres,
  supervisor: SupervisorReport,
  watch: WatchPrimary,
  options: ReadOptions,
): Promise<Seen> {
  // Half of a rewound or cloned directory says nothing yet.
  const { work } = supervisor;
  const isBeingBuilt = work !== null && (work.kind === "rewind" || work.kind === "clone");
  if (isBeingBuilt && supervisor.dataDirectory.kind !== "absent") {
    return { postgres: { kind: "starting", detail: `${work.kind}: ${work.phase}` }, supervisor };
  }
  if (supervisor.postmaster === null)
    return { postgres: withoutPostmaster(supervisor.dataDirectory), supervisor };
  if (isPrimaryStopping(supervisor))
    return { postgres: { kind: "starting", detail: "the database system is shutting down" }, supervisor };
  // One that the kernel shows as stopped is not waited for: that it does not answer is known.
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
  // Without its socket it only seems to start. A primary that starts would count as crashed.
  if (asked.kind === "starting" && lostSocket === undefined) return { postgres: asked, supervisor };
  const detail = (asked.kind === "starting" ? lostSocket?.why : undefined) ?? asked.detail;
  return { postgres: { kind: "unresponsive", detail }, supervisor, refusal };
}

/** A login would only be refused, and slowly. A switchover waits for such a look. */
function isPrimaryStopping({ headway, hasStandbySignal, postmaster }: SupervisorReport): boolean {
  return headway?.hasSentAll !== undefined && hasStandbySignal === false && postmaster?.state === "running";
}

/** A server with a standby's signal that gives its member no session. */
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
    // What is said of a later server, or of a promoted one, does not belong to the first look.
    const isSame = typeof report !== "string" && instanceOf(report) === instanceOf(supervisor);
    return isSame && report.hasStandbySignal === true ? report : null;
  };
  const again = asked.kind === "unresponsive" && isFrozen ? null : await ask();
  const standby = again === null || isFrozen ? null : ((await unopened?.read(again, ask)) ?? null);
  // Logins that are refused to the member alone say nothing of applications.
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

/** Adds what only the supervisor knows. */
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
  // Once the promotion is recorded, a server that answers as a primary is one, whatever has become of its history file.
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

/** What a standby that takes no connections has to replay first; empty where that is not known. */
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
 * The supervisor may have looked before a promotion that SQL then showed as done. What it said is of the time before: a history
 * that would be recorded for good, and promises by which this primary was never appointed. By now all of it is there, so it is
 * asked again.
 *
 * @returns null where the new history is still not there.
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

/** Below feature level 7 a member may not know `whyShut`, and would send readers to any standby that streams. */
export function asAllUnderstand(postgres: PostgresStatus, { featureLevel }: ClusterState): PostgresStatus {
  if (featureLevel >= 7 || postgres.kind !== "standby" || postgres.walReceiver === null) return postgres;
  return postgres.whyShut === undefined ? postgres : { kind: "starting", detail: postgres.whyShut };
}

/** Which rules for connections this member has; null where guacamole's defaults are all that is wanted, and there. */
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

/** What is known of a PostgreSQL that nobody looked at. */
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
