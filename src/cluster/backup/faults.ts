/** What rehearsals have found wrong, and which backups that affects (`roadmap/0022-backups.md`). Pure. */
import type { ClusterState } from "../state.ts";
import { type Backup, setsOf } from "./backup.ts";
import type { Fault, FaultKind } from "./job-records.ts";

type Records = Pick<ClusterState, "jobs">;

/**
 * The backups that a fault of these kinds affects. A damaged file may be in any backup of its set, and older backups need the same WAL.
 *
 * @param backups oldest first.
 */
export function affectedBy(
  { jobs }: Records,
  backups: readonly Backup[],
  kinds: readonly FaultKind[],
): ReadonlyMap<string, Fault> {
  const affected = new Map<string, Fault>();
  for (const fault of jobs?.rehearsal?.faults ?? []) {
    const at = backups.findIndex(({ name }) => name === fault.backup);
    if (at < 0 || !kinds.includes(fault.kind)) continue;
    const same = {
      files: setsOf(backups).find((set) => set.some(({ name }) => name === fault.backup)) ?? [],
      wal: backups.slice(0, at + 1),
      contents: backups.slice(at, at + 1),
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

/** The newest fault, if no rehearsal has succeeded since. */
export function openFault({ jobs }: Records): Fault | undefined {
  const { faults, failed, succeeded } = jobs?.rehearsal ?? {};
  const fault = faults?.at(-1);
  return failed !== undefined && (fault?.atMs ?? -1) >= (succeeded?.endedAtMs ?? 0) ? fault : undefined;
}
