/** Finds Patroni's configuration for a data directory, even after Patroni has stopped. */
import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { isRecord } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import type { PatroniDynamic, PatroniFacts, PatroniLocal } from "../../cluster/adopt/patroni/facts.ts";
import {
  memberSlotOfPatroni,
  readDynamic,
  readLocal,
  type Section,
  sectionOf,
} from "../../cluster/adopt/patroni/read.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { directoryId, readProcess } from "../../system/own-processes.ts";
import { textIn } from "../former-service/others-files.ts";
import { readJson } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";

type Paths = Pick<StatePaths, "dataDirectory" | "stateDirectory">;

/** Where Patroni's configuration is searched on a host. */
export interface PatroniPlaces {
  /** The directories of systemd's unit files. */
  readonly units: readonly string[];
  /**
   * The usual locations of patroni.yml. Each is a file, or a directory with one file for each Patroni
   * instance.
   */
  readonly usual: readonly string[];
}

const PLACES: PatroniPlaces = {
  units: ["/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"],
  usual: ["/etc/patroni", "/etc/patroni.yml", "/etc/patroni.yaml", "/home/postgres/postgres.yml"],
};
const DYNAMIC_FILE = "patroni.dynamic.json";
const VARIABLE = "PATRONI_CONFIGURATION";

/** Checks for patroni.dynamic.json, which Patroni writes into each data directory that it manages. */
export function hasPatroniFile(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, DYNAMIC_FILE));
}

/** Reads Patroni's cluster-wide configuration from patroni.dynamic.json. */
export function dynamicOf(dataDirectory: string): Result<PatroniDynamic, string> {
  const file = join(dataDirectory, DYNAMIC_FILE);
  const read = readJson(file);
  // The parser's error message is not passed on, because it may quote the file.
  return read.ok && isRecord(read.value)
    ? ok(readDynamic(read.value))
    : err(`${file} is missing, or cannot be read as JSON`);
}

/**
 * Reads Patroni's configuration for this data directory. Returns null if there is no evidence that Patroni
 * has managed the data. The configuration of a running Patroni is cached in the state directory, for the time
 * after Patroni has stopped.
 */
export function readPatroni(paths: Paths, places: PatroniPlaces = PLACES): PatroniFacts | null {
  const running = ofProcess(paths.dataDirectory);
  if (running === null && !hasPatroniFile(paths.dataDirectory)) return null;
  if (running !== null) remember(paths, running);
  const local = running === null ? ofFiles(paths, places) : ok(running);
  const dynamic = dynamicOf(paths.dataDirectory);
  const name = local.ok ? local.value.name : null;
  return {
    name,
    memberSlot: name === null ? null : memberSlotOfPatroni(name),
    slots: dynamic.ok ? dynamic.value.slots : [],
    dynamic,
    local,
    copyFile: copyFileOf(paths),
  };
}

/**
 * Adds what Patroni's files show to the description of existing data: the tags for load balancers, and
 * whether Patroni has exited without being paused.
 */
export function withPatroni(existing: ExistingData, paths: Paths): ExistingData {
  const dynamic =
    existing.manager === null && hasPatroniFile(paths.dataDirectory) ? dynamicOf(paths.dataDirectory) : null;
  const isLeft = dynamic?.ok === true && !dynamic.value.isPaused;
  return { ...existing, ...balancingOfPatroni(paths), ...(isLeft ? { mayBeReplaced: true } : {}) };
}

/**
 * Returns Patroni's tags for load balancers. It is called at every check, so it uses the cached
 * configuration, and searches only while there is none.
 */
function balancingOfPatroni(paths: Paths): Pick<ExistingData, "balancing"> {
  if (!hasPatroniFile(paths.dataDirectory)) return {};
  const known = remembered(paths);
  const local = known === null ? readPatroni(paths)?.local : ok(known);
  if (local?.ok !== true) return {};
  return { balancing: { isExcluded: local.value.tags.isNoLoadBalance, tags: local.value.tags.custom } };
}

const copyFileOf = ({ stateDirectory }: Paths) => join(stateDirectory, "patroni.yml");
const memoryOf = ({ stateDirectory }: Paths) => join(stateDirectory, "patroni.json");

/**
 * Returns the configuration that was cached when a running Patroni was last seen. Returns null if none was
 * seen.
 */
export function remembered(paths: Paths): PatroniLocal | null {
  const read = readJson(memoryOf(paths));
  // The cast is safe, because `remember` wrote the file.
  return read.ok && isRecord(sectionOf(read.value)["tags"]) ? (read.value as PatroniLocal) : null;
}

function remember(paths: Paths, local: PatroniLocal): void {
  const text = JSON.stringify(local);
  if (text === JSON.stringify(remembered(paths))) return;
  try {
    writeDurably(memoryOf(paths), text);
  } catch {
    // A full disk must not stop the checks of PostgreSQL. The next call tries again, and a plan that finds no
    // configuration asks the operator for a copy.
  }
}

/**
 * Finds a running Patroni whose `data_dir` is this directory, and reads its configuration through the
 * arguments and the environment of the process.
 */
function ofProcess(dataDirectory: string): PatroniLocal | null {
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const argv = readProcess(Number(pid), "cmdline")?.split("\0") ?? [];
    const at = argv.findLastIndex((arg, index) => index < argv.length - 2 && isPatroni(arg));
    if (at < 0 && !argv.some(isPatroni)) continue;
    const environment = textIn(`/proc/${pid}/environ`)?.split("\0") ?? [];
    const variable = (name: string) =>
      environment.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1);
    const directory = workingDirectory(pid);
    const named = at < 0 ? undefined : argv.slice(at + 1).find((arg) => arg !== "" && !arg.startsWith("-"));
    const document = named === undefined ? parse(variable(VARIABLE) ?? "") : load(under(directory, named));
    if (document === null) continue;
    const data = variable("PATRONI_POSTGRESQL_DATA_DIR") ?? dataDirOf(document);
    if (data === null || !isSame(under(directory, data), dataDirectory)) continue;
    const name = variable("PATRONI_NAME");
    const source = named === undefined ? `the environment of process ${pid}` : under(directory, named);
    return readLocal(name === undefined ? document : { ...document, name }, source);
  }
  return null;
}

function workingDirectory(pid: string): string {
  try {
    return readlinkSync(`/proc/${pid}/cwd`);
  } catch {
    // The process belongs to another user, or has exited. The empty string stands for the root directory, in
    // which a service runs.
    return "";
  }
}

function isPatroni(arg: string): boolean {
  return ["patroni", "patroni.py"].includes(basename(arg));
}

/**
 * Joins a relative path to a directory. `resolve` is not used, because it would remove a `..` that follows a
 * symbolic link.
 */
function under(directory: string, path: string): string {
  return path.startsWith("/") ? path : `${directory}/${path}`;
}

/**
 * Finds the configuration while no Patroni runs. It tries the operator's copy, the cache, the files that
 * systemd's units name, and the usual locations, in that order.
 */
function ofFiles(paths: Paths, places: PatroniPlaces): Result<PatroniLocal, string> {
  const copy = copyFileOf(paths);
  if (existsSync(copy)) {
    const document = load(copy);
    return document === null ? err(`${copy} cannot be read as YAML`) : ok(readLocal(document, copy));
  }
  const known = remembered(paths);
  if (known !== null) {
    // The file is read again, because it may have changed since it was cached. If it was removed, for example
    // with Patroni's package, the cached configuration is used.
    const document = known.source.startsWith("/") ? load(known.source) : null;
    return ok(document === null ? known : { ...readLocal(document, known.source), name: known.name });
  }
  const unread: string[] = [];
  const usual = places.usual.flatMap((place) => yamlFilesIn(place) ?? [place]);
  for (const files of [namedByUnits(places.units), usual]) {
    const found = [...new Set(files)].filter(existsSync).flatMap((file) => {
      const document = load(file);
      if (document === null) unread.push(file);
      const data = document === null ? null : dataDirOf(document);
      const isOurs = document !== null && data !== null && isSame(under("", data), paths.dataDirectory);
      return isOurs ? [readLocal(document, file)] : [];
    });
    const [first, ...others] = found;
    if (first === undefined) continue;
    const said = (local: PatroniLocal) => JSON.stringify({ ...local, source: "" });
    return others.every((other) => said(other) === said(first))
      ? ok(first)
      : err(`${found.map(({ source }) => source).join(" and ")} name this data directory, and differ`);
  }
  return err(
    unread.length > 0
      ? `PostgreSQL's system user cannot read ${[...new Set(unread)].join(", ")} as YAML`
      : "no process, unit or file in the usual places names this data directory",
  );
}

/** Returns the configuration paths in the `ExecStart` of Patroni's systemd units and their drop-ins. */
function namedByUnits(directories: readonly string[]): readonly string[] {
  return directories
    .flatMap((directory) => namesIn(directory)?.filter((path) => basename(path).includes("patroni")) ?? [])
    .flatMap((path) => namesIn(path) ?? [path])
    .flatMap((file) => [
      ...(textIn(file) ?? "").matchAll(/^\s*ExecStart\s*=.*?patroni(?:\.py)?\s+"?(\/[^\s"]+)/gm),
    ])
    .flatMap(([, path]) => path ?? []);
}

/**
 * Loads a YAML file, or a directory whose files are merged in the order of their names, as in Patroni.
 * Returns null if a file cannot be read.
 */
function load(path: string): Section | null {
  const documents = (yamlFilesIn(path) ?? [path]).map((file) => parse(textIn(file)));
  return documents.every((document) => document !== null) ? documents.reduce(merge, {}) : null;
}

function merge(base: Section, over: Section): Section {
  const merged = Object.entries(over).map(([key, value]) => {
    const former = base[key];
    return [key, isRecord(former) && isRecord(value) ? merge(former, value) : value];
  });
  return { ...base, ...Object.fromEntries(merged) };
}

function parse(text: string | null): Section | null {
  try {
    const document: unknown = text === null ? false : (Bun.YAML.parse(text) ?? {});
    return isRecord(document) ? document : null;
  } catch {
    // The parser's error message is dropped, because it may quote a password. The caller names the file.
    return null;
  }
}

function dataDirOf(document: Section): string | null {
  const path = sectionOf(document["postgresql"])["data_dir"];
  return typeof path === "string" ? path : null;
}

/**
 * Returns Patroni's `data_dir` from a file, a directory of files, or a YAML text. Returns null if it is not
 * set, or the source cannot be read.
 */
export function patronisDataDir(
  source: { readonly path: string } | { readonly text: string },
): string | null {
  const document = "path" in source ? load(source.path) : parse(source.text);
  return document === null ? null : dataDirOf(document);
}

function isSame(one: string, other: string): boolean {
  const id = directoryId(one);
  return id !== null && id === directoryId(other);
}

function yamlFilesIn(path: string): readonly string[] | null {
  return namesIn(path)?.filter((name) => /\.ya?ml$/.test(name)) ?? null;
}

/**
 * Returns the sorted paths of a directory's entries. Returns null if the path is not a directory, or this
 * user may not list it.
 */
function namesIn(directory: string): readonly string[] | null {
  try {
    return readdirSync(directory)
      .sort()
      .map((name) => `${directory}/${name}`);
  } catch {
    // Callers then treat the path as a file, and report it if that fails too.
    return null;
  }
}
