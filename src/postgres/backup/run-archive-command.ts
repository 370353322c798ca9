import { appendFileSync } from "node:fs";
import { runWalCommand } from "./fetch-from-archive.ts";

export interface ArchiveRun {
  readonly dataDirectory: string;
  /** As in PostgreSQL's `archive_command`. */
  readonly archiveCommand: string;
  /** The name of a file in `pg_wal`. */
  readonly wal: string;
  /** Where that file is instead, in the data directory. */
  readonly path?: string;
  /** PostgreSQL's log. What the command says may have its key in it, so it goes nowhere else. */
  readonly logFile: string;
  /** As in `ArchiveFetch`. */
  readonly signal?: AbortSignal;
}

/** Runs `archive_command` as PostgreSQL does. @returns why it failed; null: the archive has the file. */
export async function runArchiveCommand(run: ArchiveRun): Promise<string | null> {
  const { archiveCommand, wal, path = `pg_wal/${wal}`, logFile } = run;
  const ran = await runWalCommand(archiveCommand, /%([pf%])/g, { ...run, path });
  if (ran.ok) return null;
  appendFileSync(logFile, `guacamole: archive_command for ${wal}: ${ran.error.message}\n`, { mode: 0o600 });
  return `archive_command failed for ${wal} (${logFile} has its output)`;
}
