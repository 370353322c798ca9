/** Backups and hosts for the tests of the retention. A WAL file is written each minute, so a moment is also a position. */
import { ok } from "../../../src/base/result.ts";
import { segmentName } from "../../../src/base/wal-names.ts";
import type { Backup } from "../../../src/cluster/backup/backup.ts";
import type { Retention } from "../../../src/cluster/backup/backups-spec.ts";
import { type ArchiveCheckProgress, restoreCommandHashOf } from "../../../src/cluster/backup/checked-wal.ts";
import type { BackupStore, HostStorage } from "../../../src/cluster/backup/expiry.ts";
import { withRestoreTestResult } from "../../../src/cluster/backup/faults.ts";
import type { FaultKind, JobRecord } from "../../../src/cluster/backup/job-records.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { RetentionView } from "../../../src/decision/backup/decide-retention.ts";
import { clusterState, lsn, reign, SYSTEM, timeline } from "../situation.ts";

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
const BYTES = 2 ** 24;

export const lsnAt = (atMs: number) => lsn((1 + Math.floor(atMs / MINUTE)) * BYTES);
export const walAt = (atMs: number, line = 1) => segmentName(timeline(line), lsnAt(atMs), BYTES);

/** It took a minute. */
export function backupAt(endedAtMs: number, more: Partial<Backup> = {}, line = 1): Backup {
  const startedAtMs = endedAtMs - MINUTE;
  return {
    ...{ name: `day-${endedAtMs / DAY}`, member: "m2", startedAtMs, endedAtMs, bytes: 1, isVerified: true },
    startWal: walAt(startedAtMs, line),
    end: { timeline: timeline(line), lsn: lsnAt(endedAtMs) },
    systemIdentifier: SYSTEM,
    ...more,
  };
}

/** @param story rehearsals in their order, as in "1, 3 files, 4 wal?": the day of the backup, the fault, and "?" if it has no proof. */
export function rehearsed(story: string): JobRecord {
  return story.split(", ").reduce<JobRecord>((record, words) => {
    const [day, fault] = words.replace("?", "").split(" ") as [string, FaultKind?];
    const found = fault && { fault, ...(words.endsWith("?") ? {} : { isProven: true as const }) };
    const about = { backup: `day-${day}`, backupAtMs: Number(day) * DAY, ...found };
    return withRestoreTestResult(record, about, { operationId: words, atMs: 5 * DAY });
  }, {});
}

export function stateWith(retention: Retention, more: Partial<ClusterState> = {}): ClusterState {
  const state = clusterState({
    reign: reign({ lineage: { timeline: timeline(1), ancestors: [] } }),
    ...more,
  });
  const postgres = { parameters: { cluster: { restore_command: "cp" } } };
  return { ...state, spec: { ...state.spec, postgres, backups: { retention } } };
}

/** All WAL from that moment until now has come back. */
export function checkedOf(state: ClusterState, nowMs: number, fromMs = -MINUTE): ArchiveCheckProgress {
  const line = state.reign?.lineage?.timeline ?? timeline(1);
  const end = lsn(lsnAt(nowMs) + BYTES);
  return {
    ...{ count: 1, commandMark: restoreCommandHashOf(state), timeline: line, goal: null, missing: null },
    ranges: [{ from: lsnAt(fromMs), to: end }],
    histories: Array.from({ length: line }, (_, at) => timeline(at + 1)),
    reached: { timeline: line, lsn: end, atMs: nowMs },
  };
}

export function storageOf(
  backups: readonly Backup[],
  nowMs: number,
  tool: BackupStore["tool"] = "pg_basebackup",
): HostStorage {
  const store = { tool, backups, removesWal: true, hasLeftovers: false };
  return {
    store,
    work: null,
    isRemoving: false,
    data: { redoLsn: lsnAt(nowMs), segmentBytes: BYTES },
    steadyMs: nowMs,
    watchedMs: Number.POSITIVE_INFINITY,
  };
}

/** Three hosts that share their storage. */
export function viewOf(
  state: ClusterState,
  backups: readonly Backup[],
  nowMs: number,
  tool?: BackupStore["tool"],
): RetentionView {
  const hosts = state.members.map(({ name }) => ({
    name,
    storage: ok(storageOf(backups, nowMs, tool)),
    postgres: null,
  }));
  return {
    state,
    retention: state.spec.backups?.retention ?? {},
    hosts,
    checked: checkedOf(state, nowMs),
    nowMs,
  };
}
