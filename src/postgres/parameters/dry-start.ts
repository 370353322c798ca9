/**
 * Supports a dry start: PostgreSQL is started in a directory without WAL, so it runs its whole startup and
 * exits when it turns to the data. `hasStartReachedData` detects whether a start got that far.
 */
import { copyFileSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { type ProgramResult, runProgram, SHORT_PROGRAM_MS_MAX } from "../../system/program.ts";
import type { Limit } from "../../system/program-limit.ts";

/**
 * The subdirectories of a data directory, except `pg_wal`. Without `pg_wal`, PostgreSQL exits as soon as it
 * turns to the data.
 */
const DIRECTORIES = [
  ...["global", "base", "base/1", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_logical/snapshots"],
  ...["pg_logical/mappings", "pg_multixact", "pg_multixact/members", "pg_multixact/offsets", "pg_notify"],
  ...["pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans", "pg_tblspc"],
  ...["pg_twophase", "pg_xact"],
];

/**
 * Creates `directory` as a skeleton of a data directory. `PG_VERSION` and `pg_control` are copied from
 * `dataDirectory`, because PostgreSQL does not start without them.
 */
export function createSkeletonWithoutWal(dataDirectory: string, directory: string): void {
  mkdirSync(directory, { mode: 0o700 });
  for (const name of DIRECTORIES) mkdirSync(join(directory, name), { mode: 0o700 });
  for (const name of ["PG_VERSION", "global/pg_control"])
    copyFileSync(join(dataDirectory, name), join(directory, name));
}

/**
 * Runs `initdb` to create throwaway data in `directory`. Whatever the directory contained is deleted first.
 */
export function createEmptyData(
  binDirectory: string,
  directory: string,
  limit: Limit,
): Promise<ProgramResult> {
  rmSync(directory, { recursive: true, force: true });
  const options = ["--no-sync", "--no-locale", "--auth=reject", "--wal-segsize=1"];
  return runProgram({
    command: [join(binDirectory, "initdb"), `--pgdata=${directory}`, ...options],
    ...limit,
  });
}

/**
 * Runs a test that needs a control file. The test gets `dataDirectory` if that contains data. Otherwise it
 * gets throwaway data, which is created in `scratchDirectory` and removed afterwards.
 */
export async function withRealOrScratchData<T>(
  {
    binDirectory,
    dataDirectory,
    scratchDirectory,
  }: Readonly<Record<"binDirectory" | "dataDirectory" | "scratchDirectory", string>>,
  runTest: (dataDirectory: string) => Promise<T>,
): Promise<Result<T, string>> {
  if (existsSync(join(dataDirectory, "PG_VERSION"))) return ok(await runTest(dataDirectory));
  try {
    const initdbRun = await createEmptyData(binDirectory, scratchDirectory, {
      stillMs: SHORT_PROGRAM_MS_MAX,
    });
    return initdbRun.ok ? ok(await runTest(scratchDirectory)) : err(initdbRun.error.message);
  } finally {
    rmSync(scratchDirectory, { recursive: true, force: true });
  }
}

/**
 * Checks whether the last start got as far as reading the data. PostgreSQL writes `postmaster.opts` after it
 * has set up its memory, log and sockets, and only then reads its data. If it exits earlier, the cause is the
 * configuration or the host, and replacing the data would not help.
 */
export function hasStartReachedData(directory: string): boolean {
  return existsSync(optionsFile(directory));
}

/**
 * Removes `postmaster.opts`. Call this before a start, so that `hasStartReachedData` refers to that start and not
 * to an earlier one.
 */
export function removePostmasterOpts(directory: string): void {
  rmSync(optionsFile(directory), { force: true });
}

function optionsFile(directory: string): string {
  return join(directory, "postmaster.opts");
}
