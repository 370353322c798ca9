/** What rehearsals have found wrong, and which backups that affects (`roadmap/0022-backups.md`). Pure. */
import type { ClusterState } from "../state.ts";
import { type Backup, setsOf } from "./backup.ts";
import type { Fault, FaultKind, JobRecord, Rehearsed } from "./job-records.ts";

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

/**
 * The backups that a fault of these kinds affects. A damaged file may be in any backup of its set, older backups need the same WAL, and
 * later ones copy what is wrong in the cluster's own data.
 *
 * @param backups oldest first.
 */
export function affectedBy(
  { jobs }: Records,
  backups: readonly Backup[],
  kinds: readonly FaultKind[],
): ReadonlyMap<string, Fault> {
  const affected = new Map<string, Fault>();
  for (const fault of jobs?.rehearsal?.faults?.filter(({ kind }) => kinds.includes(kind)) ?? []) {
    const { backup, backupAtMs, passedAtMs = Infinity } = fault;
    const fromMs = fault.hadPassed === true ? backupAtMs + 1 : backupAtMs;
    const same = {
      files: setsOf(backups).find((set) => set.some(({ name }) => name === backup)) ?? [],
      wal: backups.filter(({ endedAtMs }) => endedAtMs <= backupAtMs),
      contents: backups.filter(({ endedAtMs }) => fromMs <= endedAtMs && endedAtMs < passedAtMs),
    }[fault.kind];
    for (const { name } of same) affected.set(name, fault);
  }
  return affected;
}

/** As `affectedBy`, without those backups. */
export function unaffectedBy(
  state: Records,
  backups: readonly Backup[],
  kinds: readonly FaultKind[],
): readonly Backup[] {
  const affected = affectedBy(state, backups, kinds);
  return backups.filter(({ name }) => !affected.has(name));
}

/** Oldest first. */
export function openFaults({ jobs }: Records): readonly Fault[] {
  return jobs?.rehearsal?.faults?.filter(isOpen) ?? [];
}

/** Damage in the cluster's own data may have begun at any time since the last backup that passed. */
export function doubtAbout(state: Records, { endedAtMs }: Backup): Fault | undefined {
  const isLater = endedAtMs > (state.jobs?.rehearsal?.passedAtMs ?? 0);
  return isLater ? openFaults(state).find(({ kind }) => kind === "contents") : undefined;
}

/** What a restore chooses from: those that are beyond doubt, and else those of which no damage is known. */
export function soundBackups(state: Records, backups: readonly Backup[]): readonly (readonly Backup[])[] {
  const unmarked = unaffectedBy(state, backups, ["files", "contents"]).filter(
    (each) => each.hasDamagedPages !== true,
  );
  return [unmarked.filter((each) => doubtAbout(state, each) === undefined), unmarked];
}
