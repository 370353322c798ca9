/** Runs `restore_command` and `archive_command` for a single file, in the way that PostgreSQL runs them. */
import { type ProgramResult, runProgram, serverEnvironment } from "../../system/program.ts";
import { withoutQueueOptions } from "./pgbackrest.ts";
import { replaySpoolVariables } from "./replay-spool.ts";

export interface ArchiveFetch {
  readonly dataDirectory: string;
  /** The command, in the syntax of PostgreSQL's `restore_command`. */
  readonly restoreCommand: string;
  /** The name of a WAL file. */
  readonly wal: string;
  /**
   * The path that replaces `%p`, relative to the data directory. It is inserted into the command without
   * quotes.
   */
  readonly path: string;
  /** Additional environment variables for the command. */
  readonly environment?: Readonly<Record<string, string>>;
  /**
   * Set if the following WAL files are requested right afterwards, so that the tool may prefetch them. The
   * caller must then use `withReplaySpool`. If absent, the tool handles only this file.
   */
  readonly isSequential?: true;
  /** The abort signal of the job that runs the command. If absent, the command gets a short deadline. */
  readonly signal?: AbortSignal;
}

/**
 * How long a job's command may make no progress. A job waits for a slow archive, because a segment can be as
 * large as a gigabyte. An archive that hangs is asked again later.
 */
const NO_PROGRESS_MS_MAX = 60_000;
/**
 * The total limit for a job's command, because a command that retries for ever always seems to make progress.
 * The size of one file does not grow with the database, and this limit allows a gigabyte at 2 MB per second.
 */
const JOB_DEADLINE_MS = 10 * 60_000;
/**
 * The limit for a command outside a job. Nobody can cancel that command, and the member soon repeats its
 * request.
 */
const DEADLINE_MS = 60_000;

/**
 * Returns environment variables that turn off prefetching and spooling. pgBackRest and WAL-G treat each
 * request as the start of a replay, and fetch the following files in the background. That wastes traffic, and
 * a file served from their spool does not prove that the repository has it. For archiving, pgBackRest's spool
 * accepts only files that are waiting for PostgreSQL's archiver.
 *
 * Environment variables override the tools' configuration files, but not options in the command. If the
 * command still has `--archive-async`, the variables only make the queue as short as possible.
 */
function noPrefetchEnvironment(command: string): Readonly<Record<string, string>> {
  return {
    // pgBackRest refuses `--spool-path` unless `archive-async` is on.
    ...(command.includes("--spool-path") ? {} : { PGBACKREST_ARCHIVE_ASYNC: "n" }),
    PGBACKREST_ARCHIVE_GET_QUEUE_MAX: "0",
    WALG_DOWNLOAD_CONCURRENCY: "1",
  };
}

/** The outcome of a `restore_command` that returned no file. */
export interface FetchFailure {
  /** Null if a signal or a time limit terminated the command. */
  readonly exitCode: number | null;
  /** The command's error output, which may contain a secret key. */
  readonly said: string;
}

/**
 * Fetches one file with `restore_command`.
 * @returns false if the command failed. That does not prove that the archive lacks the file, because the
 * archive may be unreachable.
 */
export async function fetchFromArchive(fetch: ArchiveFetch): Promise<boolean> {
  return (await runRestoreCommand(fetch)) === null;
}

/**
 * Runs `restore_command` or `archive_command` as PostgreSQL does: in the data directory, and with the
 * server's environment.
 */
export function runWalCommand(
  template: string,
  placeholders: RegExp,
  run: Omit<ArchiveFetch, "restoreCommand">,
): Promise<ProgramResult> {
  const { dataDirectory: directory, wal, path, environment: extraVariables, signal } = run;
  const values: Readonly<Record<string, string>> = { p: path, f: wal, r: wal, "%": "%" };
  const command = ["/bin/sh", "-c", template.replaceAll(placeholders, (_all, name) => values[name] ?? "")];
  const spoolVariables =
    run.isSequential === true ? replaySpoolVariables(directory) : noPrefetchEnvironment(template);
  const environment = { ...serverEnvironment(process.env, directory), ...spoolVariables, ...extraVariables };
  const limit =
    signal === undefined
      ? { deadlineMs: DEADLINE_MS }
      : { signal, stillMs: NO_PROGRESS_MS_MAX, deadlineMs: JOB_DEADLINE_MS };
  return runProgram({ command, directory, environment, ...limit });
}

/** Runs `restore_command` for one file. @returns how the command failed, or null if it succeeded. */
export async function runRestoreCommand(fetch: ArchiveFetch): Promise<FetchFailure | null> {
  const { restoreCommand, isSequential } = fetch;
  const command = isSequential === true ? restoreCommand : withoutQueueOptions(restoreCommand);
  const run = await runWalCommand(command, /%([pfr%])/g, fetch);
  if (run.ok) return null;
  const { exitCode = null, message, stderr } = run.error;
  return { exitCode, said: exitCode === null ? stderr : message.slice(message.indexOf(": ") + 2) };
}
