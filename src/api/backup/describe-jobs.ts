/**
 * Describes backups and restore tests for `guacamole status`, from the results that the cluster state records
 * for their operations.
 */
import { formatDuration } from "../../base/duration.ts";
import { nextDueOfAny, schedulesOf } from "../../cluster/backup/backups-spec.ts";
import { JOBS, type Job, type JobResult, retryAtMs } from "../../cluster/backup/job-records.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { isJobPending } from "../../decision/backup/decide-job.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant, toWholeSecondInstant } from "../http/instant.ts";
import { operationLineText } from "../http/line-sentences.ts";
import type { Warning } from "../status/warning.ts";
import type { JobDocument } from "./job-documents.ts";

const GRACE_MS_MIN = 60_000;
const GRACE_MS_MAX = 3_600_000;

const JOB_NAMES = { backup: "backup", rehearsal: "restore test" } as const;
const COMMANDS = { backup: "guacamole backup create", rehearsal: "guacamole backup rehearse" } as const;

/**
 * Describes the last results and the next scheduled time of a job. Returns null if the job has never run and
 * has no schedule.
 */
export function describeJob(state: ClusterState, job: Job, nowWallMs: number): JobDocument | null {
  const { spec, jobs, following } = state;
  const { succeeded, failed } = jobs?.[job] ?? {};
  const nextMs = following == null ? nextDueOfAny(schedulesOf(spec.backups, job), nowWallMs) : Infinity;
  if (succeeded === undefined && failed === undefined && nextMs === Infinity) return null;
  return {
    succeeded: describeResult(succeeded),
    failed: describeResult(failed),
    nextAt: nextMs === Infinity ? null : toInstant(nextMs),
  };
}

function describeResult(result: JobResult | undefined): JobDocument["succeeded"] {
  if (result === undefined) return null;
  const { operationId: operation, member, endedAtMs, line } = result;
  return {
    operation,
    member,
    endedAt: toInstant(endedAtMs),
    tookMs: tookMs(result),
    text: operationLineText(line),
  };
}

/**
 * Returns a run's duration, and at least 0: its start and its end may come from the clocks of two different
 * hosts.
 */
export function tookMs({ startedAtMs, endedAtMs }: JobResult): number {
  return Math.max(0, endedAtMs - startedAtMs);
}

export function describeJobProblems(state: ClusterState, nowWallMs: number): Warning[] {
  return JOBS.flatMap((job) => [...describeFailure(state, job), ...describeOverdue(state, job, nowWallMs)]);
}

/**
 * Warns if the last run failed. Without a schedule, a failed backup concerns only the person who requested
 * it. A failed restore test concerns all backups, so it is always a warning.
 */
function describeFailure({ spec, jobs, following }: ClusterState, job: Job): Warning[] {
  const record = jobs?.[job] ?? {};
  // The schedules of a standby cluster are suspended.
  const isScheduled =
    following == null && (schedulesOf(spec.backups, job).length > 0 || record.isOwed === true);
  if (record.failed === undefined || (job === "backup" && !isScheduled)) return [];
  const { endedAtMs, line, operationId } = record.failed;
  const retryMs = isScheduled ? retryAtMs(job, record) : Infinity;
  const retrySentence =
    retryMs === Infinity ? "" : ` It will be retried by ${toWholeSecondInstant(retryMs)}.`;
  return [
    {
      code: `${job}-failed`,
      reporters: [],
      text: `The last ${JOB_NAMES[job]} failed at ${toWholeSecondInstant(endedAtMs)}: ${operationLineText(line).replace(/\.$/, "")}.${retrySentence}`,
      hint: `'guacamole operation show ${operationId}' shows its log. Fix the cause, then run '${COMMANDS[job]}'${following == null ? "" : " once this site is the primary site again"}.`,
    },
  ];
}

/**
 * Warns if a scheduled time has passed without a successful run, by more than a grace period plus twice the
 * duration of the last successful run.
 */
function describeOverdue(
  { spec, jobs, operations, reign }: ClusterState,
  job: Job,
  nowWallMs: number,
): Warning[] {
  const schedules = schedulesOf(spec.backups, job);
  if (schedules.length === 0 || reign === null) return [];
  const { sinceMs = nowWallMs, succeeded, failed } = jobs?.[job] ?? {};
  // A time in the future comes from a wrong clock, and must not postpone the warning.
  const plausibleTimesMs = [sinceMs, succeeded?.startedAtMs ?? 0].filter(
    (ms) => ms <= nowWallMs + GRACE_MS_MAX,
  );
  const dueMs = nextDueOfAny(schedules, Math.max(0, ...plausibleTimesMs));
  const graceMs = Math.min(GRACE_MS_MAX, Math.max(GRACE_MS_MIN, nextDueOfAny(schedules, dueMs) - dueMs));
  const isRunning = operations.some(({ kind, status }) => kind === job && status === "running");
  // The duration of the first run is unknown, so that run is not overdue while it lasts.
  if (isRunning && succeeded === undefined && failed === undefined) return [];
  if (nowWallMs < dueMs + graceMs + 2 * (succeeded === undefined ? 0 : tookMs(succeeded))) return [];
  const lastSuccessText =
    succeeded === undefined
      ? "None has ever succeeded"
      : `The last one succeeded at ${toWholeSecondInstant(succeeded.endedAtMs)}, and took ${formatDuration(tookMs(succeeded))}`;
  return [
    {
      code: `${job}-overdue`,
      reporters: [],
      text: `A ${JOB_NAMES[job]} was due at ${toWholeSecondInstant(dueMs)}, and ${isRunning ? "one is still running" : "none has succeeded since"}. ${lastSuccessText}.`,
      hint: `The schedule needs a Raft leader and a primary. 'guacamole operation list' shows the attempts, and '${COMMANDS[job]}' starts one now.`,
    },
  ];
}

/**
 * Warns while no backup can restore the current data, because the site was promoted or the major version
 * changed after the last backup.
 */
export function describeOutdatedBackups(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  const record = state.jobs?.backup;
  if (record?.isOwed !== true || state.reign === null || state.upgrade != null) return [];
  const statuses = state.members.flatMap(({ id }) => statusOf(snapshot, id) ?? []);
  if (!isJobPending({ state, statuses }, "backup")) return [];
  const since =
    record.isOwedToPromotion === true ? "this site was promoted" : "PostgreSQL's major version changed";
  const running = state.operations.find(({ kind, status }) => kind === "backup" && status === "running");
  return [
    {
      code: "backup-outdated",
      reporters: [],
      text: `No backup has been taken since ${since}. Earlier backups cannot restore the current data.`,
      hint:
        running === undefined
          ? `A backup starts automatically once WAL is archived, unless it was cancelled. '${COMMANDS.backup} --type full' starts one now.`
          : `A backup is running: 'guacamole operation show ${running.id}'.`,
    },
  ];
}
