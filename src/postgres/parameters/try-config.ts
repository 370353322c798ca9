/**
 * Whether PostgreSQL would start with a configuration, found out beside one that runs, in three steps.
 *
 * `postgres -C` on a parameter that is computed at run time reads all files with PostgreSQL's own checks, loads the preloaded
 * libraries, compares settings with each other and computes the size of the shared memory; it allocates none, and listens
 * nowhere. What needs the host's own resources is compared with what the host has: huge pages and a place for logs, which the
 * running server may hold. The rest is started, small and dry: with next to no memory, in a directory without WAL, where it
 * ends as soon as it looks for its data.
 *
 * @see https://www.postgresql.org/docs/current/app-postgres.html (`-C`)
 */

import { accessSync, constants, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import { namesInSetting } from "../../cluster/parameters/setting-list.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { type ProgramFailure, runProgram } from "../../system/program.ts";
import { withoutQuoted } from "../backup/log-without-keys.ts";
import { runScratch, type ScratchSettings } from "../scratch-server.ts";
import { hasReachedData, layOutWithoutWal, withAnyData } from "./dry-start.ts";
import { type ConfigPlaces, renderCommandLine, renderPostgresqlConf } from "./render-config.ts";
import { requiredCapacity } from "./required-capacity.ts";

const TRIAL_DEADLINE_MS = 8_000;
const MEGABYTE = 2 ** 20;

export interface Trial {
  readonly binDirectory: string;
  readonly settings: ManagedSettings;
  /** Of the real server. */
  readonly places: ConfigPlaces;
  /** Made anew and removed. */
  readonly trialDirectory: string;
  /** Parameters with which the server has started; null: that is not known. */
  readonly started: Parameters | null;
}

interface TrialUnderWay extends Trial {
  /** All of it takes no longer than whoever asked waits. */
  readonly signal: AbortSignal;
}

/** The error is what PostgreSQL said. */
export async function tryConfiguration(options: Trial): Promise<Result<null, string>> {
  const { trialDirectory, places, settings } = options;
  const trial = { ...options, signal: AbortSignal.timeout(TRIAL_DEADLINE_MS) };
  rmSync(trialDirectory, { recursive: true, force: true });
  try {
    layOutWithoutWal(places.dataDirectory, trialDirectory);
    writeFileSync(configFileOf(trial), renderPostgresqlConf(settings, places), { mode: 0o600 });
    const memory = await ask(trial, "shared_memory_size");
    if (!memory.ok) return memory;
    const fits = fitsMemory(Number(memory.value) * MEGABYTE, totalmem());
    if (!fits.ok) return fits;
    const flaw =
      (await whyNoHugePages(trial)) ?? (await whyNoLog(trial)) ?? (await whyNoRoomForWhatIsKept(trial));
    if (flaw !== null) return err(flaw);
    return (await countsAtStart(trial)) ? await startDry(trial) : ok(null);
  } finally {
    rmSync(trialDirectory, { recursive: true, force: true });
  }
}

/** The same on a host that guacamole has not configured yet, which may have no data. */
export async function tryUnconfigured(trial: Trial): Promise<Result<null, string>> {
  const { binDirectory, places, trialDirectory } = trial;
  const tried = await withAnyData(
    { binDirectory, dataDirectory: places.dataDirectory, scratchDirectory: `${trialDirectory}-data` },
    (dataDirectory) => tryConfiguration({ ...trial, places: { ...places, dataDirectory } }),
  );
  return tried.ok ? tried.value : tried;
}

function configFileOf({ trialDirectory }: Trial): string {
  return join(trialDirectory, "postgresql.conf");
}

function commandLineOf(trial: Trial): readonly string[] {
  return renderCommandLine(trial.settings, { ...trial.places, configFile: configFileOf(trial) });
}

/** No server starts, so nothing is sealed off: the answer is of the configuration as it is wanted. */
async function ask(trial: TrialUnderWay, name: string): Promise<Result<string, string>> {
  const { binDirectory, trialDirectory, signal } = trial;
  // What is said last counts.
  const instead = ["-D", trialDirectory, "-c", `data_directory=${trialDirectory}`, "-c", "lc_messages=C"];
  const command = [join(binDirectory, "postgres"), ...commandLineOf(trial), ...instead, "-C", name];
  const run = await runProgram({ command, signal });
  return run.ok ? ok(run.value.stdout.trim()) : err(whyFailed(run.error));
}

function whyFailed({ wasCancelled, stderr, message }: ProgramFailure): string {
  return wasCancelled
    ? `PostgreSQL has not read this configuration within ${TRIAL_DEADLINE_MS / 1_000} s`
    : saidOf(stderr) || message;
}

/** The running server may hold them all: so it is not tried, but counted. */
async function whyNoHugePages(trial: TrialUnderWay): Promise<string | null> {
  if (!isOn(trial.settings.parameters?.["huge_pages"])) return null;
  const needed = await ask(trial, "shared_memory_size_in_huge_pages");
  const size = await ask(trial, "huge_page_size");
  if (!needed.ok || !size.ok) return null;
  const meminfo = readFileSync("/proc/meminfo", "utf8");
  const usualKb = Number(/^Hugepagesize:\s+(\d+) kB$/m.exec(meminfo)?.[1] ?? 0);
  const sizeKb = kilobytesOf(size.value) || usualKb;
  const directory = `/sys/kernel/mm/hugepages/hugepages-${sizeKb}kB`;
  const had = ["nr_hugepages", "nr_overcommit_hugepages"].map((name) => {
    const file = join(directory, name);
    return existsSync(file) ? Number(readFileSync(file, "utf8")) : 0;
  });
  return fitsHugePages(
    Number(needed.value),
    had.reduce((sum, each) => sum + each, 0),
  );
}

/** Null: there are enough of them, or nobody can say how many are needed. */
export function fitsHugePages(needed: number, had: number): string | null {
  if (!(needed > had)) return null;
  return `huge_pages = on needs ${needed} huge pages, and the host has ${had} (vm.nr_hugepages); huge_pages = try uses them only if there are enough`;
}

function isOn(value: string | undefined): boolean {
  return value !== undefined && /^(?:on|true|yes|1)$/i.test(value.trim());
}

const KILOBYTES: Readonly<Record<string, number>> = { "": 1, kB: 1, MB: 1024, GB: 1024 ** 2 };

function kilobytesOf(text: string): number {
  const [, count = "0", unit = ""] = /^(\d+)\s*([kMG]B)?$/.exec(text) ?? [];
  return Number(count) * (KILOBYTES[unit] ?? 0);
}

/** A collector that cannot open its first file ends the start. It is not tried: its lines would be among the real ones. */
async function whyNoLog(trial: TrialUnderWay): Promise<string | null> {
  const { parameters = {} } = trial.settings;
  if (parameters["logging_collector"] === undefined && parameters["log_directory"] === undefined) return null;
  const isCollecting = await ask(trial, "logging_collector");
  const directory = await ask(trial, "log_directory");
  if (!isCollecting.ok || !directory.ok || !isOn(isCollecting.value)) return null;
  // Below the data directory PostgreSQL makes its own; of any other it makes the last part.
  const place = directory.value;
  if (!isAbsolute(place)) return null;
  try {
    accessSync(existsSync(place) ? place : dirname(place), constants.W_OK | constants.X_OK);
    return null;
  } catch {
    return `its system user cannot write logs to log_directory = ${place}: create that directory first`;
  }
}

/** Only of what is changed: a start raises what is too little already, and no other change is to be refused for it. */
async function whyNoRoomForWhatIsKept(trial: TrialUnderWay): Promise<string | null> {
  const changed = changedNames(trial);
  for (const need of requiredCapacity(trial.places.dataDirectory, trial.places.major)) {
    if (!changed.includes(need.name)) continue;
    const value = await ask(trial, need.name);
    if (value.ok && !need.isMet(value.value)) return need.why;
  }
  return null;
}

/** Against what the server has started with. */
function changedNames({ settings: { parameters = {} }, started }: Trial): readonly string[] {
  const before = started ?? {};
  return Object.keys({ ...before, ...parameters }).filter((name) => before[name] !== parameters[name]);
}

/** Not read at the start, and yet nobody gets in where they name what is not there. */
const LOADING: ReadonlySet<string> = new Set([
  "dynamic_library_path",
  "local_preload_libraries",
  "session_preload_libraries",
]);

/** Whether anything differs from what the server has started with that counts at a start: a dry one takes half a second. */
async function countsAtStart(trial: TrialUnderWay): Promise<boolean> {
  const { started, binDirectory, signal } = trial;
  if (started === null) return true;
  const changed = changedNames(trial);
  const contexts = await contextsOf(binDirectory, signal);
  // Of an extension's nothing is known here.
  return changed.some((name) => LOADING.has(name) || (contexts.get(name) ?? "postmaster") === "postmaster");
}

const contextsKnown = new Map<string, ReadonlyMap<string, string>>();

/** When each parameter takes effect, by name in lower case, as these programs say; they are asked once. Empty: they do not say. */
async function contextsOf(binDirectory: string, signal: AbortSignal): Promise<ReadonlyMap<string, string>> {
  const known = contextsKnown.get(binDirectory);
  if (known !== undefined) return known;
  const command = [join(binDirectory, "postgres"), "--describe-config"];
  const described = await runProgram({ command, signal });
  if (!described.ok) return new Map();
  const contexts = new Map(
    described.value.stdout.split("\n").map((line) => {
      const [name = "", context = ""] = line.split("\t");
      return [name.toLowerCase(), context] as const;
    }),
  );
  contextsKnown.set(binDirectory, contexts);
  return contexts;
}

/** What is wanted, but small. The files for TLS are tried too. */
const DRY: ScratchSettings = {
  ssl: null,
  shared_buffers: "16",
  min_dynamic_shared_memory: "0",
  max_connections: "10",
  superuser_reserved_connections: "0",
  max_worker_processes: "8",
  max_prepared_transactions: "0",
  max_locks_per_transaction: "10",
  log_min_messages: "log",
};

/**
 * It writes down its options once nothing but its data can stop it any more, and then ends, since there is none. Instead of the
 * libraries of the server, which were loaded already, it loads those of sessions: one that is missing lets nobody in.
 */
async function startDry(trial: TrialUnderWay): Promise<Result<null, string>> {
  const { binDirectory, settings, places, trialDirectory, signal } = trial;
  const dry = {
    ...DRY,
    ...(places.major < 16 ? {} : { reserved_connections: "0" }),
    shared_preload_libraries: sessionLibraries(settings.parameters ?? {}),
  };
  const commandLine = commandLineOf(trial);
  const run = await runScratch({
    binDirectory,
    dataDirectory: trialDirectory,
    commandLine,
    settings: dry,
    signal,
  });
  // That it ends with an error is its way to end.
  return run.ok || hasReachedData(trialDirectory) ? ok(null) : err(whyFailed(run.error));
}

/** What sessions load by themselves, as the server itself would name it. */
function sessionLibraries(parameters: Parameters): string {
  const namesIn = (name: string) => namesInSetting(name, parameters[name] ?? "") ?? [];
  const plugins = namesIn("local_preload_libraries").map((name) =>
    name.includes("/") ? name : `$libdir/plugins/${name}`,
  );
  const names = [...namesIn("session_preload_libraries"), ...plugins];
  return names.map((name) => `"${name.replaceAll('"', '""')}"`).join(",");
}

/** Shared memory of which nothing is left for the rest of the host cannot be meant. */
export function fitsMemory(neededBytes: number, totalBytes: number): Result<null, string> {
  if (!(neededBytes > totalBytes)) return ok(null);
  const inMb = (bytes: number) => `${Math.round(bytes / MEGABYTE)} MB`;
  return err(`it needs ${inMb(neededBytes)} of shared memory, and the host has ${inMb(totalBytes)} in all`);
}

const NO_NEWS =
  /^(?:skipping missing configuration file|starting PostgreSQL|listening on|(?:redirecting|ending|Future) log output|database system is shut down)|contains errors$/;

/** Of what the program wrote, the words that say why; without prefixes, and without what it says in any case. */
export function saidOf(stderr: string): string {
  const words = stderr.split("\n").flatMap((line) => {
    const said =
      /(?:LOG|FATAL|ERROR|PANIC|HINT|DETAIL): {2}(.*)$/.exec(line)?.[1] ??
      /^\S*postgres: (.*)$/.exec(line)?.[1];
    const isNews = said !== undefined && !NO_NEWS.test(said);
    return isNews ? [maskedText(withoutQuoted(said))] : [];
  });
  return words.slice(-6).join("; ");
}
