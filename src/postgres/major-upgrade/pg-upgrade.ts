/**
 * Runs `initdb` and `pg_upgrade`. Their servers run with the cluster's settings, but as scratch servers
 * without background workers. A worker would write into files that the standbys assume to be unchanged.
 */

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { writeDurably } from "../../disk/durable-file.ts";
import {
  type JobProgramOptions,
  type ProgramFailure,
  runProgram,
  serverEnvironment,
} from "../../system/program.ts";
import type { ControlData } from "../control-data.ts";
import { markAccessFilesAsUnread } from "../hba/unread-files.ts";
import { failureMessagesOf } from "../parameters/validate-config.ts";
import { runScratch, type ScratchSettings, scratchArguments } from "../scratch-server.ts";
import { programSessionSettings, renderPgOptions } from "../session-settings.ts";
import type { Installation } from "../versions.ts";
import { linkCarriedOverEntries } from "./carried-over-entries.ts";
import { permissionModesOf } from "./relation-files.ts";
import { bootstrapSuperuserOf, type LocalServer, rolesEncodingOf } from "./survey-server.ts";

/**
 * The old or the new data directory of an upgrade, with the binaries and the configuration that its server
 * needs.
 */
export interface UpgradeSide {
  readonly programs: Installation;
  readonly dataDirectory: string;
  /** The text of the server's configuration file. */
  readonly configuration: string;
}

export interface UpgradeRun {
  readonly old: UpgradeSide;
  /** The data directory, binaries and configuration of the new major version. */
  readonly made: UpgradeSide;
  /**
   * The working directory of `program`. It holds the sockets, the configuration files, and the logs of a
   * failed `pg_upgrade`.
   */
  readonly workDirectory: string;
  /** True if the old data is a temporary copy, whose WAL nobody needs. */
  readonly isCopy: boolean;
  readonly program: JobProgramOptions;
  /**
   * Receives the output lines of `pg_upgrade` and `initdb`. The lines name the programs' steps, and contain
   * no user data or secrets.
   */
  readonly onOutputLine?: (line: string) => void;
}

const OUTPUT_DIRECTORY = "pg_upgrade_output.d";
/**
 * The file in the work directory that names the bootstrap superuser of the new data. `pg_upgrade` needs that
 * name in a later step, when no server runs.
 */
const SUPERUSER_FILE = "upgrade-superuser";
const HBA_FILE = "upgrade-hba.conf";
const JOBS_MAX = 8;
const MESSAGE_CHARACTERS_MAX = 1_500;

/**
 * Writes the configuration file of the old or the new server, and returns that server's settings. The file's
 * name is relative, because `pg_upgrade` passes options through two shells.
 */
function prepareServerSettings(run: UpgradeRun, side: "old" | "made"): ScratchSettings {
  const file = `upgrade-${side}.conf`;
  // PostgreSQL 17.0 to 17.5 refuse any other value of `max_slot_wal_keep_size` during an upgrade.
  const text = `${run[side].configuration}max_slot_wal_keep_size = -1\n`;
  writeFileSync(join(run.workDirectory, file), text, { mode: 0o600 });
  // The cluster's own data keeps its `archive_mode`, so that its WAL is still queued for archiving if the
  // upgrade is undone. A copy retains only the WAL of its last checkpoint.
  const oldSideSettings = run.isCopy ? { wal_keep_size: "0", wal_recycle: "off" } : { archive_mode: null };
  // A login event trigger would write to the data in each session of `pg_upgrade`.
  const settingsSince17 = { event_triggers: "off", ...(run.isCopy ? { summarize_wal: "off" } : {}) };
  const sideSettings = {
    ...(side === "old" ? oldSideSettings : {}),
    ...(run[side].programs.major >= 17 ? settingsSince17 : {}),
  };
  // `pg_upgrade` sets the socket directory itself.
  return { config_file: file, unix_socket_directories: null, ...sideSettings };
}

/** Removes the upgrade's configuration files, because they contain parameters that may be secret. */
export function removeConfigurations(workDirectory: string): void {
  for (const file of ["upgrade-old.conf", "upgrade-made.conf", HBA_FILE])
    rmSync(join(workDirectory, file), { force: true });
}

function runUpgradeProgram(run: UpgradeRun, command: readonly string[]) {
  const environment = {
    ...serverEnvironment(process.env, run.made.dataDirectory),
    PGOPTIONS: renderPgOptions(programSessionSettings(run.old.programs.major)),
  };
  const { program, onOutputLine = () => undefined } = run;
  return runProgram({ command, environment, ...program, onOutputLine });
}

/**
 * Creates the empty new data, with the checksum setting and WAL segment size of `like`, and with the server's
 * bootstrap superuser and the encoding of its role names. `pg_upgrade` sets the encoding of each database
 * itself.
 */
export async function initdbLike(
  run: UpgradeRun,
  server: LocalServer,
  like: Pick<ControlData, "hasChecksums" | "walSegmentBytes">,
  walDirectory: string | null,
): Promise<void> {
  const { programs, dataDirectory } = run.made;
  const superuser = (await bootstrapSuperuserOf(server)).name;
  const noChecksumsOptions = programs.major >= 18 ? ["--no-data-checksums"] : [];
  const command = [
    join(programs.binDirectory, "initdb"),
    `--pgdata=${dataDirectory}`,
    ...(like.hasChecksums ? ["--data-checksums"] : noChecksumsOptions),
    `--wal-segsize=${like.walSegmentBytes / 2 ** 20}`,
    ...(permissionModesOf(run.old.dataDirectory).file === 0o600 ? [] : ["--allow-group-access"]),
    ...(walDirectory === null ? [] : [`--waldir=${walDirectory}`]),
    `--encoding=${await rolesEncodingOf(server)}`,
    ...[`--username=${superuser}`, "--auth=reject", "--locale=C", "--no-instructions"],
  ];
  const initdbResult = await runUpgradeProgram(run, command);
  if (!initdbResult.ok) throw new Error(initdbResult.error.message);
  markAccessFilesAsUnread(dataDirectory);
  linkCarriedOverEntries(run.old.dataDirectory, dataDirectory);
  writeDurably(join(run.workDirectory, SUPERUSER_FILE), superuser);
}

/** Returns the name of the bootstrap superuser with which `initdbLike` has created the new data. */
export function superuserOfNewData({ workDirectory }: UpgradeRun): string {
  return readFileSync(join(workDirectory, SUPERUSER_FILE), "utf8");
}

/**
 * Runs a statement in a single-user server, which first completes any recovery, and shuts down afterwards.
 * @returns the server's output.
 * @throws {Error} with PostgreSQL's message.
 */
export async function querySingleUser(
  run: UpgradeRun,
  side: "old" | "made",
  statement: string,
): Promise<string> {
  const { programs, dataDirectory } = run[side];
  const scratch = {
    binDirectory: programs.binDirectory,
    dataDirectory,
    settings: prepareServerSettings(run, side),
  };
  const result = await runScratch({ ...scratch, ...run.program }, statement);
  if (result.ok) return result.value.stdout;
  const reason = failureMessagesOf(result.error.stderr) || result.error.message;
  // The generated file is gone when the user reads this, and its parameters come from the spec.
  const unknown = /unrecognized configuration parameter "([\w.]+)" in file "[^"]*upgrade-made\.conf"/.exec(
    reason,
  );
  if (unknown !== null)
    throw new Error(
      `PostgreSQL ${programs.major} has no parameter ${unknown[1]}. Remove it with 'guacamole config reset ${unknown[1]}', and add --role or --member if it was set with one`,
    );
  throw new Error(`PostgreSQL ${programs.major} does not start with this configuration: ${reason}`);
}

/**
 * Runs `pg_upgrade --link`.
 * @param livePort if not null, `pg_upgrade` only runs its checks, against the old server that listens on this
 * port. That server admits no other bootstrap superuser than `postgres`.
 * @throws {Error} with the reason, which may name a log file.
 */
export async function pgUpgrade(run: UpgradeRun, livePort: number | null): Promise<void> {
  const { old, made, workDirectory } = run;
  const jobs = pgUpgradeJobs();
  // The caller syncs the new files itself, because they are few compared with the linked files.
  const modeOptions =
    livePort === null ? [`--jobs=${jobs}`, "--no-sync"] : ["--check", `--old-port=${livePort}`];
  const portOptions = livePort === 50_432 ? ["--new-port=50433"] : [];
  // The member's rules need not admit the bootstrap superuser. `trust` is safe, because these servers have
  // only a Unix socket, which `pg_upgrade` restricts to this system user.
  writeFileSync(join(workDirectory, HBA_FILE), "local all all trust\n", { mode: 0o600 });
  const optionsOf = (side: "old" | "made") =>
    scratchArguments({ ...prepareServerSettings(run, side), hba_file: HBA_FILE }).join(" ");
  const loginOptions = [`--username=${superuserOfNewData(run)}`, `--socketdir=${workDirectory}`];
  const result = await runUpgradeProgram(run, [
    join(made.programs.binDirectory, "pg_upgrade"),
    ...["--link", ...modeOptions, ...portOptions, ...loginOptions],
    ...[`--old-bindir=${old.programs.binDirectory}`, `--new-bindir=${made.programs.binDirectory}`],
    ...[`--old-datadir=${old.dataDirectory}`, `--new-datadir=${made.dataDirectory}`],
    ...[`--old-options=${optionsOf("old")}`, `--new-options=${optionsOf("made")}`],
  ]);
  if (!result.ok)
    throw new Error(result.error.wasCancelled ? result.error.message : whyPgUpgradeFailed(run, result.error));
}

/** Returns the value for the option `--jobs` of `pg_upgrade`. */
export function pgUpgradeJobs(): number {
  return Math.min(JOBS_MAX, availableParallelism());
}

/**
 * Returns the reason for a failure of `pg_upgrade`: its last output, followed by the lines of its report
 * files and the errors in its logs, cut to a maximum length. The logs are copied into the work directory.
 */
function whyPgUpgradeFailed({ made, workDirectory }: UpgradeRun, { message }: ProgramFailure): string {
  const [outputDirectory, copiedDirectory] = [
    join(made.dataDirectory, OUTPUT_DIRECTORY),
    join(workDirectory, OUTPUT_DIRECTORY),
  ];
  rmSync(copiedDirectory, { recursive: true, force: true });
  // The dumps are not copied, because they contain password hashes.
  if (existsSync(outputDirectory))
    cpSync(outputDirectory, copiedDirectory, { recursive: true, filter: (path) => !path.endsWith("/dump") });
  const names = existsSync(copiedDirectory)
    ? readdirSync(copiedDirectory, { recursive: true, encoding: "utf8" })
    : [];
  const details = names.flatMap((name) => {
    if (!/\.(?:txt|log)$/.test(name) || name.endsWith("internal.log")) return [];
    const lines = readFileSync(join(copiedDirectory, name), "utf8").split("\n");
    // `pg_upgrade --check` finds out that the old server runs by trying to start it, which fails on its lock file.
    const isCause = (line: string) =>
      /\b(?:ERROR|FATAL|error):(?! +lock file "postmaster.pid" already)/.test(line);
    return name.endsWith(".txt") ? lines : lines.filter(isCause);
  });
  // The command line of a server that has not started is left out, because it is so long that the cause would
  // be cut off.
  const lastOutput =
    message
      .split(/ ok\n/)
      .at(-1)
      ?.replaceAll(outputDirectory, copiedDirectory)
      .replace(/^".*\/pg_ctl" .*$/m, "")
      .replace("Failure, exiting", "") ?? "";
  const text = [lastOutput, ...new Set(details)].join(" ").replace(/-{4,}/g, "").replace(/\s+/g, " ").trim();
  return `pg_upgrade says: ${text.slice(0, MESSAGE_CHARACTERS_MAX)}`;
}

/**
 * Returns the extensions for which the new major version has a newer version, according to the script that
 * `pg_upgrade` has written. The scripts of `pg_upgrade` are then removed.
 */
export function takeOutdatedExtensions(workDirectory: string): readonly string[] {
  const script = join(workDirectory, "update_extensions.sql");
  const text = existsSync(script) ? readFileSync(script, "utf8") : "";
  // `delete_old_cluster.sh` would remove the data directory's path, which by then holds the new data.
  for (const file of [script, join(workDirectory, "delete_old_cluster.sh")]) rmSync(file, { force: true });
  return [
    ...new Set([...text.matchAll(/^ALTER EXTENSION "(.*)" UPDATE;$/gm)].flatMap(([, name]) => name ?? [])),
  ];
}
