/** Where an upgrade keeps its data on this host, and how that is taken away again. */

import { chmodSync, existsSync, readdirSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { renameDurably, syncDirectory } from "../../disk/durable-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { moveEntries } from "../../postgres/major-upgrade/own-entries.ts";
import { removeConfigurations } from "../../postgres/major-upgrade/pg-upgrade.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { killServersIn } from "../process/left-program.ts";
import { separateWalOf } from "../replication/separate-wal.ts";
import type { StatePaths } from "../state-directory.ts";
import { swapData } from "../swap-data.ts";

const END_POLL_MS = 10;

export interface UpgradePlaces {
  /** Beside the data, since hard links do not reach another disk. */
  readonly newDirectory: string;
  /** Has the old and the new data of a trial or a rehearsal. */
  readonly rehearsalDirectory: string;
  readonly bundleFile: string;
}

/** It creates nothing. */
export function upgradePlaces({ dataDirectory, stateDirectory }: StatePaths): UpgradePlaces {
  return {
    newDirectory: `${dataDirectory}.upgrade`,
    rehearsalDirectory: `${dataDirectory}.upgrade-rehearsal`,
    bundleFile: join(stateDirectory, "upgrade-bundle"),
  };
}

/** The member's paths with the data of a trial or a rehearsal in place of its own. */
export function standInFor(paths: StatePaths): StatePaths {
  const dataDirectory = join(upgradePlaces(paths).rehearsalDirectory, "old");
  return { ...paths, dataDirectory, asideDirectory: `${dataDirectory}.aside` };
}

/** The stand-in's directory in each of the member's tablespaces. */
export const IN_TABLESPACE = "guacamole-upgrade-rehearsal";

/** Has the stand-in's WAL directories. */
export function rehearsedWalOf(walDirectory: string): string {
  return `${walDirectory}.upgrade-rehearsal`;
}

/** The new data takes the place of the old. After a crash a second call does the rest. */
export function putInPlace(
  paths: StatePaths,
  walDirectory: string | null,
  beforeOldLeaves: () => void,
): void {
  const { dataDirectory, asideDirectory: keepOldAt } = paths;
  swapData({
    dataDirectory,
    incoming: upgradePlaces(paths).newDirectory,
    keepOldAt,
    walDirectory,
    beforeOldLeaves,
  });
  if (existsSync(keepOldAt)) moveEntries(keepOldAt, dataDirectory);
}

/** The separate WAL directory of the present data. Null: it has none. @throws {Error} if its disk is not there. */
export function presentWalOf({ dataDirectory }: StatePaths): string | null {
  const wal = separateWalOf(dataDirectory);
  if (!wal.ok) throw new Error(wal.error);
  return wal.value;
}

/** Where the new data has its WAL until it takes the place of this directory. */
export function upgradeWalOf(walDirectory: string): string {
  return `${walDirectory}.upgrade`;
}

/** Resolves when none is left. */
export async function endServersIn(directories: readonly string[], clock: Clock): Promise<void> {
  while (killServersIn(directories)) await clock.sleep(END_POLL_MS);
}

/** `pg_upgrade --link` renames the old control file. Until a new server has started, the old data is sound all the same. */
export function setControlAside(dataDirectory: string, isAside: boolean): void {
  const file = join(dataDirectory, "global", "pg_control");
  const [from, to] = isAside ? [file, `${file}.old`] : [`${file}.old`, file];
  if (existsSync(from) && (isAside || !existsSync(to))) renameDurably(from, to);
}

/**
 * Of stopped data that a rollback goes back to. Consumers have got further under the newer major: with these slots they would keep the commits
 * that are lost, and pass over the next ones without a word.
 */
export function removeSlots(dataDirectory: string): void {
  const slots = join(dataDirectory, "pg_replslot");
  for (const name of readdirSync(slots)) rmSync(join(slots, name), { recursive: true });
  syncDirectory(slots);
}

/** While it is sealed, no link to a tablespace can be made in that data directory, or removed. */
export function sealTablespaces(dataDirectory: string, isSealed: boolean): void {
  const links = join(dataDirectory, "pg_tblspc");
  if (existsSync(links)) chmodSync(links, isSealed ? 0o500 : 0o700);
}

/** @param linkedMajor its parts of the tablespaces go, too. Null: the upgrade has made none. */
export async function removeNewData(paths: StatePaths, linkedMajor: number | null): Promise<void> {
  await removeLinkedData(paths.dataDirectory, linkedMajor, [
    besideWal(paths, upgradeWalOf),
    upgradePlaces(paths).newDirectory,
  ]);
  await removeStandIn(paths);
  removeConfigurations(paths.stateDirectory);
}

/** These directories, and the parts of a newer major in the old data's tablespaces. */
export async function removeLinkedData(
  oldDirectory: string,
  linkedMajor: number | null,
  directories: readonly (string | null)[],
): Promise<void> {
  const isOther = linkedMajor !== null && majorOfData(oldDirectory) !== linkedMajor;
  const tablespaces = isOther ? tablespacesOf(oldDirectory) : [];
  await removeAll([
    ...tablespaces.flatMap((place) => versionDirectoriesOf(place, linkedMajor)),
    ...directories,
  ]);
}

/** All of a trial or a rehearsal, on each disk. */
export async function removeStandIn(paths: StatePaths): Promise<void> {
  const { rehearsalDirectory, bundleFile } = upgradePlaces(paths);
  const { dataDirectory: copy } = standInFor(paths);
  sealTablespaces(copy, false);
  await removeAll([
    ...tablespacesOf(paths.dataDirectory).map((place) => join(place, IN_TABLESPACE)),
    // Also in a tablespace that was dropped since.
    ...tablespacesOf(copy).filter((place) => basename(place) === IN_TABLESPACE),
    besideWal(paths, rehearsedWalOf),
    rehearsalDirectory,
    bundleFile,
  ]);
}

/** Null: the WAL is inside the data directory, or its disk is not there. */
function besideWal({ dataDirectory }: StatePaths, nameOf: (walDirectory: string) => string): string | null {
  const wal = separateWalOf(dataDirectory);
  return wal.ok && wal.value !== null ? nameOf(wal.value) : null;
}

async function removeAll(paths: readonly (string | null)[]): Promise<void> {
  for (const path of paths) if (path !== null) await rm(path, { recursive: true, force: true });
}
