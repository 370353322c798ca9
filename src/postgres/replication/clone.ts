/** Clones a running server with `pg_basebackup`. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { ClusterId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type JobProgramOptions, type ProgramFailure, runProgram } from "../../system/program.ts";
import { type ReplicationConnection, renderCopyConninfo } from "../conninfo.ts";
import { ensureStandbySignal, markDataDirectory } from "../data-directory.ts";
import { tablespaceMappingOption } from "../tablespaces.ts";

export interface CloneRun {
  readonly binDirectory: string;
  readonly workDirectory: string;
  /**
   * The separate WAL directory, which `pg_wal` will link to. Null if the WAL is to be inside the data
   * directory.
   */
  readonly walDirectory: string | null;
  /** For each tablespace, its path on the source and the path of its copy on this host. */
  readonly tablespaces: readonly (readonly [location: string, place: string])[];
  readonly clusterId: ClusterId;
  readonly source: ReplicationConnection;
  /** The highest transfer rate, in bytes a second. Null if the rate is not limited. */
  readonly rateMax: number | null;
  readonly program: JobProgramOptions;
  /**
   * Reports the progress of the copy. In the phase `finishing` all files have arrived, and only the rest of
   * the WAL and the sync to disk remain.
   */
  readonly onProgress: (progress: CopyProgress, phase: "copying" | "finishing") => void;
}

export interface CopyProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

/**
 * Clones a running server into `workDirectory`. The copy includes the WAL that makes it consistent, is synced
 * to disk, and gets guacamole's marker file and a `standby.signal`. If `pg_basebackup` fails, the copy is
 * removed.
 */
export async function runBaseBackup(run: CloneRun): Promise<Result<void, ProgramFailure>> {
  const result = await copyPreferringSlot(run);
  if (!result.ok) return result;
  markDataDirectory(run.workDirectory, run.clusterId);
  ensureStandbySignal(run.workDirectory);
  return ok(undefined);
}

/**
 * Tests whether a clone can start: starts a copy, and cancels and removes it as soon as data arrives. Data
 * arrives only if the source accepts this member's login and has a free WAL sender, and if the target
 * directories on this host are usable.
 */
export async function testBaseBackup(run: CloneRun): Promise<Result<void, ProgramFailure>> {
  const firstData = new AbortController();
  const signal = AbortSignal.any([run.program.signal, firstData.signal]);
  const result = await copyPreferringSlot({
    ...run,
    program: { ...run.program, signal },
    onProgress: () => firstData.abort(),
  });
  await removeWorkDirectories(run);
  return firstData.signal.aborted && !run.program.signal.aborted ? ok(undefined) : result;
}

/**
 * Runs `pg_basebackup` with a temporary replication slot, which makes the source retain the WAL that is
 * written during the copy. If that run fails before any data arrives, as when the source has no free slot, a
 * second run uses no slot. That run streams the WAL as it is written, which is usually in time.
 */
async function copyPreferringSlot(run: CloneRun): Promise<Result<void, ProgramFailure>> {
  let hasStarted = false;
  const onProgress: CloneRun["onProgress"] = (progress, phase) => {
    hasStarted = true;
    run.onProgress(progress, phase);
  };
  const withSlot = await copyOnce({ ...run, onProgress }, []);
  if (withSlot.ok || hasStarted || withSlot.error.wasCancelled) return withSlot;
  const withoutSlot = await copyOnce({ ...run, onProgress }, ["--no-slot"]);
  return withoutSlot.ok || hasStarted ? withoutSlot : withSlot;
}

async function copyOnce(run: CloneRun, options: readonly string[]): Promise<Result<void, ProgramFailure>> {
  await removeWorkDirectories(run);
  const result = await runProgram({
    command: [
      join(run.binDirectory, "pg_basebackup"),
      `--dbname=${renderCopyConninfo(run.source)}`,
      `--pgdata=${run.workDirectory}`,
      ...(run.walDirectory === null ? [] : [`--waldir=${run.walDirectory}`]),
      ...run.tablespaces.map(([location, localPath]) => tablespaceMappingOption(location, localPath)),
      ...(run.rateMax === null ? [] : [`--max-rate=${Math.ceil(run.rateMax / 1024)}`]),
      ...options,
      "--wal-method=stream",
      "--checkpoint=fast",
      "--no-password",
      "--no-manifest",
      "--progress",
    ],
    ...run.program,
    onErrorLine: (line) => {
      const progress = parseCopyProgress(line);
      if (progress !== null)
        run.onProgress(progress, / (\d+)\/\1 tablespace/.test(line) ? "finishing" : "copying");
    },
  });
  if (result.ok) return ok(undefined);
  await removeWorkDirectories(run);
  return err(result.error);
}

/**
 * Removes the copy's data, WAL and tablespace directories. The removal can take minutes, so it is
 * asynchronous, and no pledge has to wait for it.
 */
async function removeWorkDirectories({ workDirectory, walDirectory, tablespaces }: CloneRun): Promise<void> {
  const tablespacePaths = tablespaces.map(([, localPath]) => localPath);
  for (const directory of [workDirectory, walDirectory, ...tablespacePaths])
    if (directory !== null) await rm(directory, { recursive: true, force: true });
}

/**
 * Parses a progress line of `pg_basebackup` or `pg_rewind`, such as `23013/30234 kB (76%)…`. Returns null for
 * any other line.
 */
export function parseCopyProgress(line: string): CopyProgress | null {
  const match = /^\s*(\d+)\/(\d+) kB \(/.exec(line);
  if (match === null) return null;
  return { doneBytes: Number(match[1]) * 1024, totalBytes: Number(match[2]) * 1024 };
}
