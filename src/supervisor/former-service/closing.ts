/**
 * Closes the former ways to start PostgreSQL on this host, before guacamole's server starts.
 *
 * What is to be closed is recorded before the data becomes the cluster's, and closed afterwards. So an interrupted takeover leaves either a
 * server that starts as before, or a record by which the next start completes it.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import {
  type FormerWays,
  leftToRoot,
  type OpenWay,
  openWays,
  sentenceOf,
} from "../../cluster/adopt/former-starts.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { guardLineOf, isGuarded, writeGuard } from "../../postgres/adopt/start-guard.ts";
import { ownDirectory } from "../../postgres/data-directory.ts";
import { directoryId, postgresIn } from "../../system/own-processes.ts";
import { managerOf, serviceOf } from "../adopt/other-manager.ts";
import { readJson } from "../json-file.ts";
import { readPidFile } from "../postmaster.ts";
import { parentOf } from "../process/process-table.ts";
import { unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { closeConfiguration, findConfigurations } from "./configurations.ts";
import { keepFromDebian } from "./debians-reach.ts";
import { formerUnitsIn, showServices, type UnitSigns } from "./units.ts";

export interface ClosingOptions {
  readonly paths: StatePaths;
  readonly clock: Clock;
  readonly log: Log;
}

/** What only the former server showed. */
interface FormerRecord {
  readonly configFiles: readonly string[];
  readonly units: readonly string[];
  /** Nothing has to be done before a start. */
  readonly isClosed: boolean;
}

const UNIT_END_MS_MAX = 30_000;
const POLL_MS = 50;

/** Changes nothing. @param configFile that of the running server, if it is known. */
export async function findFormerWays(paths: StatePaths, configFile?: string): Promise<FormerWays> {
  const { dataDirectory } = paths;
  const record = readRecord(paths);
  const known = [...(record?.configFiles ?? []), ...(configFile === undefined ? [] : [configFile])];
  const configurations = findConfigurations(paths, known);
  const shown = await showServices();
  const configFiles = configurations.map(({ file }) => file);
  const signs = {
    dataDirectory,
    configFiles,
    known: record?.units ?? [],
    server: formerServer(dataDirectory),
  };
  return {
    configurations,
    units: shown.ok ? formerUnitsIn(shown.value, signs) : [],
    whyNoUnits: shown.ok ? null : shown.error,
    manager: managerOf(dataDirectory),
    guardLine: guardLineOf(paths),
  };
}

function formerServer(dataDirectory: string): UnitSigns["server"] {
  const directory = ownDirectory(dataDirectory) === null ? directoryId(dataDirectory) : null;
  const pid = directory === null ? undefined : readPidFile(dataDirectory)?.pid;
  if (directory === null || pid === undefined || postgresIn(directory, pid) === null) return null;
  const unit = serviceOf(pid);
  // A script may have started it without letting go of it.
  return unit === null ? null : { unit, pids: [pid, parentOf(pid) ?? pid] };
}

/** Call it before the former server is stopped. @throws {RequestRefused} if a way would stay open; nothing was changed then. */
export async function prepareClosing(paths: StatePaths, configFile?: string): Promise<void> {
  const ways = await findFormerWays(paths, configFile);
  refuseOpen(leftToRoot(ways));
  writeRecord(paths, ways, false);
}

/**
 * On a host whose data is the cluster's. PostgreSQL may run, and is not touched. It can be repeated.
 *
 * @throws {RequestRefused} with what a second look finds open. All else is closed then.
 */
export async function closeFormerWays({ paths, log }: ClosingOptions): Promise<FormerWays> {
  if (ownDirectory(paths.dataDirectory) === null)
    throw unavailable(`${paths.dataDirectory} does not hold the cluster's data`);
  writeGuard(paths);
  const before = await findFormerWays(paths);
  // A server that guacamole has run is not kept from starting by what is still open.
  writeRecord(paths, before, readRecord(paths)?.isClosed ?? existsSync(paths.startedFile));
  const changed = before.configurations.filter((configuration) => closeConfiguration(paths, configuration));
  keepFromDebian(paths);
  // Before the first start, writes wait for this.
  const after = changed.length === 0 ? before : await findFormerWays(paths);
  refuseOpen(openWays(after, true));
  log.info("supervisor.former-ways.closed", {
    files: after.configurations.map(({ file }) => file).join(", "),
  });
  return after;
}

/**
 * Before each start. It does something only before the first one on a host of a cluster that took a server over.
 *
 * @throws {RequestRefused} while a way is open.
 */
export async function completeClosing(options: ClosingOptions): Promise<void> {
  const { paths, clock } = options;
  // A host without a record had no data, and its clone has brought the guard.
  if (readRecord(paths)?.isClosed ?? (existsSync(paths.startedFile) || !isGuarded(paths))) return;
  let ways = await closeFormerWays(options);
  // When its server has ended, a unit runs its ExecStop=, which would stop the next server in this directory.
  const untilMs = clock.nowMs() + UNIT_END_MS_MAX;
  for (;;) {
    const active = ways.units.find(({ isActive }) => isActive);
    if (active === undefined) break;
    if (clock.nowMs() > untilMs)
      throw unavailable(`${active.name} is still active, and may stop PostgreSQL: stop it`);
    await clock.sleep(POLL_MS);
    ways = await findFormerWays(paths);
  }
  writeRecord(paths, ways, true);
}

function refuseOpen(ways: readonly OpenWay[]): void {
  if (ways.length > 0) throw unavailable(ways.map(sentenceOf).join("; "));
}

function recordFileOf({ stateDirectory }: StatePaths): string {
  return join(stateDirectory, "former.json");
}

/** Null: there is none. Without a damaged one, most of what it says is found again. */
function readRecord(paths: StatePaths): FormerRecord | null {
  const read = readJson(recordFileOf(paths));
  return read.ok ? (read.value as FormerRecord | null) : null;
}

/** The configurations that this host had before, for `release`. */
export function recordedConfigFiles(paths: StatePaths): readonly string[] {
  return readRecord(paths)?.configFiles ?? [];
}

function writeRecord(paths: StatePaths, { configurations, units }: FormerWays, isClosed: boolean): void {
  const servers = units.filter(({ runs }) => runs === "postgres").map(({ name }) => name);
  const record: FormerRecord = {
    configFiles: configurations.map(({ file }) => file),
    units: [...new Set([...(readRecord(paths)?.units ?? []), ...servers])],
    isClosed,
  };
  writeDurably(recordFileOf(paths), `${JSON.stringify(record)}\n`);
}
