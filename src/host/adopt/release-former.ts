/**
 * Handles the configuration that a server had before its adoption, when `guacamole release` gives the server
 * back.
 */
import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { FormerConfiguration, StartConf } from "../../cluster/adopt/former-starts.ts";
import { shellQuotePath } from "../../cluster/adopt/former-starts.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { writeDataFile } from "../../postgres/data-files.ts";
import {
  autoConfOf,
  ownedSettingsIn,
  secretsIn,
  withoutOwnedSettings,
} from "../../postgres/parameters/auto-conf.ts";
import { type ConfigPaths, quoteSetting } from "../../postgres/parameters/render-config.ts";
import {
  DEBIAN_ROOT,
  debianClusterOf,
  enableStartConf,
  findExternalConfigurations,
  replaceFile,
  textWithoutStartGuard,
} from "../../supervisor/former-service/configurations.ts";
import { removePurgeDecoy } from "../../supervisor/former-service/debian-purge.ts";
import { recordedConfigFiles } from "../../supervisor/former-service/disable-start-methods.ts";
import { isSameFile, pathsIn } from "../../supervisor/former-service/foreign-files.ts";
import type { StatePaths } from "../../supervisor/state-directory.ts";

type DebianCluster = FormerConfiguration & { readonly start: StartConf };

/** The configurations outside guacamole that name the data directory. */
export interface FormerConfigurations {
  /** The Debian cluster that gets the server back. Null if no Debian cluster names the data directory. */
  readonly debian: DebianCluster | null;
  /**
   * The Debian clusters from before a major upgrade. Their tools cannot start the data, and purging the old
   * major version's package would delete it.
   */
  readonly oldMajorClusters: readonly FormerConfiguration[];
  readonly others: readonly FormerConfiguration[];
}

/**
 * Finds the former configurations of the data directory. It also finds them if the adoption has left Debian's
 * files unchanged.
 */
export function formerConfigurationsOf(paths: StatePaths, debianRoot = DEBIAN_ROOT): FormerConfigurations {
  const all = findExternalConfigurations(paths, recordedConfigFiles(paths), debianRoot);
  const major = majorOfData(paths.dataDirectory);
  const clusters = all.filter((each): each is DebianCluster => each.start !== null);
  const ofOldMajors = clusters.filter(
    ({ file }) =>
      Number(debianClusterOf(file).version) < (major ?? 0) && !isSameFile(dirname(file), paths.dataDirectory),
  );
  const debian = clusters.find((each) => !ofOldMajors.includes(each)) ?? null;
  return {
    debian,
    oldMajorClusters: ofOldMajors,
    others: all.filter((each) => ![debian, ...ofOldMajors].some((one) => one === each)),
  };
}

/**
 * Returns why this user cannot hand the configuration back to Debian's tools, or null if nothing prevents it.
 */
export function whyNotGiveToDebian({
  debian,
  oldMajorClusters: ofOldMajors,
}: FormerConfigurations): string | null {
  const unwritable = ofOldMajors.find(({ isWritable }) => !isWritable);
  if (unwritable !== undefined)
    return `this user may not rename ${unwritable.file}, through which purging the former major version's package would delete the data: run this command as root`;
  if (debian === null || (debian.isWritable && debian.start.isWritable)) return null;
  return `this user may not write the configuration to ${dirname(debian.file)}, where Debian's tools read it: run this command as root`;
}

/**
 * Returns the paths of the configuration in Debian's layout. Keys stay in the data directory, and the
 * configuration files go into the Debian cluster's directory.
 */
export function debianPathsOf(defaultPaths: ConfigPaths, { file }: DebianCluster): ConfigPaths {
  const inClusterDirectory = (name: string) => join(dirname(file), name);
  return {
    ...defaultPaths,
    configFile: file,
    hbaFile: inClusterDirectory("pg_hba.conf"),
    identFile: inClusterDirectory("pg_ident.conf"),
  };
}

const BASE_FILE_HEADER =
  "# For a copy of this data directory, and for pg_ctl. Debian's tools start the server with another file:";

/**
 * Writes the released configuration into the Debian cluster. `start.conf` is changed last, so that nothing
 * starts the server with only half of the files.
 * @param text the contents of the released `postgresql.conf`.
 */
export function giveToDebian(
  paths: StatePaths,
  { file, start }: DebianCluster,
  text: string,
): { readonly cluster: string; readonly startCommand: string; readonly notes: readonly string[] } {
  const directory = dirname(file);
  const { version, name } = debianClusterOf(file);
  const root = dirname(dirname(directory));
  const baseFile = join(paths.dataDirectory, "postgresql.conf");
  writeDurably(unusedPath(`${file}.before-release`), (write) =>
    write(Buffer.from(textWithoutStartGuard(paths, file), "latin1")),
  );
  emptyConfD(directory);
  // Secrets go into `postgresql.auto.conf`. Every user may read `postgresql.conf`, because Debian's `psql`
  // finds the port there.
  const secrets = secretsIn(text);
  addToAutoConf(paths.dataDirectory, secrets);
  const publicText = withoutOwnedSettings(text, new Set(secrets.keys())).trimEnd();
  const debianLines = [
    publicText,
    "",
    ...(isSameFile(directory, paths.dataDirectory)
      ? []
      : [`data_directory = ${quoteSetting(paths.dataDirectory)}`]),
    // The systemd unit waits for this PID file.
    ...(root === DEBIAN_ROOT
      ? [`external_pid_file = ${quoteSetting(`/var/run/postgresql/${version}-${name}.pid`)}`]
      : []),
    "# primary_conninfo, archive_command and whatever else may hold a password are in postgresql.auto.conf: use ALTER SYSTEM.",
    "include_dir = 'conf.d'",
    "",
  ];
  // The data directory's `postgresql.conf` must not include Debian's file, which sets `data_directory`. A
  // server that is started on a copy would otherwise work in the original directory.
  if (!isSameFile(baseFile, file))
    writeDataFile(baseFile, `${BASE_FILE_HEADER}\n# ${file}\n\n${publicText}\n`, baseFile);
  replaceFile(file, Buffer.from(debianLines.join("\n")).toString("latin1"));
  removePurgeDecoy(file);
  const mode = enableStartConf(start);
  const command = ["pg_ctlcluster", version, name, "start"].map(shellQuotePath).join(" ");
  return {
    cluster: `${version}/${name}`,
    startCommand: root === DEBIAN_ROOT ? command : `PG_CLUSTER_CONF_ROOT=${shellQuotePath(root)} ${command}`,
    notes: [
      mode === "auto"
        ? `Its configuration is in ${directory}, and it starts at boot. Run 'systemctl daemon-reload', so that postgresql.service knows it.`
        : `Its configuration is in ${directory}. It does not start at boot, as before the takeover: ${start.file} says manual.`,
    ],
  };
}

/**
 * Adds settings to `postgresql.auto.conf`. Of the files that not every user may read, `pg_upgradecluster`
 * copies only this one. A setting that the file already has was in effect, and stays unchanged.
 */
function addToAutoConf(dataDirectory: string, lines: ReadonlyMap<string, string>): void {
  const file = autoConfOf(dataDirectory);
  const existingText = existsSync(file) ? readFileSync(file, "utf8") : "";
  const alreadySet = ownedSettingsIn(existingText, new Set(lines.keys()));
  const added = [...lines].flatMap(([name, line]) => (alreadySet.includes(name) ? [] : [line]));
  if (added.length > 0)
    writeDataFile(file, `${[existingText.trimEnd(), ...added].join("\n").trimStart()}\n`, file);
}

/**
 * Moves Debian's `conf.d` aside, and creates an empty one. Its files have had no effect since the adoption,
 * and would otherwise override the current settings.
 */
function emptyConfD(directory: string): void {
  const confD = join(directory, "conf.d");
  if (pathsIn(confD).length > 0) renameDurably(confD, unusedPath(`${confD}.before-release`));
  mkdirSync(confD, { recursive: true });
  const { uid, gid } = statSync(directory);
  if (process.getuid?.() === 0) chownSync(confD, uid, gid);
  if (statSync(confD).uid === process.getuid?.() || process.getuid?.() === 0) chmodSync(confD, 0o755);
}

/**
 * Renames the configurations from before a major upgrade, and removes guacamole's start guard from the other
 * former configurations. A guard line that cannot be removed has no effect once the state directory is gone.
 * @returns the notices about these files for the user.
 */
export function removeStartGuards(
  paths: StatePaths,
  { oldMajorClusters: ofOldMajors, others }: FormerConfigurations,
): readonly string[] {
  for (const { file } of ofOldMajors) renameDurably(file, unusedPath(`${file}.before-release`));
  return others.map(({ file, isGuarded, isWritable }) => {
    if (isGuarded && isWritable) replaceFile(file, textWithoutStartGuard(paths, file));
    return `${file} has the settings from before the takeover, and no replication: do not start PostgreSQL with it.`;
  });
}

/** Saves a copy of a file that is about to be replaced, unless an earlier copy exists. */
export function saveOriginal(file: string): void {
  const savedFile = `${file}.before-release`;
  if (existsSync(file) && !existsSync(savedFile))
    writeDataFile(savedFile, (write) => write(readFileSync(file)), file);
}

/** Returns the path, with a number appended if it already exists. */
export function unusedPath(path: string): string {
  let name = path;
  for (let number = 2; existsSync(name); number += 1) name = `${path}-${number}`;
  return name;
}
