/** Finds Patroni's configuration for a data directory, even after Patroni has stopped. */
import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { nullOnError } from "../../base/on-error.ts";
import { isRecord } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import type { PatroniDynamic, PatroniFacts, PatroniLocal } from "../../cluster/adopt/patroni/facts.ts";
import {
  memberSlotOfPatroni,
  parsePatroniDynamicConfig,
  parsePatroniLocalConfig,
  type Section,
  sectionOf,
} from "../../cluster/adopt/patroni/read.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { directoryId, readProcess } from "../../system/own-processes.ts";
import { readTextIfAccessible } from "../former-service/foreign-files.ts";
import { readJson } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";

type Paths = Pick<StatePaths, "dataDirectory" | "stateDirectory">;

/** Where Patroni's configuration is searched on a host. */
export interface PatroniSearchPaths {
  /** The directories of systemd's unit files. */
  readonly unitDirectories: readonly string[];
  /**
   * The usual locations of patroni.yml. Each is a file, or a directory with one file for each Patroni
   * instance.
   */
  readonly configLocations: readonly string[];
}

const DEFAULT_SEARCH_PATHS: PatroniSearchPaths = {
  unitDirectories: ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"],
  configLocations: ["/etc/patroni", "/etc/patroni.yml", "/etc/patroni.yaml", "/home/postgres/postgres.yml"],
};
const DYNAMIC_FILE = "patroni.dynamic.json";
const CONFIGURATION_VARIABLE = "PATRONI_CONFIGURATION";

/** Checks for patroni.dynamic.json, which Patroni writes into each data directory that it manages. */
export function hasPatroniFile(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, DYNAMIC_FILE));
}

/** Reads Patroni's cluster-wide configuration from patroni.dynamic.json. */
export function readPatroniDynamicFile(dataDirectory: string): Result<PatroniDynamic, string> {
  const file = join(dataDirectory, DYNAMIC_FILE);
  const json = readJson(file);
  // The parser's error message is not passed on, because it may quote the file.
  return json.ok && isRecord(json.value)
    ? ok(parsePatroniDynamicConfig(json.value))
    : err(`${file} is missing, or cannot be read as JSON`);
}

/**
 * Reads Patroni's configuration for this data directory. Returns null if there is no evidence that Patroni
 * has managed the data. The configuration of a running Patroni is cached in the state directory, for the time
 * after Patroni has stopped.
 */
export function readPatroni(
  paths: Paths,
  searchPaths: PatroniSearchPaths = DEFAULT_SEARCH_PATHS,
): PatroniFacts | null {
  const runningConfig = configOfRunningPatroni(paths.dataDirectory);
  if (runningConfig === null && !hasPatroniFile(paths.dataDirectory)) return null;
  if (runningConfig !== null) cachePatroniConfig(paths, runningConfig);
  const local = runningConfig === null ? configFromFiles(paths, searchPaths) : ok(runningConfig);
  const dynamic = readPatroniDynamicFile(paths.dataDirectory);
  const name = local.ok ? local.value.name : null;
  return {
    name,
    memberSlot: name === null ? null : memberSlotOfPatroni(name),
    slots: dynamic.ok ? dynamic.value.slots : [],
    dynamic,
    local,
    copyFile: operatorsPatroniYmlOf(paths),
  };
}

/**
 * Adds what Patroni's files show to the description of existing data: the tags for load balancers, and
 * whether Patroni has exited without being paused.
 */
export function withPatroniFacts(existing: ExistingData, paths: Paths): ExistingData {
  const dynamic =
    existing.manager === null && hasPatroniFile(paths.dataDirectory)
      ? readPatroniDynamicFile(paths.dataDirectory)
      : null;
  const hasExitedUnpaused = dynamic?.ok === true && !dynamic.value.isPaused;
  return {
    ...existing,
    ...patroniLoadBalancerTags(paths),
    ...(hasExitedUnpaused ? { mayBeReplaced: true } : {}),
  };
}

/**
 * Returns Patroni's tags for load balancers. It is called at every check, so it uses the cached
 * configuration, and searches only while there is none.
 */
function patroniLoadBalancerTags(paths: Paths): Pick<ExistingData, "balancing"> {
  if (!hasPatroniFile(paths.dataDirectory)) return {};
  const cachedConfig = readCachedPatroniConfig(paths);
  const local = cachedConfig === null ? readPatroni(paths)?.local : ok(cachedConfig);
  if (local?.ok !== true) return {};
  return { balancing: { isExcluded: local.value.tags.isNoLoadBalance, tags: local.value.tags.custom } };
}

const operatorsPatroniYmlOf = ({ stateDirectory }: Paths) => join(stateDirectory, "patroni.yml");
const cacheFileOf = ({ stateDirectory }: Paths) => join(stateDirectory, "patroni.json");

/**
 * Returns the configuration that was cached when a running Patroni was last seen. Returns null if none was
 * seen.
 */
export function readCachedPatroniConfig(paths: Paths): PatroniLocal | null {
  const json = readJson(cacheFileOf(paths));
  // The cast is safe, because `cachePatroniConfig` wrote the file.
  return json.ok && isRecord(sectionOf(json.value)["tags"]) ? (json.value as PatroniLocal) : null;
}

function cachePatroniConfig(paths: Paths, local: PatroniLocal): void {
  const text = JSON.stringify(local);
  if (text === JSON.stringify(readCachedPatroniConfig(paths))) return;
  try {
    writeDurably(cacheFileOf(paths), text);
  } catch {
    // A full disk must not stop the checks of PostgreSQL. The next call tries again, and a plan that finds no
    // configuration asks the operator for a copy.
  }
}

/**
 * Finds a running Patroni whose `data_dir` is this directory, and reads its configuration through the
 * arguments and the environment of the process.
 */
function configOfRunningPatroni(dataDirectory: string): PatroniLocal | null {
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const argv = readProcess(Number(pid), "cmdline")?.split("\0") ?? [];
    const programIndex = argv.findLastIndex((arg, index) => index < argv.length - 2 && isPatroni(arg));
    if (programIndex < 0 && !argv.some(isPatroni)) continue;
    const environment = readTextIfAccessible(`/proc/${pid}/environ`)?.split("\0") ?? [];
    const variable = (name: string) =>
      environment.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1);
    const directory = workingDirectory(pid);
    const configPath =
      programIndex < 0
        ? undefined
        : argv.slice(programIndex + 1).find((arg) => arg !== "" && !arg.startsWith("-"));
    const document =
      configPath === undefined
        ? parseYaml(variable(CONFIGURATION_VARIABLE) ?? "")
        : loadYaml(joinPath(directory, configPath));
    if (document === null) continue;
    const dataDir = variable("PATRONI_POSTGRESQL_DATA_DIR") ?? dataDirOf(document);
    if (dataDir === null || !isSameDirectory(joinPath(directory, dataDir), dataDirectory)) continue;
    const name = variable("PATRONI_NAME");
    const source =
      configPath === undefined ? `the environment of process ${pid}` : joinPath(directory, configPath);
    return parsePatroniLocalConfig(name === undefined ? document : { ...document, name }, source);
  }
  return null;
}

function workingDirectory(pid: string): string {
  // The process may belong to another user, or have exited. The empty string stands for the root directory,
  // in which a service runs.
  return nullOnError(() => readlinkSync(`/proc/${pid}/cwd`)) ?? "";
}

function isPatroni(arg: string): boolean {
  return ["patroni", "patroni.py"].includes(basename(arg));
}

/**
 * Joins a relative path to a directory. `resolve` is not used, because it would remove a `..` that follows a
 * symbolic link.
 */
function joinPath(directory: string, path: string): string {
  return path.startsWith("/") ? path : `${directory}/${path}`;
}

/**
 * Finds the configuration while no Patroni runs. It tries the operator's copy, the cache, the files that
 * systemd's units name, and the usual locations, in that order.
 */
function configFromFiles(paths: Paths, searchPaths: PatroniSearchPaths): Result<PatroniLocal, string> {
  const copyFile = operatorsPatroniYmlOf(paths);
  if (existsSync(copyFile)) {
    const document = loadYaml(copyFile);
    return document === null
      ? err(`${copyFile} cannot be read as YAML`)
      : ok(parsePatroniLocalConfig(document, copyFile));
  }
  const cachedConfig = readCachedPatroniConfig(paths);
  if (cachedConfig !== null) {
    // The file is read again, because it may have changed since it was cached. If it was removed, for example
    // with Patroni's package, the cached configuration is used.
    const document = cachedConfig.source.startsWith("/") ? loadYaml(cachedConfig.source) : null;
    return ok(
      document === null
        ? cachedConfig
        : { ...parsePatroniLocalConfig(document, cachedConfig.source), name: cachedConfig.name },
    );
  }
  const unreadableFiles: string[] = [];
  const usualFiles = searchPaths.configLocations.flatMap((location) => yamlFilesIn(location) ?? [location]);
  for (const files of [configPathsInUnits(searchPaths.unitDirectories), usualFiles]) {
    const configs = [...new Set(files)].filter(existsSync).flatMap((file) => {
      const document = loadYaml(file);
      if (document === null) unreadableFiles.push(file);
      const dataDir = document === null ? null : dataDirOf(document);
      const isForThisData =
        document !== null && dataDir !== null && isSameDirectory(joinPath("", dataDir), paths.dataDirectory);
      return isForThisData ? [parsePatroniLocalConfig(document, file)] : [];
    });
    const [first, ...others] = configs;
    if (first === undefined) continue;
    const comparableText = (local: PatroniLocal) => JSON.stringify({ ...local, source: "" });
    return others.every((other) => comparableText(other) === comparableText(first))
      ? ok(first)
      : err(`${configs.map(({ source }) => source).join(" and ")} name this data directory, and differ`);
  }
  return err(
    unreadableFiles.length > 0
      ? `PostgreSQL's system user cannot read ${[...new Set(unreadableFiles)].join(", ")} as YAML`
      : "no process, unit or file in the usual places names this data directory",
  );
}

/** Returns the configuration paths in the `ExecStart` of Patroni's systemd units and their drop-ins. */
function configPathsInUnits(directories: readonly string[]): readonly string[] {
  return directories
    .flatMap(
      (directory) => entryPathsIn(directory)?.filter((path) => basename(path).includes("patroni")) ?? [],
    )
    .flatMap((path) => entryPathsIn(path) ?? [path])
    .flatMap((file) => [
      ...(readTextIfAccessible(file) ?? "").matchAll(
        /^\s*ExecStart\s*=.*?patroni(?:\.py)?\s+"?(\/[^\s"]+)/gm,
      ),
    ])
    .flatMap(([, path]) => path ?? []);
}

/**
 * Loads a YAML file, or a directory whose files are merged in the order of their names, as in Patroni.
 * Returns null if a file cannot be read.
 */
function loadYaml(path: string): Section | null {
  const documents = (yamlFilesIn(path) ?? [path]).map((file) => parseYaml(readTextIfAccessible(file)));
  return documents.every((document) => document !== null) ? documents.reduce(merge, {}) : null;
}

function merge(base: Section, overrides: Section): Section {
  const merged = Object.entries(overrides).map(([key, value]) => {
    const former = base[key];
    return [key, isRecord(former) && isRecord(value) ? merge(former, value) : value];
  });
  return { ...base, ...Object.fromEntries(merged) };
}

function parseYaml(text: string | null): Section | null {
  // The parser's error message is dropped, because it may quote a password. The caller names the file.
  const document: unknown = text === null ? null : nullOnError(() => Bun.YAML.parse(text) ?? {});
  return isRecord(document) ? document : null;
}

function dataDirOf(document: Section): string | null {
  const path = sectionOf(document["postgresql"])["data_dir"];
  return typeof path === "string" ? path : null;
}

/**
 * Returns Patroni's `data_dir` from a file, a directory of files, or a YAML text. Returns null if it is not
 * set, or the source cannot be read.
 */
export function patroniDataDirOf(
  source: { readonly path: string } | { readonly text: string },
): string | null {
  const document = "path" in source ? loadYaml(source.path) : parseYaml(source.text);
  return document === null ? null : dataDirOf(document);
}

function isSameDirectory(one: string, other: string): boolean {
  const id = directoryId(one);
  return id !== null && id === directoryId(other);
}

function yamlFilesIn(path: string): readonly string[] | null {
  return entryPathsIn(path)?.filter((name) => /\.ya?ml$/.test(name)) ?? null;
}

/**
 * Returns the sorted paths of a directory's entries. Returns null if the path is not a directory, or this
 * user may not list it.
 */
function entryPathsIn(directory: string): readonly string[] | null {
  // After an error, callers treat the path as a file, and report it if that fails too.
  const names = nullOnError(() => readdirSync(directory));
  return names?.sort().map((name) => `${directory}/${name}`) ?? null;
}
