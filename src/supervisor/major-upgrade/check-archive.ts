/** Whether this host can archive the new major's WAL, apart from the old one's. */

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { chmod, mkdir, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { directoryInCommand, withoutMajor } from "../../cluster/backup/archive-setting.ts";
import { PGBACKREST_ALONE } from "../../cluster/major-upgrade/former-archives.ts";
import type { UpgradeFacts } from "../../cluster/major-upgrade/major-upgrade.ts";
import { foreignSegmentIn, markArchive, requireArchive } from "../../postgres/backup/directory-archive.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { logOptions } from "../../postgres/backup/pgbackrest.ts";
import { runArchiveCommand } from "../../postgres/backup/run-archive-command.ts";
import { runProgram } from "../../system/program.ts";
import type { UpgradeJob } from "./upgrade-job.ts";
import { upgradePlaces } from "./upgrade-places.ts";

/** The first file that the new major archives. */
const FIRST_HISTORY = "00000002.history";

/**
 * Call it when the empty new data is there.
 *
 * @param lastArchived a file that the present archive has. Null: none is known.
 * @returns what an operator must know, a sentence each.
 */
export async function checkArchive(
  job: UpgradeJob,
  { archive }: UpgradeFacts,
  lastArchived: string | null,
): Promise<readonly string[]> {
  const { tool, archiveCommand, restoreCommand, to } = job.request;
  if (tool?.kind === "pgbackrest") await requireKnownMajor(job, tool.program);
  if (archive === "none") return [];
  // Its stanza takes the new major's files only after the upgrade.
  if (
    archiveCommand === undefined ||
    restoreCommand === undefined ||
    new RegExp(PGBACKREST_ALONE).test(archiveCommand)
  )
    return (archive !== "pgbackrest" && archiveCommand === undefined) || tool?.kind === "pgbackrest"
      ? []
      : [
          `guacamole.toml does not name pgBackRest under [backup], so no WAL of PostgreSQL ${to} is archived until you run 'pgbackrest stanza-upgrade'`,
        ];
  const directory = directoryInCommand(restoreCommand);
  if (directory !== null) await beginArchive(directory);
  for (const wal of [FIRST_HISTORY, lastArchived])
    if (wal !== null && (await isReturned(job, restoreCommand, wal)))
      throw new Error(`the new archive has ${wal} already. Give an empty archive`);
  await requireArchiving(job, archiveCommand, restoreCommand);
  const walDirectory = directory === null && tool?.kind === "pg_basebackup" ? tool.walDirectory : null;
  return [
    `each host has put a small test file into the new archive${directory === null ? "" : `, ${directory}`}`,
    ...(walDirectory === null
      ? []
      : [
          `wal-dir under [backup] of guacamole.toml names ${walDirectory}. Once the rollback window has closed, set the new archive there, or in 'guacamole backup set --archive-dir'. Until then the retention removes nothing, and 'guacamole status' warns`,
        ]),
  ];
}

/** Makes the directory of another major's WAL. @throws {Error} if it has WAL, or its disk may not be mounted. */
export async function beginArchive(directory: string): Promise<void> {
  // Every host does this, so none may mark a directory that could be its mount point.
  if (directory === withoutMajor(directory)) requireArchive(directory);
  else await makeInside(directory);
  const foreign = foreignSegmentIn(directory, null);
  if (foreign !== null) throw new Error(`the new archive has ${foreign} already. Give an empty archive`);
  markArchive(directory);
}

/** With the rights of the present archive, which is never made: its disk may not be mounted. Other hosts do the same. */
async function makeInside(directory: string): Promise<void> {
  if (!existsSync(directory)) requireArchive(dirname(directory));
  const { mode } = await stat(dirname(directory));
  if ((await mkdir(directory, { recursive: true })) !== undefined) await chmod(directory, mode);
}

async function isReturned({ paths, signal }: UpgradeJob, restoreCommand: string, wal: string) {
  const [{ dataDirectory }, path] = [paths, `pg_wal/xlogtemp.${process.pid}`];
  const fetched = join(dataDirectory, path);
  try {
    const isThere = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path, signal });
    return isThere && (await Bun.file(fetched).exists());
  } finally {
    await rm(fetched, { force: true });
  }
}

/** The file is named as the note of a backup, which every archive takes, on a timeline that no recovery asks for. */
async function requireArchiving(
  job: UpgradeJob,
  archiveCommand: string,
  restoreCommand: string,
): Promise<void> {
  const { dataDirectory, postgresLogFile: logFile } = job.paths;
  const wal = `${"0".repeat(24)}.${randomBytes(4).toString("hex").toUpperCase()}.backup`;
  const file = join(dataDirectory, "pg_wal", wal);
  try {
    await writeFile(file, "guacamole has tried this archive before a major upgrade.\n", { mode: 0o600 });
    const failure = await runArchiveCommand({
      dataDirectory,
      archiveCommand,
      wal,
      logFile,
      signal: job.signal,
    });
    if (failure !== null) throw new Error(`the new ${failure}`);
  } finally {
    await rm(file, { force: true });
  }
  if (!(await isReturned(job, restoreCommand, wal)))
    throw new Error(`the new restore_command does not return ${wal}, which the new archive_command stored`);
}

/** pgBackRest makes a stanza for the new data, in a repository that goes with that data. No file of the host's is read. */
async function requireKnownMajor({ paths, request, signal }: UpgradeJob, program: string): Promise<void> {
  const { newDirectory } = upgradePlaces(paths);
  const place = join(newDirectory, "pgbackrest-trial");
  await mkdir(place, { mode: 0o700 });
  const tried = await runProgram({
    command: [
      ...[program, "--no-config", "--stanza=trial", "--no-online", `--pg1-path=${newDirectory}`],
      ...[`--repo1-path=${place}`, `--lock-path=${place}`, "--log-level-file=off", ...logOptions("off")],
      "stanza-create",
    ],
    environment: { PATH: process.env["PATH"] ?? "" },
    signal,
  });
  await rm(place, { recursive: true, force: true });
  if (tried.ok) return;
  throw new Error(
    `pgBackRest cannot read data of PostgreSQL ${request.to}, and would archive no WAL. Install a newer pgBackRest (${tried.error.message.replace(/\s+/g, " ")})`,
  );
}
