/** Looking at the local PostgreSQL: what the supervisor and SQL say becomes one `PostgresStatus`. */

import { unreachable } from "../base/assert.ts";
import { EPOCH_ZERO, type TimelineId } from "../base/ids.ts";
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
import type { ProbedStatus, ServerStatus } from "../cluster/probed-server.ts";
import { whyNoCopies } from "../cluster/replication/logical-slots.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Refusal } from "../cluster/status/refusal.ts";
import type { StandbyLimits } from "../postgres/parameters/standby-limits.ts";
import type { DataDirectory, SupervisorReport, SupervisorRequest } from "../supervisor/socket/protocol.ts";
import type { LocalPostgres } from "./ports.ts";
import type { OutsideView } from "./status/outside-view.ts";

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
  readonly data?: Pick<MemberStatus, "isRestored" | "foundRestore" | "reach" | "presence" | "upgrade">;
  /** As in `SupervisorReport`. */
  readonly startProblem?: string;
  /** Why PostgreSQL has ended by itself, while it does not run again. Absent: it has not, or did not say. */
  readonly lastWords?: string;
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
  /** As in `WalReach`. Absent or null: not looked at, or not known. */
  readonly walUntilLsn?: Lsn | null;
  /** What the WAL asks of a standby whose replay is paused. Absent: not looked at, or not known. */
  readonly neededLimits?: StandbyLimits | undefined;
}

export interface ReadOptions {
  /** Also how far a standby gets with the WAL that it has: it takes a look at many files. */
  readonly wantsWal?: boolean;
  /** Also `neededLimits`: it takes a program. */
  readonly wantsLimits?: boolean;
  /** What is known of a server that lets its member in nowhere. Absent: only that. */
  readonly outside?: OutsideView | null;
}

/** What one look does not tell. */
export type WatchPrimary = (
  look: Extract<ProbedStatus, { kind: "primary" }>,
) => Pick<PrimaryStatus, "synchronous" | "standbys" | "commitWaitMs">;

const SUPERVISOR_DEADLINE_MS = 2_000;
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
  { wantsWal = false, wantsLimits = false, outside = null }: ReadOptions = {},
): Promise<LocalStatus> {
  const first = await askSupervisor(local);
  if (typeof first === "string") return unknown(first, await readBySql(local, watch));
  const seen = await readPostgres(local, first, watch, outside);
  const { supervisor } = seen;
  const end = await readEnd(local, seen);
  if (typeof end === "string") return unknown(end, await readBySql(local, watch));
  const { postgres, reach } = end;
  const isStandby = postgres.kind === "standby" || (postgres.kind === "starting" && supervisor.work === null);
  const isDown = postgres.kind === "stopped" || (postgres.kind === "starting" && supervisor.work === null);
  const fatal = isDown ? supervisor.lastExit?.fatal : undefined;
  return {
    ...(fatal === undefined ? {} : { lastWords: `PostgreSQL has ended with ${fatal}` }),
    walUntilLsn: wantsWal && isStandby ? await walUntil(local) : null,
    ...(wantsLimits && postgres.kind === "standby" && postgres.isPaused === true
      ? { neededLimits: await neededLimits(local) }
      : {}),
    postgres,
    timelineMark: "timeline" in postgres ? markOf(postgres.timeline, supervisor) : null,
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
    data: {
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
 * Asks the WAL's files where PostgreSQL does not tell the end of the last whole record. That is rare in a failover: only if the stream
 * ended with a page.
 *
 * @returns why not, if the supervisor does not answer.
 */
async function readEnd(
  local: LocalPostgres,
  { postgres, supervisor }: Seen,
): Promise<{ readonly postgres: PostgresStatus; readonly reach?: Reach | undefined } | string> {
  if (postgres.kind === "stopped") return { postgres, reach: supervisor.reach };
  if (postgres.kind === "starting" || (postgres.kind === "standby" && postgres.isReplayingOwnWal === true)) {
    const again = await askSupervisor(local, { kind: "look", wantsReach: true });
    return { postgres, reach: typeof again === "string" || again.work !== null ? undefined : again.reach };
  }
  if (postgres.kind !== "standby" || postgres.walReceiver !== null) return { postgres };
  const { timeline, receivedLsn: lsn, replayedLsn } = postgres;
  if (lsn === replayedLsn || !mayBeInsideRecord(lsn)) return { postgres };
  const again = await askSupervisor(local, { kind: "look", wholeUpTo: { timeline, lsn } });
  if (typeof again === "string") return again;
  return { postgres: { ...postgres, receivedLsn: Math.max(again.wholeLsn ?? lsn, replayedLsn) as Lsn } };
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
  request: Extract<SupervisorRequest, { kind: "look" }> = { kind: "look" },
): Promise<SupervisorReport | string> {
  try {
    const response = await local.supervisor.request(request, SUPERVISOR_DEADLINE_MS);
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
}

async function readPostgres(
  local: LocalPostgres,
  supervisor: SupervisorReport,
  watch: WatchPrimary,
  outside: OutsideView | null,
): Promise<Seen> {
  // Half of a rewound or cloned directory says nothing yet.
  const { work } = supervisor;
  const isBeingBuilt = work !== null && (work.kind === "rewind" || work.kind === "clone");
  if (isBeingBuilt && supervisor.dataDirectory.kind !== "absent") {
    return { postgres: { kind: "starting", detail: `${work.kind}: ${work.phase}` }, supervisor };
  }
  if (supervisor.postmaster === null)
    return { postgres: withoutPostmaster(supervisor.dataDirectory), supervisor };
  // One that the kernel shows as stopped is not waited for: that it does not answer is known.
  const isFrozen = supervisor.postmaster.state === "stopped";
  const asked = await local.probe.look(
    isFrozen ? FROZEN_DEADLINE_MS : PROBE_DEADLINE_MS,
    instanceOf(supervisor),
  );
  if (asked.kind === "closed") {
    const look = await behindDoors(asked, supervisor, local, outside);
    return { ...(await complete(look, local, supervisor, watch)), refusal: asked.refusal };
  }
  const { lostSocket } = supervisor.postmaster;
  // Without its socket it only seems to start. A primary that starts would count as crashed.
  if (asked.kind === "starting" && lostSocket !== undefined && supervisor.hasStandbySignal !== true)
    return { postgres: { kind: "unresponsive", detail: lostSocket.why }, supervisor };
  return complete(asked, local, supervisor, watch);
}

/** Adds what only the supervisor knows. */
async function complete(
  look: ServerStatus,
  local: LocalPostgres,
  supervisor: SupervisorReport,
  watch: WatchPrimary,
): Promise<Seen> {
  if (look.kind === "standby" && supervisor.postmaster?.isPromoted === true)
    return { postgres: { ...look, isPromoting: true }, supervisor };
  if (look.kind === "standby" && supervisor.walFromLsn !== undefined)
    return { postgres: { ...look, walFromLsn: supervisor.walFromLsn }, supervisor };
  if (look.kind === "starting" && supervisor.hasStandbySignal === true)
    return { postgres: { ...look, ...(await recoveryOf(local)) }, supervisor };
  if (look.kind !== "primary") return { postgres: look, supervisor };
  const later = await afterPromotion(look.timeline, supervisor, local);
  if (later === null)
    return { postgres: { kind: "starting", detail: "the promotion is under way" }, supervisor };
  const { synchronousStandbyNames, waitingCommits, ...seen } = look;
  const { walFromLsn } = later;
  const ancestors = later.ancestors.filter((ancestor) => ancestor.timeline < look.timeline);
  const wal = walFromLsn === undefined ? {} : { walFromLsn };
  const timelineMark = markOf(look.timeline, later);
  const mark = timelineMark === null ? {} : { timelineMark };
  return { postgres: { ...seen, ...watch(look), ...wal, ...mark, ancestors }, supervisor: later };
}

/**
 * A server that lets its member in nowhere. Its answer says that it does not hang: where not even its replication says more, a standby
 * goes on as one that takes no connections yet.
 */
async function behindDoors(
  { detail, outside }: Extract<ProbedStatus, { kind: "closed" }>,
  { hasStandbySignal }: SupervisorReport,
  local: LocalPostgres,
  view: OutsideView | null,
): Promise<ServerStatus> {
  const again = view === null || outside === null ? "" : await askSupervisor(local, STARTING);
  if (typeof again !== "string" && view !== null && outside !== null)
    return view.complete(outside, again, instanceOf(again));
  return { kind: hasStandbySignal === true ? "starting" : "unresponsive", detail };
}

const STARTING = { kind: "look", isStarting: true } as const;

/** What a standby that takes no connections has to replay first; empty where that is not known. */
async function recoveryOf(local: LocalPostgres): Promise<{ readonly recovery?: Recovery }> {
  const again = await askSupervisor(local, STARTING);
  if (typeof again === "string" || again.dataDirectory.kind !== "present") return {};
  const { consistentAt, timeline } = again.dataDirectory;
  if (consistentAt === undefined || consistentAt === null || again.postmaster === null) return {};
  const newest = Math.max(timeline, again.ancestorsOf ?? 0) as TimelineId;
  return { recovery: { consistentAt, newestTimeline: newest } };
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

function unknown(detail: string, bySql: StandbyStatus | PrimaryStatus | null): LocalStatus {
  return { ...NOTHING_SEEN, postgres: { kind: "unknown", detail, ...(bySql === null ? {} : { bySql }) } };
}
