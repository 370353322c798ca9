/**
 * Keeps the cluster's data out of the reach of Debian's packaging, however it came into its directory.
 *
 * `pg_dropcluster`, `pg_ctlcluster` and `pg_upgradecluster` act on the `data_directory` of a Debian cluster, and the guard that its
 * `postgresql.conf` includes names an empty one. A purge calls the first. If `postgresql-common` has gone before, it reads no configuration:
 * it removes `pgdata` beside that file, or else /var/lib/postgresql/VERSION/NAME. So `pgdata` becomes a note.
 *
 * The cluster itself stays. By it `psql` finds the port, and `apt autoremove` keeps the server's programs.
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

/** Changes what may be written. PostgreSQL may run, and is not touched. */
export function keepFromDebian(paths: StatePaths, debian = DEBIAN): void {
  const ofData = findConfigurations(paths, [], debian.configurations);
  for (const file of debiansFiles(debian.configurations)) {
    const [found, isDropped] = [ofData.find((each) => each.file === file), isDroppedWith(paths, file)];
    if (isDropped && hasOtherData(paths, file)) continue;
    if (found !== undefined || isDropped) {
      writeFormerGuard(paths, isGuarded(paths));
      const hasGuard = hasLine(file, guardLineOf(paths));
      const known = found ?? { file, isGuarded: hasGuard, isWritable: mayReplace(file), start: null };
      // The guard counts only behind the last `data_directory`.
      const isOverruled = !isOdd(paths) && hasGuard && isDroppedWith(paths, file);
      closeConfiguration(paths, isOverruled ? { ...known, isGuarded: false } : known);
    }
    if (isPurgedUnread(paths, file, debian) && !isNeeded(paths, file) && mayReplace(file))
      writeDurably(pgdataOf(file), `${NOTE}\n`, 0o644);
  }
}

/** By the files as they are. Empty: no tool of Debian's would delete the data. */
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

/** Changes when a Debian cluster comes or goes, a file of one is written, or the data gets other links. It reads none. */
export async function debiansStamp(
  { dataDirectory }: StatePaths,
  { configurations } = DEBIAN,
): Promise<string> {
  // What this user cannot see is part of the stamp as its error.
  const listed = await readdir(configurations, { recursive: true }).catch((error: unknown) => [
    String(error),
  ]);
  // Folders are read side by side, so the order differs from one call to the next.
  const names = listed.toSorted();
  const changed = (name: string) =>
    stat(resolve(configurations, name)).then(({ ctimeMs }) => ctimeMs, String);
  const watched = [...names, dataDirectory, join(dataDirectory, "pg_tblspc")];
  return [...names, ...(await Promise.all(watched.map(changed)))].join();
}

/** For data that is Debian's again. */
export function removePurgeNote(file: string): void {
  if (textIn(pgdataOf(file)) === `${NOTE}\n`) rmSync(pgdataOf(file));
}

/** As Debian's tools find a cluster's data. */
function directoryOf(paths: StatePaths, file: string): string {
  const unread = isOdd(paths) ? paths.stateDirectory : undefined;
  const named = readSettings(file, unread)?.settings.get("data_directory");
  if (named !== undefined) return resolve(dirname(file), named);
  return lstatSync(pgdataOf(file), { throwIfNoEntry: false })?.isFile() === false
    ? pgdataOf(file)
    : dirname(file);
}

/** `pg_dropcluster` also deletes the WAL and the tablespaces to which that directory links. */
function isDroppedWith(paths: StatePaths, file: string): boolean {
  return placesOf(directoryOf(paths, file)).some((place) => holdsData(paths, place));
}

/** Such a cluster may be in use, so none of its files is changed. */
function hasOtherData(paths: StatePaths, file: string): boolean {
  const directory = directoryOf(paths, file);
  return !isSamePlace(directory, paths.dataDirectory) && existsSync(join(directory, "PG_VERSION"));
}

function holdsData({ dataDirectory }: StatePaths, directory: string): boolean {
  return placesOf(dataDirectory).some((place) => isSamePlace(place, directory) || isWithin(place, directory));
}

/** The directories of a server's data, WAL and tablespaces, without links. */
function placesOf(directory: string): readonly string[] {
  const ofMajor = (place: string) => versionDirectoriesOf(place, majorOfData(directory));
  return [
    directory,
    join(directory, "pg_wal"),
    ...(ifSeen(() => tablespacesOf(directory).flatMap(ofMajor)) ?? []),
  ].flatMap((place) => ifSeen(() => realpathSync(place)) ?? []);
}

/** Debian's tools follow no include whose path has these characters, so they miss the guard. */
function isOdd({ stateDirectory }: StatePaths): boolean {
  return /['\\]/.test(stateDirectory);
}

function isPurgedUnread(paths: StatePaths, file: string, { data }: DebiansPlaces): boolean {
  const { version, name } = debianClusterOf(file);
  return holdsData(paths, existsSync(pgdataOf(file)) ? pgdataOf(file) : join(data, version, name));
}

/** guacamole's server reads the file, or has its data at `pgdata`. */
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
