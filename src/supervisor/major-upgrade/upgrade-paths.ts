/**
 * The paths at which an upgrade keeps its data on this host, and the functions that swap in or remove that
 * data.
 */

import { chmodSync, existsSync, readdirSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { renameDurably, syncDirectory } from "../../disk/durable-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { moveCarriedOverEntries } from "../../postgres/major-upgrade/carried-over-entries.ts";
import { removeConfigurations } from "../../postgres/major-upgrade/pg-upgrade.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { killServersIn } from "../process/leftover-program.ts";
import { separateWalOf } from "../replication/separate-wal.ts";
import type { StatePaths } from "../state-directory.ts";
import { swapData } from "../swap-data.ts";

const KILL_POLL_MS = 10;

export interface UpgradePaths {
  /** The new data directory. It is beside the old one, because hard links cannot cross file systems. */
  readonly newDirectory: string;
  /** The directory that holds the old and the new data of the checks' tests, or of a trial upgrade. */
  readonly rehearsalDirectory: string;
  readonly bundleFile: string;
}

/** Returns the upgrade's paths, and creates nothing. */
export function upgradePathsOf({ dataDirectory, stateDirectory }: StatePaths): UpgradePaths {
  return {
    newDirectory: `${dataDirectory}.upgrade`,
    rehearsalDirectory: `${dataDirectory}.upgrade-rehearsal`,
    bundleFile: join(stateDirectory, "upgrade-bundle"),
  };
}

/**
 * Returns the member's paths, with the data directory replaced by the temporary one in which the upgrade's
 * checks and a trial upgrade work.
 */
export function trialDataPathsOf(paths: StatePaths): StatePaths {
  const dataDirectory = join(upgradePathsOf(paths).rehearsalDirectory, "old");
  return { ...paths, dataDirectory, asideDirectory: `${dataDirectory}.aside` };
}

/**
 * The name of the directory, in each of the member's tablespaces, for the temporary data of the upgrade's
 * checks or of a trial upgrade.
 */
export const TRIAL_TABLESPACE_DIRECTORY = "guacamole-upgrade-rehearsal";

/**
 * Returns the directory that holds the WAL directories for the temporary data of the upgrade's checks or of a
 * trial upgrade.
 */
export function trialWalDirectoryOf(walDirectory: string): string {
  return `${walDirectory}.upgrade-rehearsal`;
}

/** Replaces the old data with the new data. After a crash, a second call completes the replacement. */
export function swapInNewData(
  paths: StatePaths,
  walDirectory: string | null,
  beforeOldLeaves: () => void,
): void {
  const { dataDirectory, asideDirectory: keepOldAt } = paths;
  swapData({
    dataDirectory,
    incoming: upgradePathsOf(paths).newDirectory,
    keepOldAt,
    walDirectory,
    beforeOldDataMoves: beforeOldLeaves,
  });
  if (existsSync(keepOldAt)) moveCarriedOverEntries(keepOldAt, dataDirectory);
}

/**
 * Returns the separate WAL directory of the current data, or null if `pg_wal` is inside the data directory.
 * @throws {Error} if the WAL's disk is missing.
 */
export function separateWalDirectoryOf({ dataDirectory }: StatePaths): string | null {
  const wal = separateWalOf(dataDirectory);
  if (!wal.ok) throw new Error(wal.error);
  return wal.value;
}

/** Returns the directory in which the new data keeps its WAL until it replaces `walDirectory`. */
export function upgradeWalDirectoryOf(walDirectory: string): string {
  return `${walDirectory}.upgrade`;
}

/** Kills the servers that run in these directories, and resolves when none remains. */
export async function killAllServersIn(directories: readonly string[], clock: Clock): Promise<void> {
  while (killServersIn(directories)) await clock.sleep(KILL_POLL_MS);
}

/**
 * Renames `pg_control` to `pg_control.old`, or back. `pg_upgrade --link` renames the old control file in this
 * way, although the old data remains usable until a server has started on the new data.
 */
export function setControlFileAside(dataDirectory: string, isAside: boolean): void {
  const file = join(dataDirectory, "global", "pg_control");
  const [from, to] = isAside ? [file, `${file}.old`] : [`${file}.old`, file];
  if (existsSync(from) && (isAside || !existsSync(to))) renameDurably(from, to);
}

/**
 * Removes all replication slots from the stopped data to which a rollback returns. The consumers have
 * advanced further under the newer major version. With these slots they would keep the commits that the
 * rollback loses, and silently skip the next commits.
 */
export function removeSlots(dataDirectory: string): void {
  const slots = join(dataDirectory, "pg_replslot");
  for (const name of readdirSync(slots)) rmSync(join(slots, name), { recursive: true });
  syncDirectory(slots);
}

/**
 * Makes `pg_tblspc` read-only, or writable again. While it is read-only, no link to a tablespace can be
 * created or removed in that data directory.
 */
export function setTablespaceLinksReadOnly(dataDirectory: string, isReadOnly: boolean): void {
  const links = join(dataDirectory, "pg_tblspc");
  if (existsSync(links)) chmodSync(links, isReadOnly ? 0o500 : 0o700);
}

/**
 * Removes the new data and the upgrade's temporary files.
 * @param linkedMajor the major version whose directories in the tablespaces are removed too. Null if the
 * upgrade has created no such directories.
 */
export async function removeNewData(paths: StatePaths, linkedMajor: number | null): Promise<void> {
  await removeLinkedData(paths.dataDirectory, linkedMajor, [
    pathBesideWal(paths, upgradeWalDirectoryOf),
    upgradePathsOf(paths).newDirectory,
  ]);
  await removeTrialData(paths);
  removeConfigurations(paths.stateDirectory);
}

/**
 * Removes the given directories, and the directories of a newer major version in the old data's tablespaces.
 */
export async function removeLinkedData(
  oldDirectory: string,
  linkedMajor: number | null,
  directories: readonly (string | null)[],
): Promise<void> {
  const isOtherMajor = linkedMajor !== null && majorOfData(oldDirectory) !== linkedMajor;
  const tablespaces = isOtherMajor ? tablespacesOf(oldDirectory) : [];
  await removeAll([
    ...tablespaces.flatMap((tablespace) => versionDirectoriesOf(tablespace, linkedMajor)),
    ...directories,
  ]);
}

/** Removes all files of the checks' tests or of a trial upgrade, on every disk. */
export async function removeTrialData(paths: StatePaths): Promise<void> {
  const { rehearsalDirectory: standInDirectory, bundleFile } = upgradePathsOf(paths);
  const { dataDirectory: copy } = trialDataPathsOf(paths);
  setTablespaceLinksReadOnly(copy, false);
  await removeAll([
    ...tablespacesOf(paths.dataDirectory).map((tablespace) => join(tablespace, TRIAL_TABLESPACE_DIRECTORY)),
    // The copy may also have a directory in a tablespace that the member's server has dropped since.
    ...tablespacesOf(copy).filter((tablespace) => basename(tablespace) === TRIAL_TABLESPACE_DIRECTORY),
    pathBesideWal(paths, trialWalDirectoryOf),
    standInDirectory,
    bundleFile,
  ]);
}

/**
 * Returns the path that `nameOf` derives from the separate WAL directory. Returns null if the WAL is inside
 * the data directory, or if its disk is missing.
 */
function pathBesideWal(
  { dataDirectory }: StatePaths,
  nameOf: (walDirectory: string) => string,
): string | null {
  const wal = separateWalOf(dataDirectory);
  return wal.ok && wal.value !== null ? nameOf(wal.value) : null;
}

async function removeAll(paths: readonly (string | null)[]): Promise<void> {
  for (const path of paths) if (path !== null) await rm(path, { recursive: true, force: true });
}
