/**
 * Handles the configuration that a server had before its adoption, when `guacamole release` gives the server
 * back.
 */
import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { FormerConfiguration, StartConf } from "../../cluster/adopt/former-starts.ts";
import { pathWord } from "../../cluster/adopt/former-starts.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { writeDataFile } from "../../postgres/data-files.ts";
import {
  autoConfOf,
  ownedSettingsIn,
  secretsIn,
  withoutOwnedSettings,
} from "../../postgres/parameters/auto-conf.ts";
import { type ConfigPlaces, quoteSetting } from "../../postgres/parameters/render-config.ts";
import { recordedConfigFiles } from "../../supervisor/former-service/closing.ts";
import {
  DEBIAN_ROOT,
  debianClusterOf,
  findConfigurations,
  openStartConf,
  replaceFile,
  unguardedText,
} from "../../supervisor/former-service/configurations.ts";
import { removePurgeNote } from "../../supervisor/former-service/debians-reach.ts";
import { isSamePlace, pathsIn } from "../../supervisor/former-service/others-files.ts";
import type { StatePaths } from "../../supervisor/state-directory.ts";

type DebianCluster = FormerConfiguration & { readonly start: StartConf };

/** The configurations outside guacamole that name the data directory. */
export interface Former {
  /** The Debian cluster that gets the server back. Null if no Debian cluster names the data directory. */
  readonly debian: DebianCluster | null;
  /**
   * The Debian clusters from before a major upgrade. Their tools cannot start the data, and purging the old
   * major version's package would delete it.
   */
  readonly outgrown: readonly FormerConfiguration[];
  readonly others: readonly FormerConfiguration[];
}

/**
 * Finds the former configurations of the data directory. It also finds them if an earlier guacamole release
 * adopted the server, and left Debian's files unchanged.
 */
export function formerOf(paths: StatePaths, debianRoot = DEBIAN_ROOT): Former {
  const all = findConfigurations(paths, recordedConfigFiles(paths), debianRoot);
  const major = majorOfData(paths.dataDirectory);
  const clusters = all.filter((each): each is DebianCluster => each.start !== null);
  const outgrown = clusters.filter(
    ({ file }) =>
      Number(debianClusterOf(file).version) < (major ?? 0) &&
      !isSamePlace(dirname(file), paths.dataDirectory),
  );
  const debian = clusters.find((each) => !outgrown.includes(each)) ?? null;
  return {
    debian,
    outgrown,
    others: all.filter((each) => ![debian, ...outgrown].some((one) => one === each)),
  };
}

/**
 * Returns why this user cannot hand the configuration back to Debian's tools, or null if nothing prevents it.
 */
export function whyNotToDebian({ debian, outgrown }: Former): string | null {
  const kept = outgrown.find(({ isWritable }) => !isWritable);
  if (kept !== undefined)
    return `this user may not rename ${kept.file}, through which purging the former major version's package would delete the data: run this command as root`;
  if (debian === null || (debian.isWritable && debian.start.isWritable)) return null;
  return `this user may not write the configuration to ${dirname(debian.file)}, where Debian's tools read it: run this command as root`;
}

/**
 * Returns the paths of the configuration in Debian's layout. Keys stay in the data directory, and the
 * configuration files go into the Debian cluster's directory.
 */
export function debiansPlaces(usual: ConfigPlaces, { file }: DebianCluster): ConfigPlaces {
  const beside = (name: string) => join(dirname(file), name);
  return { ...usual, configFile: file, hbaFile: beside("pg_hba.conf"), identFile: beside("pg_ident.conf") };
}

const FOR_COPIES =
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
  writeDurably(freeName(`${file}.before-release`), (write) =>
    write(Buffer.from(unguardedText(paths, file), "latin1")),
  );
  emptyConfD(directory);
  // Secrets go into `postgresql.auto.conf`. Every user may read `postgresql.conf`, because Debian's `psql`
  // finds the port there.
  const secrets = secretsIn(text);
  addToAutoConf(paths.dataDirectory, secrets);
  const open = withoutOwnedSettings(text, new Set(secrets.keys())).trimEnd();
  const own = [
    open,
    "",
    ...(isSamePlace(directory, paths.dataDirectory)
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
  if (!isSamePlace(baseFile, file))
    writeDataFile(baseFile, `${FOR_COPIES}\n# ${file}\n\n${open}\n`, baseFile);
  replaceFile(file, Buffer.from(own.join("\n")).toString("latin1"));
  removePurgeNote(file);
  const mode = openStartConf(start);
  const command = ["pg_ctlcluster", version, name, "start"].map(pathWord).join(" ");
  return {
    cluster: `${version}/${name}`,
    startCommand: root === DEBIAN_ROOT ? command : `PG_CLUSTER_CONF_ROOT=${pathWord(root)} ${command}`,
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
  const former = existsSync(file) ? readFileSync(file, "utf8") : "";
  const set = ownedSettingsIn(former, new Set(lines.keys()));
  const added = [...lines].flatMap(([name, line]) => (set.includes(name) ? [] : [line]));
  if (added.length > 0) writeDataFile(file, `${[former.trimEnd(), ...added].join("\n").trimStart()}\n`, file);
}

/**
 * Moves Debian's `conf.d` aside, and creates an empty one. Its files have had no effect since the adoption,
 * and would otherwise override the current settings.
 */
function emptyConfD(directory: string): void {
  const confD = join(directory, "conf.d");
  if (pathsIn(confD).length > 0) renameDurably(confD, freeName(`${confD}.before-release`));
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
export function liftGuards(paths: StatePaths, { outgrown, others }: Former): readonly string[] {
  for (const { file } of outgrown) renameDurably(file, freeName(`${file}.before-release`));
  return others.map(({ file, isGuarded, isWritable }) => {
    if (isGuarded && isWritable) replaceFile(file, unguardedText(paths, file));
    return `${file} has the settings from before the takeover, and no replication: do not start PostgreSQL with it.`;
  });
}

/** Saves a copy of a file that is about to be replaced, unless an earlier copy exists. */
export function keepFormer(file: string): void {
  const former = `${file}.before-release`;
  if (existsSync(file) && !existsSync(former))
    writeDataFile(former, (write) => write(readFileSync(file)), file);
}

/** Returns the path, with a number appended if it already exists. */
export function freeName(path: string): string {
  let name = path;
  for (let number = 2; existsSync(name); number += 1) name = `${path}-${number}`;
  return name;
}
