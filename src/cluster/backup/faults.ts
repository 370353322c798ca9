/**
 * Tracks the faults that restore tests have found, and derives which backups each fault affects
 * (`roadmap/0022-backups.md`). All functions are pure.
 */
import type { ClusterState } from "../state.ts";
import { type Backup, backupSetsOf } from "./backup.ts";
import type { JobRecord, RestoreTestFault, RestoreTestResult } from "./job-records.ts";

type StateWithJobs = Pick<ClusterState, "jobs">;

/**
 * The limit for recorded faults. It is needed because nothing removes a fault from the list when its backup
 * expires.
 */
const FAULTS_MAX = 100;

/** Checks whether a fault is unresolved, which means that no restore test of a newer backup has succeeded. */
export function isUnresolvedFault({ passedAtMs }: RestoreTestFault): boolean {
  return passedAtMs === undefined;
}

/** Returns the record of restore tests, updated with the result of one more test. */
export function withRestoreTestResult(
  { faults: earlierFaults = [], ...record }: JobRecord,
  { fault: kind, ...testResult }: RestoreTestResult,
  run: Pick<RestoreTestFault, "operationId" | "atMs">,
): JobRecord {
  const passedAtMs = Math.max(record.passedAtMs ?? 0, kind === undefined ? testResult.backupAtMs : 0);
  const hadPassedField = testResult.backupAtMs === record.passedAtMs ? ({ hadPassed: true } as const) : {};
  const faults = [
    ...earlierFaults.filter(
      (each) => each.backup !== testResult.backup || (kind !== undefined && kind !== each.kind),
    ),
    ...(kind === undefined ? [] : [{ ...testResult, kind, ...run, ...hadPassedField }]),
  ].map((each: RestoreTestFault) =>
    isUnresolvedFault(each) && each.backupAtMs < passedAtMs ? { ...each, passedAtMs } : each,
  );
  // The oldest open `contents` fault is retained beyond the limit, because it shows since when the cluster's
  // own data may be damaged.
  const oldestContentsFault = faults.find((each) => isUnresolvedFault(each) && each.kind === "contents");
  return {
    ...record,
    ...(passedAtMs === 0 ? {} : { passedAtMs }),
    faults: faults.filter((each, at) => each === oldestContentsFault || at >= faults.length - FAULTS_MAX),
  };
}

/** Lists the unresolved faults, oldest first. */
export function unresolvedFaults({ jobs }: StateWithJobs): readonly RestoreTestFault[] {
  return jobs?.rehearsal?.faults?.filter(isUnresolvedFault) ?? [];
}

/**
 * How far the data of a backup is trusted, from best to worst.
 *
 * - `doubted` means that damage was found in the cluster's own data, and may have started at any time since
 *   the last backup that passed a restore test.
 * - `suspected` means that an unproven fault affects the backup.
 * - `damaged` means that there is evidence of damage in the backup.
 */
export const TRUST_LEVELS = ["sound", "doubted", "suspected", "damaged"] as const;

export type BackupTrust = (typeof TRUST_LEVELS)[number];

/** What restore tests and page checksums have shown about one backup. */
export interface BackupAssessment {
  readonly backup: Backup;
  /**
   * How far the backup's data is trusted. A restore uses the most trusted backup that fits, and a damaged one
   * only on request. Lost WAL does not lower the trust, because the target of a restore may lie before the
   * loss.
   */
  readonly trust: BackupTrust;
  /** True unless there is evidence that some moment since the backup's end cannot be restored from it. */
  readonly isRestorable: boolean;
  /**
   * A clause that says why this backup must not replace an older one in the retention, and why no standby is
   * cloned from it. Null if nothing is known against the backup.
   */
  readonly flaw: string | null;
  /** The operation id of the last restore test whose fault affects this backup. Null if there is none. */
  readonly failedRehearsal: string | null;
}

/**
 * Assesses each backup by the known faults. Lists, restores, clones and the retention all use this
 * assessment.
 * @param backups oldest first.
 */
export function assessBackups(state: StateWithJobs, backups: readonly Backup[]): readonly BackupAssessment[] {
  const { faults = [], passedAtMs = 0 } = state.jobs?.rehearsal ?? {};
  const backupsByFault = faults.map((fault) => ({
    fault,
    backups: new Set(backupsAffectedBy(fault, backups)),
  }));
  const clusterDataFault = unresolvedFaults(state).find(({ kind }) => kind === "contents");
  return backups.map((backup) => {
    const backupFaults = backupsByFault.flatMap((each) => (each.backups.has(backup) ? [each.fault] : []));
    const dataFaults = backupFaults.filter(({ kind }) => kind !== "wal");
    const doubtingFault = backup.endedAtMs > passedAtMs ? clusterDataFault : undefined;
    const trustApplies: Readonly<Record<BackupTrust, boolean>> = {
      sound: true,
      doubted: doubtingFault !== undefined,
      suspected: dataFaults.length > 0,
      damaged: backup.hasDamagedPages === true || dataFaults.some(({ isProven }) => isProven),
    };
    const fault = backupFaults.at(-1) ?? doubtingFault;
    const damagedPagesFlaw =
      backup.hasDamagedPages === true ? `backup ${backup.name} has damaged pages` : null;
    return {
      backup,
      trust: TRUST_LEVELS.findLast((trust) => trustApplies[trust]) ?? "sound",
      isRestorable: !trustApplies.damaged && !backupFaults.some(({ isProven }) => isProven),
      flaw: fault === undefined ? damagedPagesFlaw : `the restore test of ${fault.backup} has failed`,
      failedRehearsal: backupFaults.at(-1)?.operationId ?? null,
    };
  });
}

/**
 * Lists the backups that a fault affects. A damaged file may be in any backup of the tested backup's set.
 * Missing WAL is also needed by all older backups. Damage in the cluster's own data is also copied into later
 * backups.
 */
function backupsAffectedBy(fault: RestoreTestFault, backups: readonly Backup[]): readonly Backup[] {
  const { kind, backup, backupAtMs, passedAtMs = Infinity } = fault;
  if (kind === "files")
    return backupSetsOf(backups).find((set) => set.some(({ name }) => name === backup)) ?? [];
  if (kind === "wal") return backups.filter(({ endedAtMs }) => endedAtMs <= backupAtMs);
  const fromMs = fault.hadPassed === true ? backupAtMs + 1 : backupAtMs;
  return backups.filter(({ endedAtMs }) => fromMs <= endedAtMs && endedAtMs < passedAtMs);
}
