/** Keeps the cluster state's records of backups and restore tests up to date. */
import { isSameJson } from "../../base/json-hash.ts";
import type { Applied } from "../applied.ts";
import type { Command } from "../command.ts";
import { type ClusterState, memberName, type Operation } from "../state.ts";
import { withShorteningNoted } from "./apply-expiry.ts";
import { schedulesOf } from "./backups-spec.ts";
import { isOpen, withRehearsed } from "./faults.ts";
import { JOBS, type Job, type JobRecord } from "./job-records.ts";
import { hasProtection } from "./protections.ts";

/** Returns the state with one job's record replaced. */
export function withJobRecord(state: ClusterState, job: Job, record: JobRecord): ClusterState {
  return { ...state, jobs: { ...state.jobs, [job]: record } };
}

/**
 * Updates the job records by comparing the state before and after each command. So the result of an operation
 * is recorded whichever command finishes it.
 */
export function withJobsRecorded(before: ClusterState | null, command: Command, applied: Applied): Applied {
  const { state } = applied;
  if (before === null || state === null || state === before || state.featureLevel < 6) return applied;
  const recorded = JOBS.reduce(
    (at, job) => {
      const present = at.jobs?.[job] ?? {};
      const ended = endedBetween(before, state, job).reduce(
        (record, each) => withResult(state, withFinding(record, each, command), each),
        present,
      );
      const scheduled = withSince(ended, before, state, job, command.atMs);
      const outdated = (job === "backup" ? withOutdated : withFirstOwed)(scheduled, before, at);
      const record = isOtherMajor(before, state) ? withoutSuccess(outdated, command.atMs) : outdated;
      return record === present ? at : withJobRecord(at, job, record);
    },
    withShorteningNoted(before, state, command.atMs),
  );
  return recorded === state ? applied : { ...applied, state: recorded };
}

function running({ operations }: ClusterState, job: Job): readonly string[] {
  return operations.flatMap(({ id, kind, status }) => (kind === job && status === "running" ? [id] : []));
}

function endedBetween(before: ClusterState, after: ClusterState, job: Job): readonly Operation[] {
  if (before.operations === after.operations) return [];
  const ran = running(before, job);
  return after.operations.filter(({ id, status }) => status !== "running" && ran.includes(id));
}

function withResult(state: ClusterState, record: JobRecord, operation: Operation): JobRecord {
  const { id: operationId, memberId, startedAtMs, finishedAtMs, status, log } = operation;
  const line = log.at(-1);
  if (line === undefined || finishedAtMs === null || isCalledOff(operation)) return record;
  const member = memberName(state, memberId);
  const result = { operationId, member, startedAtMs, endedAtMs: finishedAtMs, line };
  const { failed, outdatedBut, isOwed, isOwedToPromotion, turn, ...rest } = record;
  if (status === "succeeded")
    return {
      ...rest,
      ...(turn === undefined ? {} : { turn }),
      // The last failure stays recorded while a fault is open, because the success of an older backup says
      // nothing about the backup that failed.
      ...(failed !== undefined && record.faults?.some(isOpen) === true ? { failed } : {}),
      ...(outdatedBut?.includes(operationId) === true
        ? { outdatedBut, ...(isOwed && { isOwed }), ...(isOwedToPromotion && { isOwedToPromotion }) }
        : {}),
      succeeded: result,
    };
  // A site switchover has interrupted the restore test. A standby cluster can run no restore test, so the
  // failure would stay recorded for as long as this site is one.
  const isOvertaken = operation.kind === "rehearsal" && state.following != null && state.featureLevel >= 7;
  if (isOvertaken && record.faults?.some((fault) => fault.operationId === operationId) !== true)
    return record;
  const failure = { atMs: finishedAtMs, member };
  return {
    ...record,
    ...(turn?.operationId === operationId ? { turn: { ...turn, failure } } : {}),
    failed: result,
  };
}

/** Records what a finished restore test has shown about its backup. */
function withFinding(record: JobRecord, { id, finishedAtMs }: Operation, { change }: Command): JobRecord {
  const isOwn = change.kind === "finish-operation" && change.operationId === id;
  if (!isOwn || change.rehearsed === undefined || finishedAtMs === null) return record;
  return withRehearsed(record, change.rehearsed, { operationId: id, atMs: finishedAtMs });
}

/**
 * Checks whether an operation was cancelled, or was abandoned in a recovery of the cluster. Such a failure
 * says nothing about the backups.
 */
function isCalledOff({ status, log, cancelledBy }: Operation): boolean {
  return status === "failed" && (cancelledBy !== undefined || log.at(-1)?.code === "operation.left-behind");
}

/** Updates `sinceMs` when the job's schedule changes or the site is promoted. */
function withSince(
  record: JobRecord,
  before: ClusterState,
  after: ClusterState,
  job: Job,
  atMs: number,
): JobRecord {
  // The scheduled times that passed while this site was a standby cluster were not missed, so the schedule
  // starts anew.
  if (isPromoted(before, after) && record.sinceMs !== undefined) return { ...record, sinceMs: atMs };
  if (before.spec.backups === after.spec.backups) return record;
  const schedules = schedulesOf(after.spec.backups, job);
  if (isSameJson(schedulesOf(before.spec.backups, job), schedules)) return record;
  const { sinceMs, ...rest } = record;
  return schedules.length === 0 ? rest : { ...rest, sinceMs: atMs };
}

/**
 * Checks whether a command has promoted a standby cluster. A site's archive has no WAL from its time as a
 * standby cluster, so no earlier backup can be recovered to the present.
 */
function isPromoted(before: ClusterState, after: ClusterState): boolean {
  return before.following != null && after.reign !== null;
}

function isOtherMajor(before: ClusterState, after: ClusterState): boolean {
  return before.formerSystems !== after.formerSystems && before.systemIdentifier !== after.systemIdentifier;
}

/**
 * Drops the last success after a change of the major version, because the data that was backed up or tested
 * is not the cluster's data any more. The schedule starts anew at `atMs`.
 */
function withoutSuccess(record: JobRecord, atMs: number): JobRecord {
  const { succeeded, ...rest } = record;
  if (succeeded === undefined) return record;
  return rest.sinceMs === undefined ? rest : { ...rest, sinceMs: atMs };
}

/**
 * Records that a new backup is needed after a restore, a recovery, a skipped timeline number, the promotion
 * of the site, or a change of the major version.
 */
function withOutdated(record: JobRecord, before: ClusterState, after: ClusterState): JobRecord {
  const isReplaced =
    before.replacedHistories !== after.replacedHistories || before.epochFloor !== after.epochFloor;
  const isScheduled = after.spec.backups?.schedule !== undefined;
  const hadBackups = (record.succeeded ?? record.isOwed ?? before.upgrade?.hasBackups) !== undefined;
  const isOwedToPromotion = after.featureLevel >= 7 && isPromoted(before, after);
  // If the cluster has backups and a `restore_command`, then PostgreSQL's own configuration files are assumed
  // to set the remaining parameters for archiving.
  const hasArchive =
    after.featureLevel >= 7 &&
    (hasProtection(after, "archive") || (hadBackups && hasProtection(after, "restore-command")));
  // The cluster state does not show whether any host has storage for backups. The leader checks that before
  // it starts a pending backup.
  const isOwed = isOtherMajor(before, after)
    ? isScheduled || hadBackups || hasArchive
    : isOwedToPromotion && (isScheduled || hasArchive);
  // Tools that find the newest timeline by counting up stop at a skipped number that the archive lacks,
  // unless their backup starts after that number. So a promotion that skips numbers needs a new backup.
  const isSkipping = after.reign?.takenTimeline !== undefined && before.reign?.epoch !== after.reign.epoch;
  if (!isOwed && !(isScheduled && (isReplaced || isSkipping || isPromoted(before, after)))) return record;
  const last = record.turn === undefined ? [] : [record.turn.operationId];
  const outdatedBut = [...last, ...running(after, "backup")];
  if (!isOwed) return { ...record, outdatedBut };
  const { isOwedToPromotion: _earlier, ...rest } = record;
  return { ...rest, outdatedBut, isOwed, ...(isOwedToPromotion && { isOwedToPromotion }) };
}

/**
 * Makes a restore test pending after the first backup of a cluster that has a schedule, so that this backup
 * is tested at once. A cluster that had backups before is not surprised by a restore test that nobody has
 * scheduled.
 */
function withFirstOwed(record: JobRecord, before: ClusterState, after: ClusterState): JobRecord {
  const isFirst = before.jobs?.backup?.succeeded === undefined && after.jobs?.backup?.succeeded !== undefined;
  if (!isFirst || after.featureLevel < 7) return record;
  const isScheduled = JOBS.some((job) => schedulesOf(after.spec.backups, job).length > 0);
  const isUntried = (record.turn ?? record.failed ?? record.passedAtMs) === undefined;
  return isScheduled && isUntried && hasProtection(after, "restore-command")
    ? { ...record, isOwed: true }
    : record;
}
