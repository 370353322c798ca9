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
import {
  formatRootRemedy,
  guardCommand,
  type HostHazard,
  shellQuotePath,
} from "../../cluster/adopt/former-starts.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { guardLineOf, isGuarded, writeOutsideConfigGuard } from "../../postgres/adopt/start-guard.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { isWithin, tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import type { StatePaths } from "../state-directory.ts";
import {
  DEBIAN_ROOT,
  debianClusterOf,
  debianConfigFiles,
  disableConfiguration,
  findExternalConfigurations,
  hasLine,
  mayReplace,
} from "./configurations.ts";
import { ifAccessible, isSameFile, readSettings, readTextIfAccessible } from "./foreign-files.ts";

export interface DebianDirectories {
  readonly configurations: string;
  readonly data: string;
}

const DEBIAN_DIRECTORIES: DebianDirectories = { configurations: DEBIAN_ROOT, data: "/var/lib/postgresql" };
const DECOY_TEXT = "A purge removes this file instead of the data of guacamole.";
const SHARED_DIRECTORIES_REMEDY =
  "That Debian cluster's directories contain this cluster's data, WAL or a tablespace. Separate them, or hide the Debian cluster if it is only a former copy.";

/**
 * Adds the start guard and the decoy file to each Debian cluster that needs them, as far as its files are
 * writable. PostgreSQL may be running, and is not affected.
 */
export function protectFromDebianPurge(paths: StatePaths, debian = DEBIAN_DIRECTORIES): void {
  const configurationsOfData = findExternalConfigurations(paths, [], debian.configurations);
  for (const file of debianConfigFiles(debian.configurations)) {
    const [configuration, wouldBeDropped] = [
      configurationsOfData.find((each) => each.file === file),
      wouldDropDeleteData(paths, file),
    ];
    if (wouldBeDropped && hasSeparateDataDirectory(paths, file)) continue;
    if (configuration !== undefined || wouldBeDropped) {
      writeOutsideConfigGuard(paths, isGuarded(paths));
      const hasGuard = hasLine(file, guardLineOf(paths));
      const toDisable = configuration ?? {
        file,
        isGuarded: hasGuard,
        isWritable: mayReplace(file),
        start: null,
      };
      // The start guard has an effect only after the last `data_directory`. If a later line overrides the
      // guard, the guard is moved to the end of the file.
      const isGuardOverridden =
        !isGuardInvisibleToDebian(paths) && hasGuard && wouldDropDeleteData(paths, file);
      disableConfiguration(paths, isGuardOverridden ? { ...toDisable, isGuarded: false } : toDisable);
    }
    if (wouldFallbackPurgeDeleteData(paths, file, debian) && !isUsedByServer(paths, file) && mayReplace(file))
      writeDurably(pgdataOf(file), `${DECOY_TEXT}\n`, 0o644);
  }
}

/**
 * Returns each Debian cluster whose purge would delete files of this data directory, with a remedy, based on
 * the files as they are now. Empty if no Debian tool would delete the data.
 */
export function debianPurgeRisks(paths: StatePaths, debian = DEBIAN_DIRECTORIES): readonly HostHazard[] {
  return debianConfigFiles(debian.configurations).flatMap((file) => {
    const [wouldBeDropped, wouldBePurged] = [
      wouldDropDeleteData(paths, file),
      wouldFallbackPurgeDeleteData(paths, file, debian),
    ];
    if (!wouldBeDropped && !wouldBePurged) return [];
    const { version, name } = debianClusterOf(file);
    const what = `'apt purge postgresql-${version}' would delete files of ${paths.dataDirectory} with Debian's cluster ${version}/${name}`;
    if (isUsedByServer(paths, file))
      return [
        { what, remedy: `This server uses ${file}, too: remove the link or the include that joins them.` },
      ];
    const hideRemedy = formatRootRemedy(
      `mv ${shellQuotePath(file)} ${shellQuotePath(`${file}.before-guacamole`)}`,
    );
    if (wouldBeDropped && hasSeparateDataDirectory(paths, file))
      return [{ what, remedy: `${SHARED_DIRECTORIES_REMEDY} ${hideRemedy}` }];
    if (wouldBeDropped && isGuardInvisibleToDebian(paths)) return [{ what, remedy: hideRemedy }];
    const pgdata = shellQuotePath(pgdataOf(file));
    const commands = [
      ...(wouldBeDropped ? [guardCommand(file, guardLineOf(paths))] : []),
      ...(wouldBePurged ? [`rm -f ${pgdata} && echo ${shellQuotePath(DECOY_TEXT)} > ${pgdata}`] : []),
    ];
    return [{ what, remedy: formatRootRemedy(commands.join(" && ")) }];
  });
}

/**
 * Returns a fingerprint that changes when a Debian cluster is created or removed, when one of its files is
 * written, or when the links in the data directory change. No file's contents are read.
 */
export async function debianFilesFingerprint(
  { dataDirectory }: StatePaths,
  { configurations } = DEBIAN_DIRECTORIES,
): Promise<string> {
  // If this user cannot access a path, the error becomes part of the fingerprint.
  const listed = await readdir(configurations, { recursive: true }).catch((error: unknown) => [
    String(error),
  ]);
  // Subdirectories are read concurrently, so the order differs from one call to the next.
  const names = listed.toSorted();
  const changeTimeOf = (name: string) =>
    stat(resolve(configurations, name)).then(({ ctimeMs }) => ctimeMs, String);
  const watchedPaths = [...names, dataDirectory, join(dataDirectory, "pg_tblspc")];
  return [...names, ...(await Promise.all(watchedPaths.map(changeTimeOf)))].join();
}

/** Removes the decoy file, when the data is handed back to Debian. */
export function removePurgeDecoy(file: string): void {
  if (readTextIfAccessible(pgdataOf(file)) === `${DECOY_TEXT}\n`) rmSync(pgdataOf(file));
}

/** Returns the data directory of a Debian cluster, as Debian's tools determine it. */
function debianDataDirectoryOf(paths: StatePaths, file: string): string {
  const skippedDirectory = isGuardInvisibleToDebian(paths) ? paths.stateDirectory : undefined;
  const dataDirectorySetting = readSettings(file, skippedDirectory)?.settings.get("data_directory");
  if (dataDirectorySetting !== undefined) return resolve(dirname(file), dataDirectorySetting);
  return lstatSync(pgdataOf(file), { throwIfNoEntry: false })?.isFile() === false
    ? pgdataOf(file)
    : dirname(file);
}

/**
 * Checks whether `pg_dropcluster` of this Debian cluster would delete any of guacamole's data. It also
 * deletes the WAL and the tablespaces to which the Debian cluster's data directory links.
 */
function wouldDropDeleteData(paths: StatePaths, file: string): boolean {
  return storageDirectoriesOf(debianDataDirectoryOf(paths, file)).some((path) =>
    containsClusterData(paths, path),
  );
}

/**
 * Checks whether the Debian cluster has a data directory of its own. Such a cluster may be in use, so none of
 * its files is changed.
 */
function hasSeparateDataDirectory(paths: StatePaths, file: string): boolean {
  const directory = debianDataDirectoryOf(paths, file);
  return !isSameFile(directory, paths.dataDirectory) && existsSync(join(directory, "PG_VERSION"));
}

/**
 * Checks whether the directory is or contains the data directory, the WAL or a tablespace of guacamole's
 * server.
 */
function containsClusterData({ dataDirectory }: StatePaths, directory: string): boolean {
  return storageDirectoriesOf(dataDirectory).some(
    (path) => isSameFile(path, directory) || isWithin(path, directory),
  );
}

/** Returns the directories of a server's data, WAL and tablespaces, with symbolic links resolved. */
function storageDirectoriesOf(directory: string): readonly string[] {
  const directoriesOfMajor = (path: string) => versionDirectoriesOf(path, majorOfData(directory));
  return [
    directory,
    join(directory, "pg_wal"),
    ...(ifAccessible(() => tablespacesOf(directory).flatMap(directoriesOfMajor)) ?? []),
  ].flatMap((path) => ifAccessible(() => realpathSync(path)) ?? []);
}

/**
 * Checks whether the path of the start guard contains a quote or a backslash. Debian's tools do not follow
 * such an include, so they miss the guard.
 */
function isGuardInvisibleToDebian({ stateDirectory }: StatePaths): boolean {
  return /['\\]/.test(stateDirectory);
}

/**
 * Checks whether a purge that reads no configuration, because `postgresql-common` is gone, would delete any
 * of guacamole's data.
 */
function wouldFallbackPurgeDeleteData(paths: StatePaths, file: string, { data }: DebianDirectories): boolean {
  const { version, name } = debianClusterOf(file);
  return containsClusterData(paths, existsSync(pgdataOf(file)) ? pgdataOf(file) : join(data, version, name));
}

/**
 * Checks whether guacamole's server depends on the Debian cluster's files: it reads the configuration file,
 * or may have its data at `pgdata`.
 */
function isUsedByServer({ dataDirectory, stateDirectory }: StatePaths, file: string): boolean {
  const pgdata = pgdataOf(file);
  if (stateDirectory.startsWith(pgdata) || lstatSync(pgdata, { throwIfNoEntry: false })?.isDirectory())
    return true;
  const filesReadByServer = readSettings(join(dataDirectory, "postgresql.conf"))?.files ?? [];
  return filesReadByServer.some((each) => isSameFile(each, file));
}

function pgdataOf(file: string): string {
  return join(dirname(file), "pgdata");
}
