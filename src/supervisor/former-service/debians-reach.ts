/**
 * Keeps Debian's packaging from deleting or starting the cluster's data, no matter how the data came into its
 * directory. There are two dangers:
 * 1. `pg_dropcluster`, `pg_ctlcluster` and `pg_upgradecluster` act on the `data_directory` of a Debian
 *    cluster, and a purge of the package calls `pg_dropcluster`. So that cluster's `postgresql.conf` includes
 *    the start guard, which sets `data_directory` to an empty directory.
 * 2. If `postgresql-common` was removed first, a purge reads no configuration. It removes `pgdata` beside
 *    `postgresql.conf`, or else /var/lib/postgresql/VERSION/NAME. So `pgdata` is replaced by a small decoy
 *    file, which the purge removes instead of the data.
 *
 * The Debian cluster itself is not removed: `psql` finds the port through it, and it keeps `apt autoremove`
 * from removing the server's programs.
 */
import { existsSync, lstatSync, realpathSync, rmSync } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { asRoot, guardCommand, type OpenWay, pathWord } from "../../cluster/adopt/former-starts.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { guardLineOf, isGuarded, writeFormerGuard } from "../../postgres/adopt/start-guard.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { isWithin, tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import type { StatePaths } from "../state-directory.ts";
import {
  closeConfiguration,
  DEBIAN_ROOT,
  debianClusterOf,
  debiansFiles,
  findConfigurations,
  hasLine,
  mayReplace,
} from "./configurations.ts";
import { ifSeen, isSamePlace, readSettings, textIn } from "./others-files.ts";

export interface DebiansPlaces {
  readonly configurations: string;
  readonly data: string;
}

const DEBIAN: DebiansPlaces = { configurations: DEBIAN_ROOT, data: "/var/lib/postgresql" };
const NOTE = "A purge removes this file instead of the data of guacamole.";
const SHARES =
  "That Debian cluster's directories contain this cluster's data, WAL or a tablespace. Separate them, or hide the Debian cluster if it is only a former copy.";

/**
 * Adds the start guard and the decoy file to each Debian cluster that needs them, as far as its files are
 * writable. PostgreSQL may be running, and is not affected.
 */
export function keepFromDebian(paths: StatePaths, debian = DEBIAN): void {
  const ofData = findConfigurations(paths, [], debian.configurations);
  for (const file of debiansFiles(debian.configurations)) {
    const [found, isDropped] = [ofData.find((each) => each.file === file), isDroppedWith(paths, file)];
    if (isDropped && hasOtherData(paths, file)) continue;
    if (found !== undefined || isDropped) {
      writeFormerGuard(paths, isGuarded(paths));
      const hasGuard = hasLine(file, guardLineOf(paths));
      const known = found ?? { file, isGuarded: hasGuard, isWritable: mayReplace(file), start: null };
      // The start guard has an effect only after the last `data_directory`. If a later line overrides the
      // guard, the guard is moved to the end of the file.
      const isOverruled = !isOdd(paths) && hasGuard && isDroppedWith(paths, file);
      closeConfiguration(paths, isOverruled ? { ...known, isGuarded: false } : known);
    }
    if (isPurgedUnread(paths, file, debian) && !isNeeded(paths, file) && mayReplace(file))
      writeDurably(pgdataOf(file), `${NOTE}\n`, 0o644);
  }
}

/**
 * Returns each Debian cluster whose purge would delete files of this data directory, with a remedy, based on
 * the files as they are now. Empty if no Debian tool would delete the data.
 */
export function debiansReach(paths: StatePaths, debian = DEBIAN): readonly OpenWay[] {
  return debiansFiles(debian.configurations).flatMap((file) => {
    const [isNamed, isPurged] = [isDroppedWith(paths, file), isPurgedUnread(paths, file, debian)];
    if (!isNamed && !isPurged) return [];
    const { version, name } = debianClusterOf(file);
    const what = `'apt purge postgresql-${version}' would delete files of ${paths.dataDirectory} with Debian's cluster ${version}/${name}`;
    if (isNeeded(paths, file))
      return [
        { what, remedy: `This server uses ${file}, too: remove the link or the include that joins them.` },
      ];
    const hide = asRoot(`mv ${pathWord(file)} ${pathWord(`${file}.before-guacamole`)}`);
    if (isNamed && hasOtherData(paths, file)) return [{ what, remedy: `${SHARES} ${hide}` }];
    if (isNamed && isOdd(paths)) return [{ what, remedy: hide }];
    const pgdata = pathWord(pgdataOf(file));
    const commands = [
      ...(isNamed ? [guardCommand(file, guardLineOf(paths))] : []),
      ...(isPurged ? [`rm -f ${pgdata} && echo ${pathWord(NOTE)} > ${pgdata}`] : []),
    ];
    return [{ what, remedy: asRoot(commands.join(" && ")) }];
  });
}

/**
 * Returns a fingerprint that changes when a Debian cluster is created or removed, when one of its files is
 * written, or when the links in the data directory change. No file's contents are read.
 */
export async function debiansStamp(
  { dataDirectory }: StatePaths,
  { configurations } = DEBIAN,
): Promise<string> {
  // If this user cannot access a path, the error becomes part of the fingerprint.
  const listed = await readdir(configurations, { recursive: true }).catch((error: unknown) => [
    String(error),
  ]);
  // Subdirectories are read concurrently, so the order differs from one call to the next.
  const names = listed.toSorted();
  const changed = (name: string) =>
    stat(resolve(configurations, name)).then(({ ctimeMs }) => ctimeMs, String);
  const watched = [...names, dataDirectory, join(dataDirectory, "pg_tblspc")];
  return [...names, ...(await Promise.all(watched.map(changed)))].join();
}

/** Removes the decoy file, when the data is handed back to Debian. */
export function removePurgeNote(file: string): void {
  if (textIn(pgdataOf(file)) === `${NOTE}\n`) rmSync(pgdataOf(file));
}

/** Returns the data directory of a Debian cluster, as Debian's tools determine it. */
function directoryOf(paths: StatePaths, file: string): string {
  const unread = isOdd(paths) ? paths.stateDirectory : undefined;
  const named = readSettings(file, unread)?.settings.get("data_directory");
  if (named !== undefined) return resolve(dirname(file), named);
  return lstatSync(pgdataOf(file), { throwIfNoEntry: false })?.isFile() === false
    ? pgdataOf(file)
    : dirname(file);
}

/**
 * Checks whether `pg_dropcluster` of this Debian cluster would delete any of guacamole's data. It also
 * deletes the WAL and the tablespaces to which the Debian cluster's data directory links.
 */
function isDroppedWith(paths: StatePaths, file: string): boolean {
  return placesOf(directoryOf(paths, file)).some((place) => holdsData(paths, place));
}

/**
 * Checks whether the Debian cluster has a data directory of its own. Such a cluster may be in use, so none of
 * its files is changed.
 */
function hasOtherData(paths: StatePaths, file: string): boolean {
  const directory = directoryOf(paths, file);
  return !isSamePlace(directory, paths.dataDirectory) && existsSync(join(directory, "PG_VERSION"));
}

/**
 * Checks whether the directory is or contains the data directory, the WAL or a tablespace of guacamole's
 * server.
 */
function holdsData({ dataDirectory }: StatePaths, directory: string): boolean {
  return placesOf(dataDirectory).some((place) => isSamePlace(place, directory) || isWithin(place, directory));
}

/** Returns the directories of a server's data, WAL and tablespaces, with symbolic links resolved. */
function placesOf(directory: string): readonly string[] {
  const ofMajor = (place: string) => versionDirectoriesOf(place, majorOfData(directory));
  return [
    directory,
    join(directory, "pg_wal"),
    ...(ifSeen(() => tablespacesOf(directory).flatMap(ofMajor)) ?? []),
  ].flatMap((place) => ifSeen(() => realpathSync(place)) ?? []);
}

/**
 * Checks whether the path of the start guard contains a quote or a backslash. Debian's tools do not follow
 * such an include, so they miss the guard.
 */
function isOdd({ stateDirectory }: StatePaths): boolean {
  return /['\\]/.test(stateDirectory);
}

/**
 * Checks whether a purge that reads no configuration, because `postgresql-common` is gone, would delete any
 * of guacamole's data.
 */
function isPurgedUnread(paths: StatePaths, file: string, { data }: DebiansPlaces): boolean {
  const { version, name } = debianClusterOf(file);
  return holdsData(paths, existsSync(pgdataOf(file)) ? pgdataOf(file) : join(data, version, name));
}

/**
 * Checks whether guacamole's server depends on the Debian cluster's files: it reads the configuration file,
 * or may have its data at `pgdata`.
 */
function isNeeded({ dataDirectory, stateDirectory }: StatePaths, file: string): boolean {
  const pgdata = pgdataOf(file);
  if (stateDirectory.startsWith(pgdata) || lstatSync(pgdata, { throwIfNoEntry: false })?.isDirectory())
    return true;
  const read = readSettings(join(dataDirectory, "postgresql.conf"))?.files ?? [];
  return read.some((each) => isSamePlace(each, file));
}

function pgdataOf(file: string): string {
  return join(dirname(file), "pgdata");
}
