import { appendFileSync } from "node:fs";
import { runProgram, serverEnvironment } from "../../outside/program.ts";

export interface ArchiveRun {
  readonly dataDirectory: string;
  /** As in PostgreSQL's `archive_command`. */
  readonly archiveCommand: string;
  /** The name of a file in `pg_wal`. */
  readonly wal: string;
  /** PostgreSQL's log. What the command says may have its key in it, so it goes nowhere else. */
  readonly logFile: string;
}

const DEADLINE_MS = 60_000;

/** Runs `archive_command` as PostgreSQL does. @returns why it failed; null: the archive has the file. */
export async function runArchiveCommand(run: ArchiveRun): Promise<string | null> {
  const { dataDirectory, archiveCommand, wal, logFile } = run;
  const values: Readonly<Record<string, string>> = { p: `pg_wal/${wal}`, f: wal, "%": "%" };
  const command = archiveCommand.replaceAll(/%([pf%])/g, (_all, name: string) => values[name] ?? "");
  const ran = await runProgram({
    command: ["/bin/sh", "-c", command],
    directory: dataDirectory,
    environment: serverEnvironment(process.env, dataDirectory),
    deadlineMs: DEADLINE_MS,
  });
  if (ran.ok) return null;
  appendFileSync(logFile, `guacamole: archive_command for ${wal}: ${ran.error.message}\n`, { mode: 0o600 });
  return `archive_command failed for ${wal} (${logFile} has what it said)`;
}
