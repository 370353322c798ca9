/** Takes a base backup of the local server with `pg_basebackup`, and verifies it with `pg_verifybackup`. */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { type JobProgramOptions, runProgram } from "../../system/program.ts";
import { type CopyProgress, parseCopyProgress } from "../replication/clone.ts";
import { tablespaceMappingOption } from "../tablespaces.ts";
import {
  makeTablespaceLinksRelative,
  TABLESPACES_DIRECTORY,
  type TablespaceLocations,
} from "./backup-tablespaces.ts";

export interface BasebackupOptions {
  readonly binDirectory: string;
  /** The socket directory of the local server. */
  readonly socketDirectory: string;
  readonly port: number;
  readonly tablespaces: TablespaceLocations;
  /** The empty directory into which the backup is written. */
  readonly target: string;
  readonly program: JobProgramOptions;
  readonly onProgress: (progress: CopyProgress) => void;
}

/** The facts about a completed backup. */
export interface CompletedBackup {
  /** The WAL file in which the recovery of the backup starts. */
  readonly startWal: string;
  /**
   * True if `pg_verifybackup` found every file intact. False if this installation has no `pg_verifybackup`.
   */
  readonly isVerified: boolean;
}

/**
 * Matches PostgreSQL's warning that the backup skips a link or special file in a directory with data.
 * PostgreSQL only warns, although the backup is then incomplete. Paths in a tablespace are absolute. Skipped
 * links to logs, certificates and configuration files do no harm.
 */
const SKIPPED_DATA_WARNING =
  /skipping special file "(\/.*|\.\/(?:base|global|pg_(?:commit_ts|logical|multixact|tblspc|twophase|xact))(?:\/.*)?)"/;
const SHELL = "/bin/sh";
/**
 * A command prefix that runs a program in a given directory. Only a child of the shell changes into that
 * directory, whose storage may hang. The shell keeps its working directory, by which a later supervisor finds
 * it.
 */
const RUN_IN_DIRECTORY = [SHELL, "-c", '(cd "$0" && exec "$@"); exit $?'];

/**
 * Takes a full backup of the server on this host, including the WAL that makes it consistent. Either the
 * backup is complete, or the error gives the reason.
 */
export async function takeBasebackup(run: BasebackupOptions): Promise<Result<CompletedBackup, string>> {
  const { binDirectory, socketDirectory, port, target, program, onProgress } = run;
  const connection = `host=${quoteConninfoValue(socketDirectory)} port=${port} user=postgres application_name=guacamole_backup options='-c lc_messages=C -c client_min_messages=warning'`;
  const abortOnSkippedFile = new AbortController();
  const copied = await runProgram({
    command: [
      join(binDirectory, "pg_basebackup"),
      `--dbname=${connection}`,
      `--pgdata=${target}`,
      ...[...run.tablespaces].map(([oid, location]) =>
        tablespaceMappingOption(location, join(target, TABLESPACES_DIRECTORY, oid)),
      ),
      "--wal-method=stream",
      "--checkpoint=fast",
      "--label=guacamole",
      "--no-password",
      "--progress",
    ],
    ...program,
    signal: AbortSignal.any([program.signal, abortOnSkippedFile.signal]),
    onErrorLine: (line) => {
      const skipped = SKIPPED_DATA_WARNING.exec(line)?.[1];
      if (skipped !== undefined) abortOnSkippedFile.abort(skipped);
      const progress = parseCopyProgress(line);
      if (progress !== null) onProgress(progress);
    },
  });
  if (abortOnSkippedFile.signal.aborted)
    return err(
      `pg_basebackup leaves out ${abortOnSkippedFile.signal.reason}, which is a link or a special file. Put the data itself there while PostgreSQL is stopped ('guacamole maintenance on NAME'), or move it with a tablespace`,
    );
  if (!copied.ok) return err(copied.error.message);
  await makeTablespaceLinksRelative(target, run.tablespaces);
  const label = await readFile(join(target, "backup_label"), "utf8");
  const startWal = /^START WAL LOCATION: .*\(file ([0-9A-F]{24})\)$/m.exec(label)?.[1];
  if (startWal === undefined) return err("the backup's label does not say where its recovery begins");
  const verifyProgram = join(binDirectory, "pg_verifybackup");
  if (!existsSync(verifyProgram)) return ok({ startWal, isVerified: false });
  const verified = await runProgram({
    // `pg_verifybackup` reads tablespaces through their links, so their directory is ignored. It passes the
    // backup's path to a shell, so it is given "." and not a path that contains arbitrary names.
    command: [
      ...RUN_IN_DIRECTORY,
      target,
      verifyProgram,
      "--quiet",
      `--ignore=${TABLESPACES_DIRECTORY}`,
      ".",
    ],
    ...program,
  });
  return verified.ok
    ? ok({ startWal, isVerified: true })
    : err(verified.error.message.replace(SHELL, "pg_verifybackup"));
}
