/** What `guacamole release` does with the configuration that a server had before it was taken over. */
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

export interface Former {
  /** Null: no cluster of Debian's names the data directory. */
  readonly debian: DebianCluster | null;
  /** Debian's clusters from before a major upgrade. Their tools cannot start the data, and a purge of the old major would delete it. */
  readonly outgrown: readonly FormerConfiguration[];
  readonly others: readonly FormerConfiguration[];
}

/** Also where an earlier release took the server over, and left Debian's files as they were. */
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

/** Null: nothing is in the way. */
export function whyNotToDebian({ debian, outgrown }: Former): string | null {
  const kept = outgrown.find(({ isWritable }) => !isWritable);
  if (kept !== undefined)
    return `this user may not rename ${kept.file}, through which purging the former major version's package would delete the data: run this command as root`;
  if (debian === null || (debian.isWritable && debian.start.isWritable)) return null;
  return `this user may not write the configuration to ${dirname(debian.file)}, where Debian's tools read it: run this command as root`;
}

/** Debian has keys and data in the data directory, and the rest in the cluster's directory. */
export function debiansPlaces(usual: ConfigPlaces, { file }: DebianCluster): ConfigPlaces {
  const beside = (name: string) => join(dirname(file), name);
  return { ...usual, configFile: file, hbaFile: beside("pg_hba.conf"), identFile: beside("pg_ident.conf") };
}

const FOR_COPIES =
  "# For a copy of this data directory, and for pg_ctl. Debian's tools start the server with another file:";

/** @param text of the released `postgresql.conf`. `start.conf` comes last: nothing starts with half of the files. */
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
  // Every user may read postgresql.conf: Debian's psql finds the port there.
  const secrets = secretsIn(text);
  addToAutoConf(paths.dataDirectory, secrets);
  const open = withoutOwnedSettings(text, new Set(secrets.keys())).trimEnd();
  const own = [
    open,
    "",
    ...(isSamePlace(directory, paths.dataDirectory)
      ? []
      : [`data_directory = ${quoteSetting(paths.dataDirectory)}`]),
    // systemd's unit waits for this file.
    ...(root === DEBIAN_ROOT
      ? [`external_pid_file = ${quoteSetting(`/var/run/postgresql/${version}-${name}.pid`)}`]
      : []),
    "# primary_conninfo, archive_command and whatever else may hold a password are in postgresql.auto.conf: use ALTER SYSTEM.",
    "include_dir = 'conf.d'",
    "",
  ];
  // It must not include Debian's file, which names the data directory: a server on a copy would work in the original.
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

/** Of the files that not every user reads, `pg_upgradecluster` takes only this one along. What it sets already was in force, and stays. */
function addToAutoConf(dataDirectory: string, lines: ReadonlyMap<string, string>): void {
  const file = autoConfOf(dataDirectory);
  const former = existsSync(file) ? readFileSync(file, "utf8") : "";
  const set = ownedSettingsIn(former, new Set(lines.keys()));
  const added = [...lines].flatMap(([name, line]) => (set.includes(name) ? [] : [line]));
  if (added.length > 0) writeDataFile(file, `${[former.trimEnd(), ...added].join("\n").trimStart()}\n`, file);
}

/** Its files have had no effect since the takeover, and would now overrule the present settings. */
function emptyConfD(directory: string): void {
  const confD = join(directory, "conf.d");
  if (pathsIn(confD).length > 0) renameDurably(confD, freeName(`${confD}.before-release`));
  mkdirSync(confD, { recursive: true });
  const { uid, gid } = statSync(directory);
  if (process.getuid?.() === 0) chownSync(confD, uid, gid);
  if (statSync(confD).uid === process.getuid?.() || process.getuid?.() === 0) chmodSync(confD, 0o755);
}

/** A line that stays has no effect once the state directory is gone. @returns what has to be known of these files. */
export function liftGuards(paths: StatePaths, { outgrown, others }: Former): readonly string[] {
  for (const { file } of outgrown) renameDurably(file, freeName(`${file}.before-release`));
  return others.map(({ file, isGuarded, isWritable }) => {
    if (isGuarded && isWritable) replaceFile(file, unguardedText(paths, file));
    return `${file} has the settings from before the takeover, and no replication: do not start PostgreSQL with it.`;
  });
}

/** Keeps the first version of a file that is about to be replaced. */
export function keepFormer(file: string): void {
  const former = `${file}.before-release`;
  if (existsSync(file) && !existsSync(former))
    writeDataFile(former, (write) => write(readFileSync(file)), file);
}

/** The path, with a number if it exists. */
export function freeName(path: string): string {
  let name = path;
  for (let number = 2; existsSync(name); number += 1) name = `${path}-${number}`;
  return name;
}
