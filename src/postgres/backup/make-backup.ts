import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { type JobProgram, runProgram } from "../../system/program.ts";
import { type CopyProgress, parseCopyProgress } from "../replication/clone.ts";
import { mappingOption } from "../tablespaces.ts";
import { encloseTablespaces, type Locations, TABLESPACES } from "./backup-tablespaces.ts";

export interface BackupRun {
  readonly binDirectory: string;
  /** The local server. */
  readonly socketDirectory: string;
  readonly port: number;
  readonly tablespaces: Locations;
  /** An empty directory. */
  readonly target: string;
  readonly program: JobProgram;
  readonly onProgress: (progress: CopyProgress) => void;
}

/** What a finished backup says of itself. */
export interface MadeBackup {
  /** The WAL file in which its recovery begins. */
  readonly startWal: string;
  /** PostgreSQL's `pg_verifybackup` found every file as it was. False: this installation has no such program. */
  readonly isVerified: boolean;
}

/** PostgreSQL only warns. The path in a tablespace is absolute. Links to logs, certificates and configuration do no harm. */
const SKIPPED_DATA =
  /skipping special file "(\/.*|\.\/(?:base|global|pg_(?:commit_ts|logical|multixact|tblspc|twophase|xact))(?:\/.*)?)"/;
const SHELL = "/bin/sh";
/** Only a child of the shell enters the directory, which may hang. The shell stays where a later supervisor finds it. */
const IN_DIRECTORY = [SHELL, "-c", '(cd "$0" && exec "$@"); exit $?'];

/** A full backup of the server on this host, with the WAL that makes it consistent. It is complete, or an error says why not. */
export async function makeBackup(run: BackupRun): Promise<Result<MadeBackup, string>> {
  const { binDirectory, socketDirectory, port, target, program, onProgress } = run;
  const connection = `host=${quoteConninfoValue(socketDirectory)} port=${port} user=postgres application_name=guacamole_backup options='-c lc_messages=C -c client_min_messages=warning'`;
  const leftOut = new AbortController();
  const copied = await runProgram({
    command: [
      join(binDirectory, "pg_basebackup"),
      `--dbname=${connection}`,
      `--pgdata=${target}`,
      ...[...run.tablespaces].map(([oid, location]) =>
        mappingOption(location, join(target, TABLESPACES, oid)),
      ),
      "--wal-method=stream",
      "--checkpoint=fast",
      "--label=guacamole",
      "--no-password",
      "--progress",
    ],
    ...program,
    signal: AbortSignal.any([program.signal, leftOut.signal]),
    onErrorLine: (line) => {
      const skipped = SKIPPED_DATA.exec(line)?.[1];
      if (skipped !== undefined) leftOut.abort(skipped);
      const progress = parseCopyProgress(line);
      if (progress !== null) onProgress(progress);
    },
  });
  if (leftOut.signal.aborted)
    return err(
      `pg_basebackup leaves out ${leftOut.signal.reason}, which is a link or a special file. Put the data itself there, or move it with a tablespace`,
    );
  if (!copied.ok) return err(copied.error.message);
  await encloseTablespaces(target, run.tablespaces);
  const label = await readFile(join(target, "backup_label"), "utf8");
  const startWal = /^START WAL LOCATION: .*\(file ([0-9A-F]{24})\)$/m.exec(label)?.[1];
  if (startWal === undefined) return err("the backup's label does not say where its recovery begins");
  const verify = join(binDirectory, "pg_verifybackup");
  if (!existsSync(verify)) return ok({ startWal, isVerified: false });
  const verified = await runProgram({
    // It reads tablespaces through their links. It hands the path to a shell, so that is none with a name in it.
    command: [...IN_DIRECTORY, target, verify, "--quiet", `--ignore=${TABLESPACES}`, "."],
    ...program,
  });
  return verified.ok
    ? ok({ startWal, isVerified: true })
    : err(verified.error.message.replace(SHELL, "pg_verifybackup"));
}
