/**
 * Tracks the faults that restore tests have found, and derives which backups each fault affects
 * (`roadmap/0022-backups.md`). All functions are pure.
 */
import type { ClusterState } from "../state.ts";
import { type Backup, setsOf } from "./backup.ts";
import type { Fault, JobRecord, Rehearsed } from "./job-records.ts";

type Records = Pick<ClusterState, "jobs">;

/**
 * The limit for recorded faults. It is needed because nothing removes a fault from the list when its backup
 * expires.
 */
const FAULTS_MAX = 100;

/** Checks whether a fault is still open, which means that no restore test of a newer backup has succeeded. */
export function isOpen({ passedAtMs }: Fault): boolean {
  return passedAtMs === undefined;
}

/** Returns the record of restore tests, updated with the result of one more test. */
export function withRehearsed(
  { faults: before = [], ...record }: JobRecord,
  { fault: kind, ...about }: Rehearsed,
  run: Pick<Fault, "operationId" | "atMs">,
): JobRecord {
  const passedAtMs = Math.max(record.passedAtMs ?? 0, kind === undefined ? about.backupAtMs : 0);
  const had = about.backupAtMs === record.passedAtMs ? ({ hadPassed: true } as const) : {};
  const faults = [
    ...before.filter((each) => each.backup !== about.backup || (kind !== undefined && kind !== each.kind)),
    ...(kind === undefined ? [] : [{ ...about, kind, ...run, ...had }]),
  ].map((each: Fault) => (isOpen(each) && each.backupAtMs < passedAtMs ? { ...each, passedAtMs } : each));
  // The oldest open `contents` fault is retained beyond the limit, because it shows since when the cluster's
  // own data may be damaged.
  const first = faults.find((each) => isOpen(each) && each.kind === "contents");
  return {
    ...record,
    ...(passedAtMs === 0 ? {} : { passedAtMs }),
    faults: faults.filter((each, at) => each === first || at >= faults.length - FAULTS_MAX),
  };
}

/** Lists the open faults, oldest first. */
export function openFaults({ jobs }: Records): readonly Fault[] {
  return jobs?.rehearsal?.faults?.filter(isOpen) ?? [];
}

/**
 * How far the data of a backup is trusted, from best to worst.
 *
 * - `doubted` means that damage was found in the cluster's own data, and may have started at any time since
 *   the last backup that passed a restore test.
 * - `suspected` means that an unproven fault affects the backup.
 * - `damaged` means that there is evidence of damage in the backup.
 */
export const TRUSTS = ["sound", "doubted", "suspected", "damaged"] as const;

export type Trust = (typeof TRUSTS)[number];

/** What restore tests and page checksums have shown about one backup. */
export interface Standing {
  readonly backup: Backup;
  /**
   * How far the backup's data is trusted. A restore uses the most trusted backup that fits, and a damaged one
   * only on request. Lost WAL does not lower the trust, because the target of a restore may lie before the
   * loss.
   */
  readonly trust: Trust;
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
export function standingsOf(state: Records, backups: readonly Backup[]): readonly Standing[] {
  const { faults = [], passedAtMs = 0 } = state.jobs?.rehearsal ?? {};
  const affected = faults.map((fault) => ({ fault, backups: new Set(affectedBy(fault, backups)) }));
  const inCluster = openFaults(state).find(({ kind }) => kind === "contents");
  return backups.map((backup) => {
    const own = affected.flatMap((each) => (each.backups.has(backup) ? [each.fault] : []));
    const ofData = own.filter(({ kind }) => kind !== "wal");
    const doubt = backup.endedAtMs > passedAtMs ? inCluster : undefined;
    const holds: Readonly<Record<Trust, boolean>> = {
      sound: true,
      doubted: doubt !== undefined,
      suspected: ofData.length > 0,
      damaged: backup.hasDamagedPages === true || ofData.some(({ isProven }) => isProven),
    };
    const fault = own.at(-1) ?? doubt;
    const pages = backup.hasDamagedPages === true ? `backup ${backup.name} has damaged pages` : null;
    return {
      backup,
      trust: TRUSTS.findLast((trust) => holds[trust]) ?? "sound",
      isRestorable: !holds.damaged && !own.some(({ isProven }) => isProven),
      flaw: fault === undefined ? pages : `the restore test of ${fault.backup} has failed`,
      failedRehearsal: own.at(-1)?.operationId ?? null,
    };
  });
}

/**
 * Lists the backups that a fault affects. A damaged file may be in any backup of the tested backup's set.
 * Missing WAL is also needed by all older backups. Damage in the cluster's own data is also copied into later
 * backups.
 */
function affectedBy(fault: Fault, backups: readonly Backup[]): readonly Backup[] {
  const { kind, backup, backupAtMs, passedAtMs = Infinity } = fault;
  if (kind === "files") return setsOf(backups).find((set) => set.some(({ name }) => name === backup)) ?? [];
  if (kind === "wal") return backups.filter(({ endedAtMs }) => endedAtMs <= backupAtMs);
  const fromMs = fault.hadPassed === true ? backupAtMs + 1 : backupAtMs;
  return backups.filter(({ endedAtMs }) => fromMs <= endedAtMs && endedAtMs < passedAtMs);
}
