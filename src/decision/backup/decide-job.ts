/**
 * Decides whether the leader starts a backup or a restore test (`roadmap/0022-backups.md`). All times are by
 * the leader's wall clock, because people set schedules by wall clock time.
 */

import { lastDue } from "../../base/schedule.ts";
import { archiveSettingOf } from "../../cluster/backup/archive-setting.ts";
import { BACKUP_TYPES, type BackupType } from "../../cluster/backup/backup-tool.ts";
import { type JobSchedule, nextDueOfAny, schedulesOf } from "../../cluster/backup/backups-spec.ts";
import { type ArchiveCheckStatus, restoreCommandHashOf } from "../../cluster/backup/checked-wal.ts";
import { unresolvedFaults } from "../../cluster/backup/faults.ts";
import {
  type DueRun,
  type Job,
  type JobRecord,
  retryAtMs,
  type StartedRun,
} from "../../cluster/backup/job-records.ts";
import { ONLY_COPY_PHASE } from "../../cluster/history/operation-table.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { stayingDataMembers } from "../cluster-view.ts";

export interface JobView {
  readonly state: ClusterState;
  /** The statuses of the members that the leader is in contact with. */
  readonly statuses: readonly MemberStatus[];
  /**
   * A file that the newest backup needs, and that the archive has lacked for a while
   * (`archiveGapNeedingBackup`). Null if there is none.
   */
  readonly lastingGap: string | null;
  readonly nowWallMs: number;
}

export type JobDecision =
  | { readonly kind: "begin"; readonly run: DueRun }
  /** `untilMs` is the time at which the next run is due, unless some event makes a run due earlier. */
  | { readonly kind: "hold"; readonly reason: "not-due"; readonly untilMs: number }
  | { readonly kind: "hold"; readonly reason: JobHoldReason };

type JobHoldReason =
  "running" | "no-primary" | "restoring" | "upgrading" | "backup-first" | "archive-first" | "set-up-first";

/**
 * A time in the cluster state that is further in the future than this comes from a wrong clock. Such a time
 * is ignored, so that it does not postpone backups until then.
 */
const CLOCK_AHEAD_MS_MAX = 3_600_000;

type UnnumberedRun = Omit<DueRun, "number">;

export function decideJob(view: JobView, job: Job): JobDecision {
  const { state, nowWallMs } = view;
  const schedules = schedulesOf(state.spec.backups, job);
  const record = state.jobs?.[job] ?? {};
  const isEnabled = schedules.length > 0 || isJobPending(view, job);
  const due = !isEnabled ? null : dueRunOf(view, job, schedules);
  if (due === null) {
    const untilMs = Math.min(
      nextDueOfAny(schedules, nowWallMs),
      isEnabled ? retryAtMs(job, record) : Infinity,
    );
    return { kind: "hold", reason: "not-due", untilMs };
  }
  const reason = whyJobMustWait(view, job);
  if (reason !== null) return { kind: "hold", reason };
  // A run at a scheduled time waits neither for the archive nor for the cluster's set-up. If the run fails,
  // its failure alerts somebody.
  const isScheduledTime = schedules.some(
    (each) => lastDue(each, scheduleCoveredUntilMs(record, nowWallMs), nowWallMs) !== null,
  );
  if (!isScheduledTime && isArchivePending(view)) return { kind: "hold", reason: "archive-first" };
  if (!isScheduledTime && due.cause === "first" && isBeingSetUp(view, job))
    return { kind: "hold", reason: "set-up-first" };
  return { kind: "begin", run: { ...due, number: (record.turn?.number ?? 0) + 1 } };
}

/**
 * Checks whether a job must run even without a schedule. That needs a host with a backup tool. A member that
 * has not reported its tool yet is assumed to have one.
 */
export function isJobPending({ state, statuses }: Pick<JobView, "state" | "statuses">, job: Job): boolean {
  const record = state.jobs?.[job];
  if (record?.isOwed !== true) return false;
  // If guacamole cannot take the backup, as with a repository on another host, then a backup that somebody
  // else has taken is enough.
  if (job === "backup" && record.turn?.failure !== undefined && isRestorableToPresent(state, statuses))
    return false;
  return statuses.some(({ postgres, backupTool }) => postgres.kind !== "witness" && backupTool !== "none");
}

/** Checks whether the archive has returned all WAL from some backup up to the primary's timeline. */
function isRestorableToPresent(state: ClusterState, statuses: readonly MemberStatus[]): boolean {
  return statuses.some(({ archive }) => {
    const { verdict, checked } = archive?.check ?? {};
    if (verdict?.restorable == null || verdict.missing !== null || checked?.reached == null) return false;
    return (
      verdict.commandMark === restoreCommandHashOf(state) &&
      checked.reached.timeline === state.reign?.lineage?.timeline
    );
  });
}

/**
 * Returns the time up to which the job's schedule is satisfied, so that only later scheduled times cause a
 * run.
 */
function scheduleCoveredUntilMs({ turn, sinceMs }: JobRecord, nowWallMs: number): number {
  const since = sinceMs ?? nowWallMs;
  return Math.max(...[since, turn?.servesMs ?? since].filter((ms) => !isTooFarAhead(ms, nowWallMs)), 0);
}

/**
 * Checks whether the WAL archiving that the spec configures still waits for a restart of PostgreSQL or for
 * pgBackRest's stanza. A backup taken before then would fail, or could not be recovered.
 */
function isArchivePending({ state, statuses }: JobView): boolean {
  const { archive, stanza } = statuses.find(({ memberId }) => memberId === state.reign?.primaryId) ?? {};
  if (stanza !== undefined && stanza.state !== "ready") return true;
  return archive === undefined && archiveSettingOf(state.spec) !== null;
}

/**
 * Checks whether the cluster is still being set up. A new cluster may still restart for its parameters, and
 * may still be cloning the standbys on which restore tests run. A promoted site needs a new backup before a
 * restore test.
 */
function isBeingSetUp({ state, statuses }: JobView, job: Job): boolean {
  if (state.restart != null || (job === "rehearsal" && isJobPending({ state, statuses }, "backup")))
    return true;
  const hasStandby = statuses.some(({ postgres }) => postgres.kind === "standby");
  return job === "rehearsal" && !hasStandby && stayingDataMembers(state).length > 1;
}

function dueRunOf(view: JobView, job: Job, schedules: readonly JobSchedule[]): UnnumberedRun | null {
  const { state, nowWallMs } = view;
  const record = state.jobs?.[job] ?? {};
  const { turn } = record;
  const afterMs = scheduleCoveredUntilMs(record, nowWallMs);
  // All missed times are made up for by one run, which has the largest backup type among them.
  const missedSchedule = schedules.find((each) => lastDue(each, afterMs, nowWallMs) !== null);
  const servesMs = Math.max(afterMs, nowWallMs);
  const failedRun = turn?.failure === undefined ? null : turn;
  const cause = job === "backup" ? unscheduledCauseOf(view, record) : null;
  const firstAttempt = { ...handledCausesOf(turn), servesMs, attempt: 1 };
  if (job === "rehearsal" && record.isOwed === true && turn === undefined)
    return { ...firstAttempt, cause: "first" };
  // A backup that failed after the site's previous promotion does not delay the backup after this promotion.
  const isNewCause = cause?.cause !== failedRun?.cause || cause?.cause === "promotion";
  if (cause !== null && isNewCause) return { ...firstAttempt, type: "full", ...cause };
  if (missedSchedule !== undefined) {
    const types = [
      missedSchedule.type,
      failedRun?.type,
      (cause ?? record.outdatedBut) === undefined ? undefined : "full",
    ] as const;
    return { ...firstAttempt, cause: "schedule", ...cause, ...fullestBackupTypeOf(types) };
  }
  if (failedRun === null) return null;
  const retryMs = retryAtMs(job, record);
  const isWaiting =
    nowWallMs < retryMs && !(retryMs < Infinity && isTooFarAhead(failedRun.failure?.atMs ?? 0, nowWallMs));
  return isWaiting ? null : retryOf(failedRun, servesMs);
}

function handledCausesOf(
  turn: StartedRun | undefined,
): Pick<UnnumberedRun, "gap" | "tablespaceMark" | "rehearsalId"> {
  const { gap, tablespaceMark, rehearsalId } = turn ?? {};
  return Object.fromEntries(
    Object.entries({ gap, tablespaceMark, rehearsalId }).filter(([, value]) => value !== undefined),
  );
}

function isTooFarAhead(atMs: number, nowWallMs: number): boolean {
  return atMs > nowWallMs + CLOCK_AHEAD_MS_MAX;
}

function fullestBackupTypeOf(types: readonly (BackupType | undefined)[]): Pick<UnnumberedRun, "type"> {
  const type = BACKUP_TYPES.find((each) => types.includes(each));
  return type === undefined ? {} : { type };
}

function retryOf(
  { number, operationId, failure, attempt, ...unchangedFields }: StartedRun,
  servesMs: number,
): UnnumberedRun {
  return { ...unchangedFields, servesMs, attempt: attempt + 1 };
}

/**
 * Returns a reason other than the schedule for which a backup is due. Each reason is acted on once, so that a
 * backup that does not help, or that an operator has cancelled, is not repeated endlessly.
 */
function unscheduledCauseOf(
  view: JobView,
  record: JobRecord,
): Pick<UnnumberedRun, "cause" | "gap" | "tablespaceMark" | "rehearsalId"> | null {
  const { turn, outdatedBut } = record;
  if (outdatedBut !== undefined && (turn === undefined || outdatedBut.includes(turn.operationId))) {
    if (record.isOwed === true) return { cause: record.isOwedToPromotion === true ? "promotion" : "major" };
    return { cause: view.state.reign?.reason === "site-promoted" ? "promotion" : "restore" };
  }
  if (turn === undefined && !hasBackup(view)) return { cause: "first" };
  const gap = view.lastingGap;
  if (gap !== null && gap !== turn?.gap) return { cause: "gap", gap };
  const fault = unresolvedFaults(view.state).at(-1);
  const concernsNewestBackup = fault !== undefined && fault.atMs > (record.succeeded?.startedAtMs ?? 0);
  if (concernsNewestBackup && fault.kind !== "contents" && fault.operationId !== turn?.rehearsalId)
    return { cause: "rehearsal", rehearsalId: fault.operationId };
  const primaryCheck = view.statuses.find(({ memberId }) => memberId === view.state.reign?.primaryId)?.archive
    ?.check;
  if (primaryCheck?.lacksTablespace !== true || !hasListedLastBackup(primaryCheck, record)) return null;
  const { tablespaceMark = "" } = primaryCheck;
  return tablespaceMark === turn?.tablespaceMark ? null : { cause: "tablespace", tablespaceMark };
}

function hasBackup({ state, statuses }: JobView): boolean {
  return (
    state.jobs?.backup?.succeeded !== undefined ||
    statuses.some(({ archive }) => archive?.check?.newestBackupAtMs != null)
  );
}

/**
 * Checks whether a member's list of backups includes the last successful backup. A member lists the backups
 * only at intervals.
 */
function hasListedLastBackup({ newestBackupAtMs }: ArchiveCheckStatus, { succeeded }: JobRecord): boolean {
  return newestBackupAtMs === null || newestBackupAtMs >= (succeeded?.startedAtMs ?? 0);
}

/**
 * Returns the missing file at which a recovery of the newest backup would end, provided that a new backup
 * would help.
 * @returns null if no such file is known.
 */
export function archiveGapNeedingBackup({
  state,
  statuses,
}: Pick<JobView, "state" | "statuses">): string | null {
  const record = state.jobs?.backup ?? {};
  const checks = statuses.flatMap(({ archive }) => archive?.check ?? []);
  const missing = checks.find((check) => check.verdict !== null && hasListedLastBackup(check, record))
    ?.verdict?.missing;
  return missing?.isGap === true ? missing.wal : null;
}

function whyJobMustWait(view: JobView, job: Job): JobHoldReason | null {
  const { state, statuses } = view;
  const { reign, operations } = state;
  const runningOfKind = (kind: string) =>
    operations.filter((each) => each.kind === kind && each.status === "running");
  if (runningOfKind(job).length > 0) return "running";
  const isAdopting = runningOfKind("restore-adopt").some(({ phase }) => phase !== ONLY_COPY_PHASE);
  if (isAdopting || (job === "rehearsal" && runningOfKind("restore").length > 0)) return "restoring";
  // A major upgrade stops every server, and pgBackRest accepts the other major version only at the end of the
  // upgrade.
  if (state.upgrade?.goal === "upgrade" || state.upgrade?.goal === "rollback") return "upgrading";
  // The job waits for a settled primary. A change of the primary would break the run, and after a restore the
  // standbys still have the old data.
  const primary = statuses.find(({ memberId }) => memberId === reign?.primaryId);
  const isPrimarySettled = reign?.fence === null && reign.lineage !== null && state.switchover === null;
  if (!isPrimarySettled || primary?.postgres.kind !== "primary") return "no-primary";
  if (job === "backup") return null;
  // A restore test waits for a backup that is scheduled for the same time, because that is the backup to
  // test. It does not wait for a later backup, or a busy backup schedule would never let it run.
  const record = state.jobs?.rehearsal ?? {};
  const dueMs = nextDueOfAny(
    schedulesOf(state.spec.backups, job),
    Math.max(record.sinceMs ?? 0, record.turn?.servesMs ?? 0),
  );
  const { succeeded, failed } = state.jobs?.backup ?? {};
  const isBackupOfSameTimeRunning =
    runningOfKind("backup").length > 0 && dueMs < Infinity && ((failed ?? succeeded)?.endedAtMs ?? 0) < dueMs;
  const isBackupExpected = state.spec.backups?.schedule !== undefined || isJobPending(view, "backup");
  const isFirstBackupAwaited = !hasBackup(view) && isBackupExpected;
  return isBackupOfSameTimeRunning || isFirstBackupAwaited ? "backup-first" : null;
}
