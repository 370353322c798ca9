/**
 * Archives the last WAL of the old major version. A planned shutdown does not wait for a slow archiver, and
 * no server of the old version runs afterwards.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { formatDuration } from "../../base/duration.ts";
import { WAL_FILE } from "../../cluster/backup/archive.ts";
import { RESTORE_COMMAND_PARAMETER } from "../../cluster/parameters/parameter-rules.ts";
import { readArchiveStatusFiles } from "../../postgres/backup/archive-status.ts";
import { runArchiveCommand } from "../../postgres/backup/run-archive-command.ts";
import { runProgram, serverEnvironment } from "../../system/program.ts";
import type { UpgradeJob } from "./upgrade-job.ts";

const UNARCHIVED_FILES_MAX = 8;

/**
 * Checks, while the server runs, that archiving has nearly caught up.
 * @throws {Error} if the backlog would prolong the downtime, or if only this host has WAL that the archive
 * may lack.
 */
export async function requireArchiveCaughtUp(job: UpgradeJob, isPrimary: boolean): Promise<void> {
  const { length } = isPrimary ? (await unarchivedWalOf(job)).waiting : [];
  if (length > UNARCHIVED_FILES_MAX)
    throw new Error(
      `${length} WAL files are waiting to be archived, which would prolong the downtime. Wait until archiving has caught up`,
    );
  const [retainedFile] = (await job.inherited.unarchived.list()).files;
  if (retainedFile !== undefined)
    throw new Error(
      `${retainedFile.wal} from this member's time as primary may not be archived yet. Try again once a later WAL file has been archived`,
    );
}

/**
 * Lists the WAL files that a primary has yet to archive, in order. `earlier` lists the files that this
 * primary has inherited from an earlier primary.
 */
async function unarchivedWalOf({ paths, inherited }: UpgradeJob) {
  const walDirectory = join(paths.dataDirectory, "pg_wal");
  const earlier = (await inherited.list()).map(({ wal }) => wal);
  const ready = [...readArchiveStatusFiles(walDirectory)].flatMap(([wal, archiveStatus]) =>
    archiveStatus === "ready" && WAL_FILE.test(wal) ? wal : [],
  );
  const waiting = [...new Set([...earlier, ...ready])].filter((wal) => existsSync(join(walDirectory, wal)));
  return { earlier, waiting: waiting.sort() };
}

/**
 * Archives the remaining WAL files of the stopped primary.
 *
 * @returns sentences for the operator.
 * @throws {Error} if the archive lacks a file, and does not accept it.
 */
export async function archiveRemainingWal(job: UpgradeJob): Promise<readonly string[]> {
  const { paths, inherited, configuration, clock, signal } = job;
  const { dataDirectory, postgresLogFile: logFile } = paths;
  const { earlier, waiting } = await unarchivedWalOf(job);
  const archiveCommand = waiting.length === 0 ? "" : await effectiveArchiveCommandOf(job);
  if (archiveCommand === "") return [];
  const restoreCommand = configuration.effective?.parameters?.[RESTORE_COMMAND_PARAMETER];
  const startedAtMs = clock.nowMs();
  const notes: string[] = [];
  for (const wal of waiting) {
    signal.throwIfAborted();
    const answer =
      restoreCommand === undefined ? null : await inherited.archive.compare({ wal, restoreCommand });
    const failure =
      answer === "other"
        ? `the archive has ${wal} with other contents`
        : answer === "same"
          ? null
          : await runArchiveCommand({ dataDirectory, archiveCommand, wal, logFile, signal });
    if (failure === null) inherited.mark({ kind: "mark-wal", wal, as: "archived" });
    // Many archive commands refuse a file that an earlier primary has already archived, so this failure is
    // only reported.
    else if (answer !== "absent" && earlier.includes(wal))
      notes.push(`WAL of an earlier primary was not archived: ${failure}`);
    else throw new Error(`the old version's last WAL is not archived: ${failure}`);
  }
  const took = formatDuration(Math.round(clock.nowMs() - startedAtMs));
  return [...notes, `the old version's last WAL was archived in ${took}`];
}

/**
 * Returns the effective `archive_command`, whichever configuration file sets it. The result is empty if there
 * is no command.
 */
async function effectiveArchiveCommandOf({
  installation,
  configuration,
  paths,
  signal,
}: UpgradeJob): Promise<string> {
  const result = await runProgram({
    command: [
      join(installation.binDirectory, "postgres"),
      "-C",
      "archive_command",
      ...configuration.commandLine(),
    ],
    environment: serverEnvironment(process.env, paths.dataDirectory),
    signal,
  });
  if (!result.ok) throw new Error(`archive_command cannot be read: ${result.error.message}`);
  return result.value.stdout.trim();
}
