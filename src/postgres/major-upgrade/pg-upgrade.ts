/** Runs `initdb` and `pg_upgrade`. Their servers are scratch servers with the cluster's settings: a worker would write into files that standbys believe unchanged. */

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { type JobProgram, type ProgramFailure, runProgram, serverEnvironment } from "../../system/program.ts";
import type { ControlData } from "../control-data.ts";
import { saidOf } from "../parameters/try-config.ts";
import { runScratch, type ScratchSettings, scratchArguments } from "../scratch-server.ts";
import { programSession, renderOptions } from "../session-settings.ts";
import type { Installation } from "../versions.ts";
import { lendEntries } from "./own-entries.ts";
import { modesOf } from "./relation-files.ts";
import { type LocalServer, rolesEncodingOf } from "./survey-server.ts";

/** A data directory, and what its server needs. */
export interface Side {
  readonly programs: Installation;
  readonly dataDirectory: string;
  /** The text of its configuration file. */
  readonly configuration: string;
}

export interface UpgradeRun {
  readonly old: Side;
  readonly made: Side;
  /** That of `program`: for sockets, configuration files and the logs of a failure. */
  readonly workDirectory: string;
  /** The old data is a copy, whose WAL nobody needs. */
  readonly isCopy: boolean;
  readonly program: JobProgram;
  /** Gets the lines of `pg_upgrade` and `initdb`: their steps, without data or keys. */
  readonly onOutputLine?: (line: string) => void;
}

const OUTPUT = "pg_upgrade_output.d";
const JOBS_MAX = 8;
const TOLD_CHARACTERS = 1_500;

/** Writes the side's configuration file. Its name is relative, because `pg_upgrade` passes options through two shells. */
function settingsOf(run: UpgradeRun, side: "old" | "made"): ScratchSettings {
  const file = `upgrade-${side}.conf`;
  // PostgreSQL 17.0 to 17.5 refuse any other value during an upgrade.
  const text = `${run[side].configuration}max_slot_wal_keep_size = -1\n`;
  writeFileSync(join(run.workDirectory, file), text, { mode: 0o600 });
  // The cluster's own WAL stays marked for the archive, in case the upgrade is undone. A copy keeps only its last checkpoint.
  const ofOld = run.isCopy ? { wal_keep_size: "0", wal_recycle: "off" } : { archive_mode: null };
  // A login trigger would write, in each session of `pg_upgrade`.
  const since17 = { event_triggers: "off", ...(run.isCopy ? { summarize_wal: "off" } : {}) };
  const own = { ...(side === "old" ? ofOld : {}), ...(run[side].programs.major >= 17 ? since17 : {}) };
  // `pg_upgrade` names the place of the socket.
  return { config_file: file, unix_socket_directories: null, ...own };
}

/** The configuration files have parameters that may be secret. */
export function removeConfigurations(workDirectory: string): void {
  for (const side of ["old", "made"]) rmSync(join(workDirectory, `upgrade-${side}.conf`), { force: true });
}

function runIn(run: UpgradeRun, command: readonly string[]) {
  const environment = {
    ...serverEnvironment(process.env, run.made.dataDirectory),
    PGOPTIONS: renderOptions(programSession(run.old.programs.major)),
  };
  const { program, onOutputLine = () => undefined } = run;
  return runProgram({ command, environment, ...program, onOutputLine });
}

/** With the old data's checksums and size of WAL files, and the encoding of the server's roles. `pg_upgrade` sets each database's own. */
export async function initdbLike(
  run: UpgradeRun,
  server: LocalServer,
  like: Pick<ControlData, "hasChecksums" | "walSegmentBytes">,
  walDirectory: string | null,
): Promise<void> {
  const { programs, dataDirectory } = run.made;
  const without = programs.major >= 18 ? ["--no-data-checksums"] : [];
  const command = [
    join(programs.binDirectory, "initdb"),
    `--pgdata=${dataDirectory}`,
    ...(like.hasChecksums ? ["--data-checksums"] : without),
    `--wal-segsize=${like.walSegmentBytes / 2 ** 20}`,
    ...(modesOf(run.old.dataDirectory).file === 0o600 ? [] : ["--allow-group-access"]),
    ...(walDirectory === null ? [] : [`--waldir=${walDirectory}`]),
    `--encoding=${await rolesEncodingOf(server)}`,
    ...["--username=postgres", "--auth=reject", "--locale=C", "--no-instructions"],
  ];
  const made = await runIn(run, command);
  if (!made.ok) throw new Error(made.error.message);
  lendEntries(run.old.dataDirectory, dataDirectory);
}

/** Starts a single-user server, which ends any recovery, answers, and shuts down. @throws {Error} with PostgreSQL's message. */
export async function askAlone(run: UpgradeRun, side: "old" | "made", statement: string): Promise<string> {
  const { programs, dataDirectory } = run[side];
  const scratch = { binDirectory: programs.binDirectory, dataDirectory, settings: settingsOf(run, side) };
  const asked = await runScratch({ ...scratch, ...run.program }, statement);
  if (asked.ok) return asked.value.stdout;
  const said = saidOf(asked.error.stderr) || asked.error.message;
  throw new Error(`PostgreSQL ${programs.major} does not start with this configuration: ${said}`);
}

/** @param livePort only checks, against the old server that runs there. @throws {Error} with the reason, and the place of the logs. */
export async function pgUpgrade(run: UpgradeRun, livePort: number | null): Promise<void> {
  const { old, made, workDirectory } = run;
  const jobs = pgUpgradeJobs();
  // The caller syncs the new files, which are few beside the linked ones.
  const how = livePort === null ? [`--jobs=${jobs}`, "--no-sync"] : ["--check", `--old-port=${livePort}`];
  const port = livePort === 50_432 ? ["--new-port=50433"] : [];
  const result = await runIn(run, [
    join(made.programs.binDirectory, "pg_upgrade"),
    ...["--link", ...how, ...port, "--username=postgres", `--socketdir=${workDirectory}`],
    ...[`--old-bindir=${old.programs.binDirectory}`, `--new-bindir=${made.programs.binDirectory}`],
    ...[`--old-datadir=${old.dataDirectory}`, `--new-datadir=${made.dataDirectory}`],
    `--old-options=${scratchArguments(settingsOf(run, "old")).join(" ")}`,
    `--new-options=${scratchArguments(settingsOf(run, "made")).join(" ")}`,
  ]);
  if (!result.ok)
    throw new Error(result.error.wasCancelled ? result.error.message : whyFailed(run, result.error));
}

/** For `--jobs`. */
export function pgUpgradeJobs(): number {
  return Math.min(JOBS_MAX, availableParallelism());
}

/** Its last words, and the first lines of the files that they name. */
function whyFailed({ made, workDirectory }: UpgradeRun, { message }: ProgramFailure): string {
  const [written, kept] = [join(made.dataDirectory, OUTPUT), join(workDirectory, OUTPUT)];
  rmSync(kept, { recursive: true, force: true });
  // Without the dumps, which have password hashes.
  if (existsSync(written))
    cpSync(written, kept, { recursive: true, filter: (path) => !path.endsWith("/dump") });
  const names = existsSync(kept) ? readdirSync(kept, { recursive: true, encoding: "utf8" }) : [];
  const details = names.flatMap((name) => {
    if (!/\.(?:txt|log)$/.test(name) || name.endsWith("internal.log")) return [];
    const lines = readFileSync(join(kept, name), "utf8").split("\n");
    return name.endsWith(".txt") ? lines : lines.filter((line) => /\b(?:ERROR|FATAL|error):/.test(line));
  });
  const words =
    message.split(/ ok\n/).at(-1)?.replaceAll(written, kept).replace("Failure, exiting", "") ?? "";
  const text = [words, ...new Set(details)].join(" ").replace(/-{4,}/g, "").replace(/\s+/g, " ").trim();
  return `pg_upgrade says: ${text.slice(0, TOLD_CHARACTERS)}`;
}

/** The extensions of which the new major has a newer version, by the script that `pg_upgrade` has left. Its scripts are removed. */
export function takeOutdatedExtensions(workDirectory: string): readonly string[] {
  const script = join(workDirectory, "update_extensions.sql");
  const text = existsSync(script) ? readFileSync(script, "utf8") : "";
  // The other one would remove the data directory's path, at which the new data is then.
  for (const file of [script, join(workDirectory, "delete_old_cluster.sh")]) rmSync(file, { force: true });
  return [
    ...new Set([...text.matchAll(/^ALTER EXTENSION "(.*)" UPDATE;$/gm)].flatMap(([, name]) => name ?? [])),
  ];
}
