import { runProgram, serverEnvironment } from "../program.ts";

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
  /** Ends the command. Absent: only its deadline does. */
  readonly signal?: AbortSignal;
}

/** An archive that hangs is asked again later. */
const DEADLINE_MS = 60_000;

/**
 * Runs `restore_command` as PostgreSQL does: in the data directory, with its environment.
 *
 * @returns false if the command failed: the file is not there, or the archive cannot be reached. No command tells which.
 */
export async function fetchFromArchive(fetch: ArchiveFetch): Promise<boolean> {
  const { dataDirectory, wal, path } = fetch;
  const values: Readonly<Record<string, string>> = { p: path, f: wal, r: wal, "%": "%" };
  const command = fetch.restoreCommand.replaceAll(/%([pfr%])/g, (_all, name: string) => values[name] ?? "");
  const run = await runProgram({
    command: ["/bin/sh", "-c", command],
    directory: dataDirectory,
    environment: { ...serverEnvironment(process.env, dataDirectory), ...fetch.environment },
    signal: AbortSignal.any([AbortSignal.timeout(DEADLINE_MS), ...(fetch.signal ? [fetch.signal] : [])]),
  });
  return run.ok;
}
