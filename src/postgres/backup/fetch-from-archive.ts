import { type ProgramResult, runProgram, serverEnvironment } from "../../system/program.ts";

export interface ArchiveFetch {
  readonly dataDirectory: string;
  /** As in PostgreSQL's `restore_command`. */
  readonly restoreCommand: string;
  /** The name of a WAL file. */
  readonly wal: string;
  /** Where the file is put, in the data directory: it stands in the command without quotes. */
  readonly path: string;
  /** Further variables for the command. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The next files are asked for right afterwards, so the tool may fetch ahead. Absent: it handles this file alone. */
  readonly isSequential?: true;
  /** That of the job. Absent: the command has a short deadline. */
  readonly signal?: AbortSignal;
}

/** A job waits for a slow archive, since a segment may have a gigabyte. One that hangs is asked again later. */
const STILL_MS = 60_000;
/** A command that tries again and again never stands still. One file does not grow with the database: this is a gigabyte at 2 MB a second. */
const JOB_DEADLINE_MS = 10 * 60_000;
/** Nobody can cancel a command outside a job, and its member soon asks anew. */
const DEADLINE_MS = 60_000;

/**
 * pgBackRest and WAL-G take each file for the beginning of a replay, and fetch the next ones in the background. That is traffic for nothing,
 * and an answer from their spool does not show that the repository has the file. pgBackRest's spool for archiving takes only
 * files that wait for PostgreSQL's archiver.
 *
 * Variables count before the tools' files, and after options in the command: with `--archive-async` there, the queue is as short as it can be.
 */
function withoutSpool(command: string): Readonly<Record<string, string>> {
  return {
    // pgBackRest refuses that option without `archive-async`.
    ...(command.includes("--spool-path") ? {} : { PGBACKREST_ARCHIVE_ASYNC: "n" }),
    PGBACKREST_ARCHIVE_GET_QUEUE_MAX: "0",
    WALG_DOWNLOAD_CONCURRENCY: "1",
  };
}

/** How `restore_command` ended without a file. */
export interface Miss {
  /** Null: a signal or a time limit has ended it. */
  readonly exitCode: number | null;
  /** It may contain a key. */
  readonly said: string;
}

/** @returns false if the command failed. That does not show that the archive lacks the file: it may be out of reach. */
export async function fetchFromArchive(fetch: ArchiveFetch): Promise<boolean> {
  return (await runRestoreCommand(fetch)) === null;
}

/** Runs `restore_command` or `archive_command` as PostgreSQL does: in the data directory, with its environment. */
export function runWalCommand(
  template: string,
  placeholders: RegExp,
  run: Omit<ArchiveFetch, "restoreCommand">,
): Promise<ProgramResult> {
  const { dataDirectory: directory, wal, path, environment: more, signal } = run;
  const values: Readonly<Record<string, string>> = { p: path, f: wal, r: wal, "%": "%" };
  const command = ["/bin/sh", "-c", template.replaceAll(placeholders, (_all, name) => values[name] ?? "")];
  const alone = run.isSequential === true ? {} : withoutSpool(template);
  const environment = { ...serverEnvironment(process.env, directory), ...alone, ...more };
  const limit =
    signal === undefined
      ? { deadlineMs: DEADLINE_MS }
      : { signal, stillMs: STILL_MS, deadlineMs: JOB_DEADLINE_MS };
  return runProgram({ command, directory, environment, ...limit });
}

/** @returns null if it succeeded. */
export async function runRestoreCommand(fetch: ArchiveFetch): Promise<Miss | null> {
  const run = await runWalCommand(fetch.restoreCommand, /%([pfr%])/g, fetch);
  if (run.ok) return null;
  const { exitCode = null, message, stderr } = run.error;
  return { exitCode, said: exitCode === null ? stderr : message.slice(message.indexOf(": ") + 2) };
}
