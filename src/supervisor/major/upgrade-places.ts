/** Where an upgrade keeps its data on this host, and how that is taken away again. */

import { chmodSync, existsSync, readdirSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { renameDurably, syncDirectory } from "../../disk/durable-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { removeConfigurations } from "../../postgres/major/pg-upgrade.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { killServersIn } from "../process/left-program.ts";
import { separateWalOf } from "../replication/separate-wal.ts";
import type { StatePaths } from "../state-directory.ts";

const END_POLL_MS = 10;

export interface UpgradePlaces {
  /** Beside the data, since hard links do not reach another disk. */
  readonly newDirectory: string;
  /** Has the copy of a rehearsal, its tablespaces, and its new data. */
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

/** The two data directories of a rehearsal. */
export function rehearsedIn({ rehearsalDirectory }: UpgradePlaces): readonly [old: string, made: string] {
  return [join(rehearsalDirectory, "old"), join(rehearsalDirectory, "new")];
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
  const { newDirectory, rehearsalDirectory, bundleFile } = upgradePlaces(paths);
  sealTablespaces(rehearsedIn(upgradePlaces(paths))[0], false);
  const isOther = linkedMajor !== null && majorOfData(paths.dataDirectory) !== linkedMajor;
  const tablespaces = isOther ? tablespacesOf(paths.dataDirectory) : [];
  const wal = separateWalOf(paths.dataDirectory);
  for (const directory of [
    ...tablespaces.flatMap((place) => versionDirectoriesOf(place, linkedMajor)),
    ...(wal.ok && wal.value !== null ? [upgradeWalOf(wal.value)] : []),
    newDirectory,
    rehearsalDirectory,
  ])
    await rm(directory, { recursive: true, force: true });
  rmSync(bundleFile, { force: true });
  removeConfigurations(paths.stateDirectory);
}
