/**
 * Tests, before the downtime and with the same code as the real step `relink`, that a standby can build its
 * new data from hard links. The tests work in temporary data directories on this host's own disks. This file
 * has the quick test that is part of the checks, and the trial upgrade of a full copy.
 */

import { readlinkSync, realpathSync } from "node:fs";
import { cp, mkdir, readdir, rm, symlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { type ControlData, requireControlData } from "../../postgres/control-data.ts";
import { ensureStandbySignal, majorOfData, removeStandbySignal } from "../../postgres/data-directory.ts";
import { buildManifest, type Manifest, writeBundle } from "../../postgres/major-upgrade/bundle.ts";
import { initdbLike, querySingleUser, type UpgradeRun } from "../../postgres/major-upgrade/pg-upgrade.ts";
import { permissionModesOf } from "../../postgres/major-upgrade/relation-files.ts";
import { relink } from "../../postgres/major-upgrade/relink.ts";
import { superuserEnvironmentOf } from "../../postgres/major-upgrade/survey-server.ts";
import { failureMessagesOf } from "../../postgres/parameters/validate-config.ts";
import { ScratchServer } from "../../postgres/scratch-server.ts";
import {
  tablespaceLinksOf,
  tablespaceMappingOption,
  versionDirectoriesOf,
} from "../../postgres/tablespaces.ts";
import { runProgram } from "../../system/program.ts";
import { whyNoSpaceForCopy } from "../replication/clone-space.ts";
import { upgradeAndBundle } from "./data-steps.ts";
import { type StepResult, serverOf, type UpgradeJob, upgradeRunOf } from "./upgrade-job.ts";
import {
  removeLinkedData,
  removeNewData,
  removeTrialData,
  separateWalDirectoryOf,
  setTablespaceLinksReadOnly,
  swapInNewData,
  TRIAL_TABLESPACE_DIRECTORY,
  trialDataPathsOf,
  trialWalDirectoryOf,
  upgradePathsOf,
  upgradeWalDirectoryOf,
} from "./upgrade-paths.ts";

/**
 * Writes a bundle of the empty data from `initdb`, builds new data from that bundle with hard links to one
 * file of each database of the running server, and swaps the result into a temporary data directory. No
 * server starts on that data, so nothing writes into the linked files.
 */
export async function testRelink(job: UpgradeJob, control: ControlData): Promise<void> {
  const { paths, signal } = job;
  const { newDirectory, bundleFile } = upgradePathsOf(paths);
  const standIn = trialDataPathsOf(paths);
  try {
    const { manifest, synced } = await buildManifest(paths.dataDirectory, newDirectory, control, 0n);
    await synced;
    const { links, directories: tablespaceDirectories } = await sampleLinksOf(paths.dataDirectory);
    const directories = [...manifest.directories, ...tablespaceDirectories];
    const bundleHash = await writeBundle(bundleFile, newDirectory, { ...manifest, directories, links });
    const wal = separateWalDirectoryOf(paths);
    const walDirectory = wal && join(trialWalDirectoryOf(wal), "wal");
    await relink({
      oldDirectory: paths.dataDirectory,
      newDirectory: upgradePathsOf(standIn).newDirectory,
      walDirectory: walDirectory && upgradeWalDirectoryOf(walDirectory),
      bundleHash,
      read: () => piecesOf(bundleFile),
      signal,
    });
    swapInNewData(standIn, walDirectory, () => undefined);
  } catch (cause) {
    const hint = messageOf(cause).includes("EXDEV")
      ? `. Hard links cannot cross file systems: replace the symbolic link with the files that it points to, or have the standby cloned again with --clone`
      : "";
    throw new Error(`a test of linking the standbys' files failed: ${messageOf(cause)}${hint}`, { cause });
  }
  await removeTrialData(paths);
}

/**
 * Returns a directory in each tablespace, and a link for one sample file of each database in each tablespace.
 * The link's new name is on the same disk on which the upgrade would link the file.
 */
async function sampleLinksOf(dataDirectory: string): Promise<Pick<Manifest, "directories" | "links">> {
  const major = majorOfData(dataDirectory);
  const tablespaceDirectories = tablespaceLinksOf(dataDirectory).flatMap((link) => {
    const tablespaceLink = join("pg_tblspc", basename(link));
    return versionDirectoriesOf(link, major).map((each) => ({
      old: join(tablespaceLink, basename(each)),
      made: join(tablespaceLink, TRIAL_TABLESPACE_DIRECTORY),
    }));
  });
  const links: Manifest["links"][number][] = [];
  for (const { old, made } of [{ old: "base", made: "base" }, ...tablespaceDirectories])
    for (const database of await numberedEntriesOf(join(dataDirectory, old)))
      for (const file of (await numberedEntriesOf(join(dataDirectory, old, database))).slice(0, 1))
        links.push({ from: join(old, database, file), path: join(made, `${database}.sample`), mark: null });
  return { directories: tablespaceDirectories.map(({ made }) => made), links };
}

/**
 * Returns the entries whose names are numbers, lowest first. The lowest numbers are the least likely to be
 * dropped during the test.
 */
async function numberedEntriesOf(directory: string): Promise<readonly string[]> {
  const names = (await unlessMissing(readdir(directory))) ?? [];
  return [...Uint32Array.from(names.filter((name) => /^\d+$/.test(name))).sort()].map(String);
}

async function* piecesOf(file: string): AsyncGenerator<Buffer> {
  for await (const piece of Bun.file(file).stream()) yield Buffer.from(piece);
}

/**
 * The trial upgrade (`--rehearse`). It takes a base backup of this host's server, upgrades that copy as the
 * primary would, and upgrades it again as a standby would. It then starts the result as a standby, and
 * removes it.
 */
export async function runTrialUpgrade(job: UpgradeJob): Promise<StepResult> {
  const { paths, installation, request, clock, signal } = job;
  const standIn = trialDataPathsOf(paths);
  const { dataDirectory: copy } = standIn;
  const { newDirectory, bundleFile } = upgradePathsOf(standIn);
  const run = upgradeRunOf(job, [copy, newDirectory]);
  await copyServer(job, copy);
  await recoverCopy(run);
  const walDirectory = await moveCopyWalToWalDisk(job, copy);
  const newWal = walDirectory && upgradeWalDirectoryOf(walDirectory);
  await initdbLike(run, serverOf(job), await requireControlData(installation, copy), newWal);
  const { made, notes, manifest } = await upgradeAndBundle(job, run);
  await removeLinkedData(copy, request.to, [newDirectory, newWal]);
  const relinkStartedAtMs = clock.nowMs();
  // The files that `pg_upgrade` linked were those of the copy, so a file that differs is read from the copy.
  const sourcesByPath = new Map(manifest.links.map(({ path, from }) => [path, join(copy, from)]));
  await relink({
    oldDirectory: copy,
    newDirectory,
    walDirectory: newWal,
    bundleHash: made.bundleHash,
    read: (path) => piecesOf(sourcesByPath.get(path) ?? bundleFile),
    signal,
  });
  swapInNewData(standIn, walDirectory, () => undefined);
  const tookMs = made.tookMs + Math.round(clock.nowMs() - relinkStartedAtMs);
  await startAsStandby(job, run, copy);
  await removeNewData(paths, null);
  return { made: { ...made, tookMs }, notes };
}

async function copyServer(job: UpgradeJob, copy: string): Promise<void> {
  const { dataDirectory } = job.paths;
  const server = serverOf(job);
  const whyNoFreeSpace = await whyNoSpaceForCopy(dataDirectory);
  if (whyNoFreeSpace !== null) throw new Error(whyNoFreeSpace);
  await mkdir(dirname(copy), { mode: 0o700 });
  const mappings = tablespaceLinksOf(dataDirectory).map((link) =>
    tablespaceMappingOption(readlinkSync(link), join(realpathSync(link), TRIAL_TABLESPACE_DIRECTORY)),
  );
  const copied = await runProgram({
    command: [
      join(server.binDirectory, "pg_basebackup"),
      ...[`--pgdata=${copy}`, ...mappings, "--checkpoint=fast", "--no-password", "--no-manifest"],
    ],
    environment: { ...superuserEnvironmentOf(server), PGOPTIONS: "" },
    ...job.program,
  });
  if (!copied.ok) throw new Error(copied.error.message);
  removeStandbySignal(copy);
}

/**
 * Recovers the copy. The WAL names a new tablespace by its path, which belongs to the running server. So
 * `pg_tblspc` is made read-only: the recovery cannot create the link, and fails before it writes to that
 * path.
 */
async function recoverCopy(run: UpgradeRun): Promise<void> {
  setTablespaceLinksReadOnly(run.old.dataDirectory, true);
  try {
    await querySingleUser(run, "old", "SELECT");
  } catch (error) {
    if (!messageOf(error).includes("pg_tblspc/")) throw error;
    throw new Error(
      "a tablespace was created since the last checkpoint, so the copy cannot be recovered on this host. Run CHECKPOINT on the primary, and repeat the trial upgrade",
      { cause: error },
    );
  }
  setTablespaceLinksReadOnly(run.old.dataDirectory, false);
}

/**
 * Moves the copy's WAL to the disk of the member's WAL. The move happens only after the recovery, when just
 * the WAL of the last checkpoint remains, because the WAL of a backup that takes hours could fill that disk.
 *
 * @returns what `separateWalDirectoryOf` would return for the copy. That is a directory inside the copy's WAL
 * directory, if the member's WAL directory cannot be renamed.
 */
async function moveCopyWalToWalDisk({ paths }: UpgradeJob, copy: string): Promise<string | null> {
  const wal = separateWalDirectoryOf(paths);
  if (wal === null) return null;
  const [link, target] = [join(copy, "pg_wal"), join(trialWalDirectoryOf(wal), "wal")];
  await mkdir(target, { recursive: true, mode: permissionModesOf(copy).directory });
  await cp(link, target, { recursive: true });
  await rm(link, { recursive: true });
  await symlink(target, link);
  return wal === realpathSync(join(paths.dataDirectory, "pg_wal")) ? target : join(target, "wal");
}

async function startAsStandby(job: UpgradeJob, { made }: UpgradeRun, dataDirectory: string): Promise<void> {
  const { binDirectory, major } = made.programs;
  const errorLines: string[] = [];
  ensureStandbySignal(dataDirectory);
  await using server = new ScratchServer({
    ...{ binDirectory, dataDirectory, signal: job.signal },
    workDirectory: dirname(dataDirectory),
    name: "standby",
    configuration: job.configuration.renderStandalone(major, dataDirectory),
    settings: { hot_standby: "on", restore_command: "", unix_socket_directories: "." },
    onErrorLine: (line) => errorLines.push(line),
  });
  if (!(await server.untilReady(job.clock)))
    throw new Error(
      `the relinked copy does not start as a standby: ${failureMessagesOf(errorLines.join("\n"))}`,
    );
}
