import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { ClusterId } from "../../base/ids.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type JobProgram, type ProgramFailure, runProgram } from "../../system/program.ts";
import { type ReplicationConnection, renderCopyConninfo } from "../conninfo.ts";
import { ensureStandbySignal, markDataDirectory } from "../data-directory.ts";
import { mappingOption } from "../tablespaces.ts";

export interface CloneRun {
  readonly binDirectory: string;
  readonly workDirectory: string;
  /** The separate WAL directory, which `pg_wal` will link to. Null: inside the data directory. */
  readonly walDirectory: string | null;
  /** Where each tablespace of the source shall lie here. */
  readonly tablespaces: readonly (readonly [location: string, place: string])[];
  readonly clusterId: ClusterId;
  readonly source: ReplicationConnection;
  /** In bytes a second. Null: as fast as it can. */
  readonly rateMax: number | null;
  readonly program: JobProgram;
  /** `finishing`: all files have come. The rest of the WAL follows, and the sync. */
  readonly onProgress: (progress: CopyProgress, phase: "copying" | "finishing") => void;
}

export interface CopyProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

/**
 * Clones a running server into `workDirectory`: with the WAL that makes the copy consistent, synced, marked as guacamole's and as a
 * standby. After a failure the copy is removed.
 */
export async function runBaseBackup(run: CloneRun): Promise<Result<void, ProgramFailure>> {
  const copied = await copy(run);
  if (!copied.ok) return copied;
  markDataDirectory(run.workDirectory, run.clusterId);
  ensureStandbySignal(run.workDirectory);
  return ok(undefined);
}

/**
 * Begins a copy, and gives it up as soon as data comes. So much must succeed before it does: the source lets this member in, has a
 * walsender to spare, and its files find their places here.
 */
export async function tryBaseBackup(run: CloneRun): Promise<Result<void, ProgramFailure>> {
  const begun = new AbortController();
  const signal = AbortSignal.any([run.program.signal, begun.signal]);
  const tried = await copy({ ...run, program: { ...run.program, signal }, onProgress: () => begun.abort() });
  await removeWork(run);
  return begun.signal.aborted && !run.program.signal.aborted ? ok(undefined) : tried;
}

/** A slot keeps the WAL at the source that comes meanwhile. Where none is free, WAL is received as it comes, mostly in time. */
async function copy(run: CloneRun): Promise<Result<void, ProgramFailure>> {
  let hasBegun = false;
  const onProgress: CloneRun["onProgress"] = (progress, phase) => {
    hasBegun = true;
    run.onProgress(progress, phase);
  };
  const withSlot = await copyOnce({ ...run, onProgress }, []);
  if (withSlot.ok || hasBegun || withSlot.error.wasCancelled) return withSlot;
  const withoutSlot = await copyOnce({ ...run, onProgress }, ["--no-slot"]);
  return withoutSlot.ok || hasBegun ? withoutSlot : withSlot;
}

async function copyOnce(run: CloneRun, options: readonly string[]): Promise<Result<void, ProgramFailure>> {
  await removeWork(run);
  const copied = await runProgram({
    command: [
      join(run.binDirectory, "pg_basebackup"),
      `--dbname=${renderCopyConninfo(run.source)}`,
      `--pgdata=${run.workDirectory}`,
      ...(run.walDirectory === null ? [] : [`--waldir=${run.walDirectory}`]),
      ...run.tablespaces.map(([location, place]) => mappingOption(location, place)),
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
  if (copied.ok) return ok(undefined);
  await removeWork(run);
  return err(copied.error);
}

/** It can take minutes, and no pledge waits for it. */
async function removeWork({ workDirectory, walDirectory, tablespaces }: CloneRun): Promise<void> {
  const places = tablespaces.map(([, place]) => place);
  for (const directory of [workDirectory, walDirectory, ...places])
    if (directory !== null) await rm(directory, { recursive: true, force: true });
}

/** Reads the progress lines of `pg_basebackup` and `pg_rewind`: `23013/30234 kB (76%)…`. */
export function parseCopyProgress(line: string): CopyProgress | null {
  const match = /^\s*(\d+)\/(\d+) kB \(/.exec(line);
  if (match === null) return null;
  return { doneBytes: Number(match[1]) * 1024, totalBytes: Number(match[2]) * 1024 };
}
