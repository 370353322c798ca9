/**
 * Disables the former methods of starting PostgreSQL on an adopted host, before guacamole starts the server.
 * Such a method is a configuration outside the data directory, Debian's `start.conf`, a systemd unit, or a
 * manager such as Patroni. After a failover any of them could start a second primary. This code changes the
 * files that it may write, and refuses to continue while another method remains enabled.
 *
 * The methods are recorded before the data becomes the cluster's, and disabled afterwards. So an interrupted
 * adoption leaves either a server that starts as before, or a record from which the next start completes the
 * work.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import {
  describeHazard,
  type FormerStartMethods,
  type HostHazard,
  hazardsNeedingAdministrator,
  remainingStartHazards,
} from "../../cluster/adopt/former-starts.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { guardLineOf, isGuarded, writeGuard } from "../../postgres/adopt/start-guard.ts";
import { managedDirectoryId } from "../../postgres/data-directory.ts";
import { directoryId, postgresIn } from "../../system/own-processes.ts";
import { findOtherHaManager, systemdServiceOf } from "../adopt/other-manager.ts";
import { readJson } from "../json-file.ts";
import { readPidFile } from "../postmaster.ts";
import { parentOf } from "../process/process-table.ts";
import { unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { disableConfiguration, findExternalConfigurations } from "./configurations.ts";
import { protectFromDebianPurge } from "./debian-purge.ts";
import { formerUnitsIn, showServices, type UnitCriteria } from "./units.ts";

export interface DisablingOptions {
  readonly paths: StatePaths;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * The contents of `former.json`: the configuration files and units that could only be discovered while the
 * former server was running.
 */
interface FormerServiceRecord {
  readonly configFiles: readonly string[];
  readonly units: readonly string[];
  /** Whether the former start methods are disabled, so that nothing has to be done before a start. */
  readonly isClosed: boolean;
}

const UNIT_STOP_MS_MAX = 30_000;
const POLL_MS = 50;

/**
 * Finds the former methods of starting PostgreSQL on this data directory, and changes nothing.
 * @param configFile the running server's configuration file, if it is known.
 */
export async function findFormerStartMethods(
  paths: StatePaths,
  configFile?: string,
): Promise<FormerStartMethods> {
  const { dataDirectory } = paths;
  const record = readRecord(paths);
  const knownFiles = [...(record?.configFiles ?? []), ...(configFile === undefined ? [] : [configFile])];
  const configurations = findExternalConfigurations(paths, knownFiles);
  const serviceProperties = await showServices();
  const configFiles = configurations.map(({ file }) => file);
  const criteria = {
    dataDirectory,
    configFiles,
    known: record?.units ?? [],
    server: formerServer(dataDirectory),
  };
  return {
    configurations,
    units: serviceProperties.ok ? formerUnitsIn(serviceProperties.value, criteria) : [],
    whyNoUnits: serviceProperties.ok ? null : serviceProperties.error,
    manager: findOtherHaManager(dataDirectory),
    guardLine: guardLineOf(paths),
  };
}

function formerServer(dataDirectory: string): UnitCriteria["server"] {
  const directory = managedDirectoryId(dataDirectory) === null ? directoryId(dataDirectory) : null;
  const pid = directory === null ? undefined : readPidFile(dataDirectory)?.pid;
  if (directory === null || pid === undefined || postgresIn(directory, pid) === null) return null;
  const unit = systemdServiceOf(pid);
  // The unit's main process may be the postmaster's parent, such as a script that started the server and
  // waits for it.
  return unit === null ? null : { unit, pids: [pid, parentOf(pid) ?? pid] };
}

/**
 * Records the former start methods. Call this before the former server is stopped.
 * @throws {RequestRefused} if guacamole could not disable one of the methods. Nothing was changed then.
 */
export async function recordFormerStartMethods(paths: StatePaths, configFile?: string): Promise<void> {
  const startMethods = await findFormerStartMethods(paths, configFile);
  requireNoStartMethodEnabled(hazardsNeedingAdministrator(startMethods));
  writeRecord(paths, startMethods, false);
}

/**
 * Disables the former start methods on a host whose data is the cluster's. PostgreSQL may be running, and is
 * not affected. The call is idempotent.
 *
 * @throws {RequestRefused} with the methods that a second check still finds enabled. All others are disabled
 * then.
 */
export async function disableFormerStartMethods({
  paths,
  log,
}: DisablingOptions): Promise<FormerStartMethods> {
  if (managedDirectoryId(paths.dataDirectory) === null)
    throw unavailable(`${paths.dataDirectory} does not hold the cluster's data`);
  writeGuard(paths);
  const methodsBefore = await findFormerStartMethods(paths);
  // If guacamole has already started this server, the record is written as closed, so that a method that is
  // still enabled does not block later starts.
  writeRecord(paths, methodsBefore, readRecord(paths)?.isClosed ?? existsSync(paths.startedFile));
  const changedConfigurations = methodsBefore.configurations.filter((configuration) =>
    disableConfiguration(paths, configuration),
  );
  protectFromDebianPurge(paths);
  // The search is repeated only if a file was changed, because before the first start the clients' writes
  // wait for it.
  const methodsAfter =
    changedConfigurations.length === 0 ? methodsBefore : await findFormerStartMethods(paths);
  requireNoStartMethodEnabled(remainingStartHazards(methodsAfter, true));
  log.info("supervisor.former-ways.closed", {
    files: methodsAfter.configurations.map(({ file }) => file).join(", "),
  });
  return methodsAfter;
}

/**
 * Disables the former start methods, and waits until their units are inactive. It is called before each start
 * of PostgreSQL, but acts only before the first start on a host of an adopted cluster.
 *
 * @throws {RequestRefused} while a former start method is enabled.
 */
export async function ensureFormerStartMethodsDisabled(options: DisablingOptions): Promise<void> {
  const { paths, clock } = options;
  // A host without a record had no data at the adoption. It has work to do only if it has never started
  // PostgreSQL, and its clone has brought the start guard of an adopted server.
  if (readRecord(paths)?.isClosed ?? (existsSync(paths.startedFile) || !isGuarded(paths))) return;
  let startMethods = await disableFormerStartMethods(options);
  // A unit runs its `ExecStop=` after its server has exited, which would stop the next server in this
  // directory. So the start waits until every former unit is inactive.
  const untilMs = clock.nowMs() + UNIT_STOP_MS_MAX;
  for (;;) {
    const activeUnit = startMethods.units.find(({ isActive }) => isActive);
    if (activeUnit === undefined) break;
    if (clock.nowMs() > untilMs)
      throw unavailable(`${activeUnit.name} is still active, and may stop PostgreSQL: stop it`);
    await clock.sleep(POLL_MS);
    startMethods = await findFormerStartMethods(paths);
  }
  writeRecord(paths, startMethods, true);
}

function requireNoStartMethodEnabled(startMethods: readonly HostHazard[]): void {
  if (startMethods.length > 0) throw unavailable(startMethods.map(describeHazard).join("; "));
}

function recordFileOf({ stateDirectory }: StatePaths): string {
  return join(stateDirectory, "former.json");
}

/**
 * Returns null if the record is missing or damaged. A damaged record can be ignored, because most of its
 * contents are discovered again.
 */
function readRecord(paths: StatePaths): FormerServiceRecord | null {
  const read = readJson(recordFileOf(paths));
  return read.ok ? (read.value as FormerServiceRecord | null) : null;
}

/**
 * Returns the recorded configuration files that this host had before the adoption. `guacamole release` needs
 * them.
 */
export function recordedConfigFiles(paths: StatePaths): readonly string[] {
  return readRecord(paths)?.configFiles ?? [];
}

function writeRecord(
  paths: StatePaths,
  { configurations, units }: FormerStartMethods,
  isClosed: boolean,
): void {
  const serverUnits = units.filter(({ runs }) => runs === "postgres").map(({ name }) => name);
  const record: FormerServiceRecord = {
    configFiles: configurations.map(({ file }) => file),
    units: [...new Set([...(readRecord(paths)?.units ?? []), ...serverUnits])],
    isClosed,
  };
  writeDurably(recordFileOf(paths), `${JSON.stringify(record)}\n`);
}
