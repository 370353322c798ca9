/**
 * Checks whether this host can archive the WAL of the new major version separately from the WAL of the old
 * version.
 */

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { chmod, mkdir, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { directoryInCommand, withoutMajorSubdirectory } from "../../cluster/backup/archive-setting.ts";
import { isOnlyPgBackRest } from "../../cluster/major-upgrade/former-archives.ts";
import type { UpgradeFacts } from "../../cluster/major-upgrade/major-upgrade.ts";
import {
  createArchiveMarker,
  foreignSegmentIn,
  requireArchive,
} from "../../postgres/backup/directory-archive.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { logOptions } from "../../postgres/backup/pgbackrest.ts";
import { runArchiveCommand } from "../../postgres/backup/run-archive-command.ts";
import { runProgram } from "../../system/program.ts";
import type { UpgradeJob } from "./upgrade-job.ts";
import { upgradePathsOf } from "./upgrade-paths.ts";

/** The first file that the new major version archives. */
const FIRST_HISTORY_FILE = "00000002.history";

/**
 * Checks the new archive. Call it after the empty new data has been created.
 *
 * @param lastArchived a file that the current archive contains, or null if none is known.
 * @returns sentences for the operator.
 */
export async function checkArchive(
  job: UpgradeJob,
  { archive }: Pick<UpgradeFacts, "archive">,
  lastArchived: string | null,
): Promise<readonly string[]> {
  const { tool, archiveCommand, restoreCommand, to } = job.request;
  if (tool?.kind === "pgbackrest") await requirePgBackRestSupport(job, tool.program);
  if (archive === "none") return [];
  // An archive of pgBackRest cannot be tested, because its stanza accepts the new major version's files only
  // after the upgrade.
  if (archiveCommand === undefined || restoreCommand === undefined || isOnlyPgBackRest(archiveCommand))
    return (archive !== "pgbackrest" && archiveCommand === undefined) || tool?.kind === "pgbackrest"
      ? []
      : [
          `guacamole.toml does not name pgBackRest under [backup], so no WAL of PostgreSQL ${to} is archived until you run 'pgbackrest stanza-upgrade'`,
        ];
  const directory = directoryInCommand(restoreCommand);
  if (directory !== null) await createArchiveForMajorVersion(directory);
  for (const wal of [FIRST_HISTORY_FILE, lastArchived])
    if (wal !== null && (await isInArchive(job, restoreCommand, wal)))
      throw new Error(`the new archive has ${wal} already. Give an empty archive`);
  await requireArchiveRoundTrip(job, archiveCommand, restoreCommand);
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

/**
 * Creates the archive directory for the WAL of another major version.
 * @throws {Error} if the directory already contains WAL, or if its disk may not be mounted.
 */
export async function createArchiveForMajorVersion(directory: string): Promise<void> {
  // Every host runs this code, so no host may initialize an empty directory that could be the mount point of
  // an unmounted disk.
  if (directory === withoutMajorSubdirectory(directory)) requireArchive(directory);
  else await createArchiveSubdirectory(directory);
  const existingSegment = foreignSegmentIn(directory, null);
  if (existingSegment !== null)
    throw new Error(`the new archive has ${existingSegment} already. Give an empty archive`);
  createArchiveMarker(directory);
}

/**
 * Creates a subdirectory of the current archive, with that archive's permissions. The current archive itself
 * is never created, because its disk may not be mounted. Other hosts may create the subdirectory at the same
 * time.
 */
async function createArchiveSubdirectory(directory: string): Promise<void> {
  if (!existsSync(directory)) requireArchive(dirname(directory));
  const { mode } = await stat(dirname(directory));
  if ((await mkdir(directory, { recursive: true })) !== undefined) await chmod(directory, mode);
}

async function isInArchive({ paths, signal }: UpgradeJob, restoreCommand: string, wal: string) {
  const [{ dataDirectory }, path] = [paths, `pg_wal/xlogtemp.${process.pid}`];
  const fetched = join(dataDirectory, path);
  try {
    const wasFetched = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path, signal });
    return wasFetched && (await Bun.file(fetched).exists());
  } finally {
    await rm(fetched, { force: true });
  }
}

/**
 * Archives a test file with the new `archive_command`, and fetches it with the new `restore_command`. The
 * file is named like a backup history file, which every archive accepts, and is on a timeline that no
 * recovery asks for.
 */
async function requireArchiveRoundTrip(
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
  if (!(await isInArchive(job, restoreCommand, wal)))
    throw new Error(`the new restore_command does not return ${wal}, which the new archive_command stored`);
}

/**
 * Checks that pgBackRest supports the new major version, by creating a stanza for the new data in a temporary
 * repository inside that data. None of the host's pgBackRest configuration files is read.
 */
async function requirePgBackRestSupport(
  { paths, request, signal }: UpgradeJob,
  program: string,
): Promise<void> {
  const { newDirectory } = upgradePathsOf(paths);
  const repository = join(newDirectory, "pgbackrest-trial");
  await mkdir(repository, { mode: 0o700 });
  const result = await runProgram({
    command: [
      ...[program, "--no-config", "--stanza=trial", "--no-online", `--pg1-path=${newDirectory}`],
      ...[
        `--repo1-path=${repository}`,
        `--lock-path=${repository}`,
        "--log-level-file=off",
        ...logOptions("off"),
      ],
      "stanza-create",
    ],
    environment: { PATH: process.env["PATH"] ?? "" },
    signal,
  });
  await rm(repository, { recursive: true, force: true });
  if (result.ok) return;
  throw new Error(
    `pgBackRest cannot read data of PostgreSQL ${request.to}, and would archive no WAL. Install a newer pgBackRest (${result.error.message.replace(/\s+/g, " ")})`,
  );
}
