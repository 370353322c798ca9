/** What rehearsals have found wrong, and which backups that affects (`roadmap/0022-backups.md`). Pure. */
import type { ClusterState } from "../state.ts";
import { type Backup, setsOf } from "./backup.ts";
import type { Fault, JobRecord, Rehearsed } from "./job-records.ts";

type Records = Pick<ClusterState, "jobs">;

/** Their backups expire, and nobody takes them off the list then. */
const FAULTS_MAX = 100;

/** No rehearsal of a newer backup has succeeded. */
export function isOpen({ passedAtMs }: Fault): boolean {
  return passedAtMs === undefined;
}

/** The record of rehearsals after one more. */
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
  // It says since when the cluster's own data may be damaged.
  const first = faults.find((each) => isOpen(each) && each.kind === "contents");
  return {
    ...record,
    ...(passedAtMs === 0 ? {} : { passedAtMs }),
    faults: faults.filter((each, at) => each === first || at >= faults.length - FAULTS_MAX),
  };
}

/** Oldest first. */
export function openFaults({ jobs }: Records): readonly Fault[] {
  return jobs?.rehearsal?.faults?.filter(isOpen) ?? [];
}

/**
 * How far the data of a backup is trusted, the best first. `doubted`: damage was found in the cluster's own data, and may have begun at any
 * time since the last backup that passed. `suspected`: a fault without proof affects it. `damaged`: there is evidence.
 */
export const TRUSTS = ["sound", "doubted", "suspected", "damaged"] as const;

export type Trust = (typeof TRUSTS)[number];

export interface Standing {
  readonly backup: Backup;
  /** A restore takes the best that fits, and a damaged one only on request. Lost WAL does not count: the target may lie before it. */
  readonly trust: Trust;
  /** Nothing shows that a moment since its end cannot be restored from it. */
  readonly isRestorable: boolean;
  /** A clause: why it takes the place of no other backup, and no standby is cloned from it. Null: nothing speaks against it. */
  readonly flaw: string | null;
  /** The operation of the last rehearsal whose fault affects it. Null: there is none. */
  readonly failedRehearsal: string | null;
}

/** What is known against each backup: for lists, restores, clones and the retention alike. @param backups oldest first. */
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

/** A damaged file may be in any backup of its set, older backups need the same WAL, and later ones copy what is wrong in the cluster's own data. */
function affectedBy(fault: Fault, backups: readonly Backup[]): readonly Backup[] {
  const { kind, backup, backupAtMs, passedAtMs = Infinity } = fault;
  if (kind === "files") return setsOf(backups).find((set) => set.some(({ name }) => name === backup)) ?? [];
  if (kind === "wal") return backups.filter(({ endedAtMs }) => endedAtMs <= backupAtMs);
  const fromMs = fault.hadPassed === true ? backupAtMs + 1 : backupAtMs;
  return backups.filter(({ endedAtMs }) => fromMs <= endedAtMs && endedAtMs < passedAtMs);
}
