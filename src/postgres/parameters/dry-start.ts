/** How far a start of PostgreSQL gets, and a directory in which it gets exactly to its data. */
import { copyFileSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { BRIEF_MS_MAX, type ProgramResult, runProgram } from "../../system/program.ts";
import type { Limit } from "../../system/program-limit.ts";

/** The subdirectories of a data directory except `pg_wal`. Without that one a start ends at this point. */
const DIRECTORIES = [
  ...["global", "base", "base/1", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_logical/snapshots"],
  ...["pg_logical/mappings", "pg_multixact", "pg_multixact/members", "pg_multixact/offsets", "pg_notify"],
  ...["pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans", "pg_tblspc"],
  ...["pg_twophase", "pg_xact"],
];

/** Creates `directory` with the data's version and control file, because a server does not start without them. */
export function layOutWithoutWal(dataDirectory: string, directory: string): void {
  mkdirSync(directory, { mode: 0o700 });
  for (const name of DIRECTORIES) mkdirSync(join(directory, name), { mode: 0o700 });
  for (const name of ["PG_VERSION", "global/pg_control"])
    copyFileSync(join(dataDirectory, name), join(directory, name));
}

/** Data to be thrown away, in place of whatever `directory` holds. */
export function makeEmptyData(binDirectory: string, directory: string, limit: Limit): Promise<ProgramResult> {
  rmSync(directory, { recursive: true, force: true });
  const options = ["--no-sync", "--no-locale", "--auth=reject", "--wal-segsize=1"];
  return runProgram({
    command: [join(binDirectory, "initdb"), `--pgdata=${directory}`, ...options],
    ...limit,
  });
}

/** Runs a trial, which needs a control file: that of `dataDirectory`, or else one of data that is made in `scratchDirectory` and removed. */
export async function withAnyData<T>(
  {
    binDirectory,
    dataDirectory,
    scratchDirectory,
  }: Readonly<Record<"binDirectory" | "dataDirectory" | "scratchDirectory", string>>,
  trial: (dataDirectory: string) => Promise<T>,
): Promise<Result<T, string>> {
  if (existsSync(join(dataDirectory, "PG_VERSION"))) return ok(await trial(dataDirectory));
  try {
    const made = await makeEmptyData(binDirectory, scratchDirectory, { stillMs: BRIEF_MS_MAX });
    return made.ok ? ok(await trial(scratchDirectory)) : err(made.error.message);
  } finally {
    rmSync(scratchDirectory, { recursive: true, force: true });
  }
}

/**
 * PostgreSQL writes its options after it has its memory, log and sockets, and only then reads its data. If it ends before that, the
 * configuration or the host is the reason, and other data would not help.
 */
export function hasReachedData(directory: string): boolean {
  return existsSync(optionsFile(directory));
}

/** Call it before a start, so that `hasReachedData` is about that one. */
export function forgetReachedData(directory: string): void {
  rmSync(optionsFile(directory), { force: true });
}

function optionsFile(directory: string): string {
  return join(directory, "postmaster.opts");
}
