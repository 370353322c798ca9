/**
 * Tests whether PostgreSQL would start with a new configuration, without disturbing the running server. The
 * test has three steps:
 * 1. `postgres -C` is asked for a parameter that is computed at run time. PostgreSQL then validates all
 *    files, loads the preloaded libraries, checks the settings against each other and computes the size of
 *    the shared memory. It allocates no shared memory, and listens nowhere.
 * 2. Resources that the running server may be using are compared with what the host has, instead of being
 *    acquired: huge pages and the log directory.
 * 3. A dry start covers the rest. A server with almost no memory is started in a directory without WAL, where
 *    it exits as soon as it turns to its data.
 *
 * @see https://www.postgresql.org/docs/current/app-postgres.html (`-C`)
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import { librariesInSetting } from "../../cluster/parameters/setting-list.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { isWritable } from "../../disk/may-access.ts";
import { type ProgramFailure, runProgram } from "../../system/program.ts";
import { maskQuotedValue } from "../backup/mask-log-message.ts";
import { runScratch, type ScratchSettings } from "../scratch-server.ts";
import { createSkeletonWithoutWal, hasStartReachedData, withRealOrScratchData } from "./dry-start.ts";
import { type ConfigPaths, renderCommandLine, renderPostgresqlConf } from "./render-config.ts";
import { requiredCapacity } from "./required-capacity.ts";

const TEST_DEADLINE_MS = 8_000;
const MEGABYTE = 2 ** 20;

/** The inputs of one configuration test. */
export interface ConfigTest {
  readonly binDirectory: string;
  readonly settings: ManagedSettings;
  /** The paths of the real server. */
  readonly places: ConfigPaths;
  /** A temporary directory, which the test creates and removes. */
  readonly trialDirectory: string;
  /** The parameters with which the real server was started, or null if they are unknown. */
  readonly started: Parameters | null;
}

interface RunningConfigTest extends ConfigTest {
  /** Aborts the whole test in time, so that it takes no longer than the requester waits. */
  readonly signal: AbortSignal;
}

/** Runs the test. The error says why PostgreSQL would not start, usually in PostgreSQL's own words. */
export async function testConfiguration(options: ConfigTest): Promise<Result<null, string>> {
  const { trialDirectory, places: paths, settings } = options;
  const test = { ...options, signal: AbortSignal.timeout(TEST_DEADLINE_MS) };
  rmSync(trialDirectory, { recursive: true, force: true });
  try {
    createSkeletonWithoutWal(paths.dataDirectory, trialDirectory);
    writeFileSync(configFileOf(test), renderPostgresqlConf(settings, paths), { mode: 0o600 });
    const sharedMemoryMb = await queryParameter(test, "shared_memory_size");
    if (!sharedMemoryMb.ok) return sharedMemoryMb;
    const memoryCheck = checkSharedMemory(Number(sharedMemoryMb.value) * MEGABYTE, totalmem());
    if (!memoryCheck.ok) return memoryCheck;
    const problem =
      (await whyNoHugePages(test)) ?? (await whyLogUnwritable(test)) ?? (await whyTooLowForData(test));
    if (problem !== null) return err(problem);
    return (await needsDryStart(test)) ? await runDryStart(test) : ok(null);
  } finally {
    rmSync(trialDirectory, { recursive: true, force: true });
  }
}

/** Runs `testConfiguration` on a host that guacamole has not configured yet, and that may have no data. */
export async function testOnUnconfiguredHost(test: ConfigTest): Promise<Result<null, string>> {
  const { binDirectory, places: paths, trialDirectory } = test;
  const result = await withRealOrScratchData(
    { binDirectory, dataDirectory: paths.dataDirectory, scratchDirectory: `${trialDirectory}-data` },
    (dataDirectory) => testConfiguration({ ...test, places: { ...paths, dataDirectory } }),
  );
  return result.ok ? result.value : result;
}

function configFileOf({ trialDirectory }: ConfigTest): string {
  return join(trialDirectory, "postgresql.conf");
}

function commandLineOf(test: ConfigTest): readonly string[] {
  return renderCommandLine(test.settings, { ...test.places, configFile: configFileOf(test) });
}

/**
 * Runs `postgres -C` for one parameter. No server starts, so the configuration needs none of the overrides
 * that isolate a scratch server, and the value is that of the desired configuration.
 */
async function queryParameter(test: RunningConfigTest, name: string): Promise<Result<string, string>> {
  const { binDirectory, trialDirectory, signal } = test;
  // These options come last, so they override the earlier ones on the command line.
  const overrides = ["-D", trialDirectory, "-c", `data_directory=${trialDirectory}`, "-c", "lc_messages=C"];
  const command = [join(binDirectory, "postgres"), ...commandLineOf(test), ...overrides, "-C", name];
  const run = await runProgram({ command, signal });
  return run.ok ? ok(run.value.stdout.trim()) : err(whyFailed(run.error));
}

function whyFailed({ wasCancelled, stderr, message }: ProgramFailure): string {
  return wasCancelled
    ? `PostgreSQL has not read this configuration within ${TEST_DEADLINE_MS / 1_000} s`
    : failureMessagesOf(stderr) || message;
}

/**
 * Returns why the host has too few huge pages for `huge_pages = on`, or null. The pages are counted instead
 * of allocated, because the running server may hold all of them.
 */
async function whyNoHugePages(test: RunningConfigTest): Promise<string | null> {
  if (!isOn(test.settings.parameters?.["huge_pages"])) return null;
  const needed = await queryParameter(test, "shared_memory_size_in_huge_pages");
  const size = await queryParameter(test, "huge_page_size");
  if (!needed.ok || !size.ok) return null;
  const meminfo = readFileSync("/proc/meminfo", "utf8");
  const defaultPageKb = Number(/^Hugepagesize:\s+(\d+) kB$/m.exec(meminfo)?.[1] ?? 0);
  const sizeKb = kilobytesOf(size.value) || defaultPageKb;
  const directory = `/sys/kernel/mm/hugepages/hugepages-${sizeKb}kB`;
  const availablePages = ["nr_hugepages", "nr_overcommit_hugepages"].map((name) => {
    const file = join(directory, name);
    return existsSync(file) ? Number(readFileSync(file, "utf8")) : 0;
  });
  return whyTooFewHugePages(
    Number(needed.value),
    availablePages.reduce((sum, each) => sum + each, 0),
  );
}

/**
 * Returns why the host's huge pages are too few, or null if there are enough or the needed number is unknown.
 */
export function whyTooFewHugePages(needed: number, availablePages: number): string | null {
  if (!(needed > availablePages)) return null;
  return `huge_pages = on needs ${needed} huge pages, and the host has ${availablePages} (vm.nr_hugepages); huge_pages = try uses them only if there are enough`;
}

function isOn(value: string | undefined): boolean {
  return value !== undefined && /^(?:on|true|yes|1)$/i.test(value.trim());
}

const KILOBYTES_PER_UNIT: Readonly<Record<string, number>> = { "": 1, kB: 1, MB: 1024, GB: 1024 ** 2 };

function kilobytesOf(text: string): number {
  const [, count = "0", unit = ""] = /^(\d+)\s*([kMG]B)?$/.exec(text) ?? [];
  return Number(count) * (KILOBYTES_PER_UNIT[unit] ?? 0);
}

/**
 * Returns why the logging collector could not write to `log_directory`, or null. PostgreSQL does not start if
 * the collector cannot open its first file. Only the permissions are checked, because a real attempt would
 * write into the real server's log.
 */
async function whyLogUnwritable(test: RunningConfigTest): Promise<string | null> {
  const { parameters = {} } = test.settings;
  if (parameters["logging_collector"] === undefined && parameters["log_directory"] === undefined) return null;
  const isCollecting = await queryParameter(test, "logging_collector");
  const directory = await queryParameter(test, "log_directory");
  if (!isCollecting.ok || !directory.ok || !isOn(isCollecting.value)) return null;
  // PostgreSQL can create a log directory inside the data directory. Of an absolute path it creates only the
  // last component.
  const logDirectory = directory.value;
  if (!isAbsolute(logDirectory)) return null;
  if (isWritable(existsSync(logDirectory) ? logDirectory : dirname(logDirectory))) return null;
  return `its system user cannot write logs to log_directory = ${logDirectory}: create that directory first`;
}

/**
 * Returns why a changed parameter is too low for the slots, replication origins or prepared transactions in
 * the data, or null. Unchanged parameters are not checked: the supervisor raises them at the start, and they
 * must not cause the refusal of an unrelated change.
 */
async function whyTooLowForData(test: RunningConfigTest): Promise<string | null> {
  const changed = changedNames(test);
  for (const requirement of requiredCapacity(test.places.dataDirectory, test.places.major)) {
    if (!changed.includes(requirement.name)) continue;
    const value = await queryParameter(test, requirement.name);
    if (value.ok && !requirement.isMet(value.value)) return requirement.why;
  }
  return null;
}

/** Returns the parameters whose values differ from those with which the server was started. */
function changedNames({ settings: { parameters = {} }, started }: ConfigTest): readonly string[] {
  const before = started ?? {};
  return Object.keys({ ...before, ...parameters }).filter((name) => before[name] !== parameters[name]);
}

/**
 * The parameters for the libraries that sessions load. PostgreSQL does not check them at its start, but
 * nobody can log in if they name a missing library.
 */
const SESSION_LIBRARY_PARAMETERS: ReadonlySet<string> = new Set([
  "dynamic_library_path",
  "local_preload_libraries",
  "session_preload_libraries",
]);

/**
 * Checks whether any changed parameter is one that only a start can test. Otherwise the dry start, which
 * takes half a second, is skipped.
 */
async function needsDryStart(test: RunningConfigTest): Promise<boolean> {
  const { started, binDirectory, signal } = test;
  if (started === null) return true;
  const changed = changedNames(test);
  const contexts = await parameterContextsOf(binDirectory, signal);
  // The context of an extension's parameter is unknown, so the parameter is assumed to need a restart.
  return changed.some(
    (name) => SESSION_LIBRARY_PARAMETERS.has(name) || (contexts.get(name) ?? "postmaster") === "postmaster",
  );
}

const contextsCache = new Map<string, ReadonlyMap<string, string>>();

/**
 * Returns the context of each parameter by lower-case name, as `postgres --describe-config` lists it. The
 * result is cached for each `binDirectory`. The map is empty if the program fails.
 */
async function parameterContextsOf(
  binDirectory: string,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, string>> {
  const cached = contextsCache.get(binDirectory);
  if (cached !== undefined) return cached;
  const command = [join(binDirectory, "postgres"), "--describe-config"];
  const describeRun = await runProgram({ command, signal });
  if (!describeRun.ok) return new Map();
  const contexts = new Map(
    describeRun.value.stdout.split("\n").map((line) => {
      const [name = "", context = ""] = line.split("\t");
      return [name.toLowerCase(), context] as const;
    }),
  );
  contextsCache.set(binDirectory, contexts);
  return contexts;
}

/**
 * The overrides that keep the dry start small. `ssl: null` keeps the configured value, so that the TLS files
 * are tested too.
 */
const DRY_START_SETTINGS: ScratchSettings = {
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
 * Starts a small server in the directory without WAL. The test passes if the server writes `postmaster.opts`,
 * which it does once only its data can still make the start fail.
 *
 * `postgres -C` has already loaded `shared_preload_libraries`. So this server preloads the sessions'
 * libraries instead, because a missing one would prevent every login.
 */
async function runDryStart(test: RunningConfigTest): Promise<Result<null, string>> {
  const { binDirectory, settings, places: paths, trialDirectory, signal } = test;
  const drySettings = {
    ...DRY_START_SETTINGS,
    ...(paths.major < 16 ? {} : { reserved_connections: "0" }),
    shared_preload_libraries: sessionLibraries(settings.parameters ?? {}),
  };
  const commandLine = commandLineOf(test);
  const run = await runScratch({
    binDirectory,
    dataDirectory: trialDirectory,
    commandLine,
    settings: drySettings,
    signal,
  });
  // A dry start is expected to exit with an error, because it has no data.
  return run.ok || hasStartReachedData(trialDirectory) ? ok(null) : err(whyFailed(run.error));
}

/** Returns the libraries that sessions preload, as a value for `shared_preload_libraries`. */
function sessionLibraries(parameters: Parameters): string {
  const namesIn = (name: string) => librariesInSetting(parameters[name] ?? "");
  const plugins = namesIn("local_preload_libraries").map((name) =>
    name.includes("/") ? name : `$libdir/plugins/${name}`,
  );
  const names = [...namesIn("session_preload_libraries"), ...plugins];
  return names.map((name) => `"${name.replaceAll('"', '""')}"`).join(",");
}

/** Refuses a configuration whose shared memory exceeds the host's total memory. */
export function checkSharedMemory(neededBytes: number, totalBytes: number): Result<null, string> {
  if (!(neededBytes > totalBytes)) return ok(null);
  const inMb = (bytes: number) => `${Math.round(bytes / MEGABYTE)} MB`;
  return err(`it needs ${inMb(neededBytes)} of shared memory, and the host has ${inMb(totalBytes)} in all`);
}

const ROUTINE_MESSAGE =
  /^(?:skipping missing configuration file|starting PostgreSQL|listening on|(?:redirecting|ending|Future) log output|database system is shut down)|contains errors$/;

/**
 * Extracts the reason for a failure from PostgreSQL's stderr: the last six messages, without log prefixes,
 * routine messages and passwords.
 */
export function failureMessagesOf(stderr: string): string {
  const messages = stderr.split("\n").flatMap((line) => {
    const message =
      /(?:LOG|FATAL|ERROR|PANIC|HINT|DETAIL): {2}(.*)$/.exec(line)?.[1] ??
      /^\S*postgres: (.*)$/.exec(line)?.[1];
    const isRelevant = message !== undefined && !ROUTINE_MESSAGE.test(message);
    return isRelevant ? [maskedText(maskQuotedValue(message))] : [];
  });
  return messages.slice(-6).join("; ");
}
