import { runProgram, serverEnvironment } from "../../outside/program.ts";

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

/** How `restore_command` ended without a file. */
export interface Miss {
  /** Null: a signal or the deadline has ended it. */
  readonly exitCode: number | null;
  /** It may contain a key. */
  readonly said: string;
}

/** @returns false if the command failed. That does not show that the archive lacks the file: it may be out of reach. */
export async function fetchFromArchive(fetch: ArchiveFetch): Promise<boolean> {
  return (await runRestoreCommand(fetch)) === null;
}

/** Runs it as PostgreSQL does: in the data directory, with its environment. @returns null if it succeeded. */
export async function runRestoreCommand(fetch: ArchiveFetch): Promise<Miss | null> {
  const { dataDirectory, wal, path } = fetch;
  const values: Readonly<Record<string, string>> = { p: path, f: wal, r: wal, "%": "%" };
  const command = fetch.restoreCommand.replaceAll(/%([pfr%])/g, (_all, name: string) => values[name] ?? "");
  const run = await runProgram({
    command: ["/bin/sh", "-c", command],
    directory: dataDirectory,
    environment: { ...serverEnvironment(process.env, dataDirectory), ...fetch.environment },
    signal: fetch.signal,
    deadlineMs: DEADLINE_MS,
  });
  if (run.ok) return null;
  const { exitCode = null, message, stderr } = run.error;
  return { exitCode, said: exitCode === null ? stderr : message.slice(message.indexOf(": ") + 2) };
}
