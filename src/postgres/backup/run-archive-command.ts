import { appendFileSync } from "node:fs";
import { runWalCommand } from "./fetch-from-archive.ts";
import { asSinglePush } from "./pgbackrest.ts";

export interface ArchiveRun {
  readonly dataDirectory: string;
  /** The command, in the syntax of PostgreSQL's `archive_command`. */
  readonly archiveCommand: string;
  /** The name of a file in `pg_wal`. */
  readonly wal: string;
  /** The file's path relative to the data directory, if the file is not directly in `pg_wal`. */
  readonly path?: string;
  /** PostgreSQL's log file. The command's output may contain a secret key, so it is written nowhere else. */
  readonly logFile: string;
  /** The abort signal of the job that runs the command. If absent, the command gets a short deadline. */
  readonly signal?: AbortSignal;
}

/** Runs `archive_command` as PostgreSQL does. @returns why the command failed, or null if it succeeded. */
export async function runArchiveCommand(run: ArchiveRun): Promise<string | null> {
  const { archiveCommand, wal, path = `pg_wal/${wal}`, logFile } = run;
  const { command, environment } = asSinglePush(archiveCommand);
  const result = await runWalCommand(command, /%([pf%])/g, { ...run, path, environment });
  if (result.ok) return null;
  appendFileSync(logFile, `guacamole: archive_command for ${wal}: ${result.error.message}\n`, {
    mode: 0o600,
  });
  return `archive_command failed for ${wal} (${logFile} has its output)`;
}
