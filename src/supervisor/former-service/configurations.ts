/** Configurations of a data directory that lie outside it, above all Debian's: found, closed, and opened again. */
import { accessSync, constants, existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { type FormerConfiguration, type StartConf, startNote } from "../../cluster/adopt/former-starts.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { guardLineOf } from "../../postgres/adopt/start-guard.ts";
import { ownDirectory } from "../../postgres/data-directory.ts";
import { directoryId, postgresIn, readProcess } from "../../system/own-processes.ts";
import type { StatePaths } from "../state-directory.ts";
import { ifSeen, isSamePlace, pathsIn, readSettings, textIn } from "./others-files.ts";

/** Has a directory for each version, and in it one for each cluster. */
export const DEBIAN_ROOT = "/etc/postgresql";

const NOTE = [
  "# NOT IN USE: guacamole runs this PostgreSQL, and reads no file in this directory.",
  "# Settings: 'guacamole config set'. Rules for connections: 'guacamole hba set'. The way back: 'guacamole release'.",
  "",
].join("\n");

/**
 * Those of Debian's clusters, and that with which the server was started last. No server has to run.
 *
 * @param known files that were this directory's configuration before.
 */
export function findConfigurations(
  paths: StatePaths,
  known: readonly string[],
  debianRoot = DEBIAN_ROOT,
): readonly FormerConfiguration[] {
  const { dataDirectory, stateDirectory } = paths;
  const ofDebian = debiansFiles(debianRoot);
  const used = [...known, ...lastStartedWith(dataDirectory)];
  const inUse = filesInUse(dataDirectory);
  return [...new Set([...ofDebian, ...used])].flatMap((file) => {
    // Without the guard, which names another data directory.
    const read = isSamePlace(dirname(file), stateDirectory) ? null : readSettings(file, stateDirectory);
    if (read === null) return [];
    const directory = dirname(file);
    // Debian knows a cluster's data also by a link, or by the directory itself.
    const named = read.settings.get("data_directory");
    const places = named === undefined ? [join(directory, "pgdata"), directory] : [resolve(directory, named)];
    const isNamed = places.some((place) => isSamePlace(place, dataDirectory));
    const hasGuard = hasLine(file, guardLineOf(paths));
    if (!isNamed && (named !== undefined || !(hasGuard || used.includes(file)))) return [];
    const isDebians = ofDebian.includes(file) || existsSync(join(directory, "start.conf"));
    const isInUse = inUse.includes(realpathSync(file));
    if (isInUse && !isDebians) return [];
    const isGuarded = isInUse || hasGuard;
    return [
      { file, isGuarded, isWritable: mayReplace(file), start: isDebians ? startConfIn(directory) : null },
    ];
  });
}

/** The `postgresql.conf` of each of Debian's clusters. */
export function debiansFiles(debianRoot: string): readonly string[] {
  const files = pathsIn(debianRoot)
    .flatMap(pathsIn)
    .map((cluster) => join(cluster, "postgresql.conf"));
  return files.filter((file) => existsSync(file));
}

/** guacamole's server reads these, so a guard in one of them would stop it, too. A takeover replaces the directory's file by a plain one. */
function filesInUse(dataDirectory: string): readonly string[] {
  const baseFile = join(ifSeen(() => realpathSync(dataDirectory)) ?? dataDirectory, "postgresql.conf");
  return ownDirectory(dataDirectory) === null ? [baseFile] : (readSettings(baseFile)?.files ?? []);
}

/** By `postmaster.opts`, where each argument stands in double quotes, or by the `PGDATA` of a server that runs. */
function lastStartedWith(dataDirectory: string): readonly string[] {
  const options = textIn(join(dataDirectory, "postmaster.opts")) ?? "";
  const file = [...options.matchAll(/"(?:--|-c)?config[-_]file=(\/[^"]*)"/g)].at(-1)?.[1];
  const directory = /"-D(?:" ")?(\/[^"]*)"/.exec(options)?.[1] ?? runningPgData(dataDirectory);
  if (file !== undefined) return [resolve(file)];
  // A copy's file names the directory that it was copied from.
  if (directory === undefined || existsSync(join(directory, "PG_VERSION"))) return [];
  return [join(directory, "postgresql.conf")];
}

function runningPgData(dataDirectory: string): string | undefined {
  const directory = directoryId(dataDirectory);
  const pid = Number.parseInt(textIn(join(dataDirectory, "postmaster.pid")) ?? "", 10);
  if (directory === null || !(pid > 0) || postgresIn(directory, pid) === null) return undefined;
  return /(?:^|\0)PGDATA=(\/[^\0]*)/.exec(readProcess(pid, "environ") ?? "")?.[1];
}

/** False also for a file that cannot be read. */
export function hasLine(file: string, line: string): boolean {
  return textIn(file)?.split("\n").includes(line) === true;
}

function startConfIn(directory: string): StartConf {
  const file = join(directory, "start.conf");
  const said = /^\s*(auto|manual|disabled)\b/m.exec(textIn(file) ?? "")?.[1];
  return {
    file,
    mode: said === "manual" || said === "disabled" ? said : "auto",
    isWritable: mayReplace(file),
  };
}

/** A file of root's is left alone, although the owner of its directory could replace it. */
export function mayReplace(file: string): boolean {
  const target = ifSeen(() => realpathSync(file));
  try {
    for (const path of target === null ? [dirname(file)] : [target, dirname(target)])
      accessSync(path, constants.W_OK);
    return true;
  } catch {
    // By its mode, or by a mount that is read-only. The plan says that root has to do it.
    return false;
  }
}

/** Changes what is still open and may be written. `start.conf` comes first, because it counts at a boot. @returns whether there was any. */
export function closeConfiguration(paths: StatePaths, configuration: FormerConfiguration): boolean {
  const { file, isGuarded, isWritable, start } = configuration;
  const disables = start !== null && start.mode !== "disabled" && start.isWritable;
  if (disables) replaceFile(start.file, `${startNote(start.mode)}\n${withMode(start.file, "disabled")}`);
  if (isGuarded || !isWritable) return disables;
  const text = unguardedText(paths, file).replace(/\n$/, "");
  replaceFile(file, `${NOTE}${text}\n${bytesOf(guardLineOf(paths))}\n`);
  return true;
}

/** As it was before it was closed. */
export function unguardedText(paths: StatePaths, file: string): string {
  return readFileSync(file, "latin1")
    .replace(NOTE, "")
    .replace(`${bytesOf(guardLineOf(paths))}\n`, "");
}

/** Lets `pg_ctlcluster` start the cluster, and Debian at boot if it did so before the takeover. @returns the mode. */
export function openStartConf({ file, mode }: StartConf): "auto" | "manual" {
  if (mode !== "disabled") return mode;
  const former = START_NOTE.exec(textIn(file) ?? "")?.[1] === "auto" ? "auto" : "manual";
  replaceFile(file, withMode(file, former));
  return former;
}

const START_NOTE = /^# guacamole starts this PostgreSQL\..*: (\w+)\n/m;

/** Debian's generator takes the whole file without its comments for the mode. */
function withMode(file: string, mode: StartConf["mode"]): string {
  const text = existsSync(file) ? readFileSync(file, "latin1").replace(START_NOTE, "") : "";
  return [...text.split("\n").filter((line) => /^\s*#/.test(line)), "", mode, ""].join("\n");
}

/** Others' files may have any encoding, so they are handled as text with one character for each byte. */
function bytesOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** Keeps its mode, and a link to it. @param bytes one character for each. */
export function replaceFile(file: string, bytes: string): void {
  const target = ifSeen(() => realpathSync(file)) ?? file;
  const mode = (statSync(target, { throwIfNoEntry: false })?.mode ?? 0o644) & 0o777;
  writeDurably(target, (write) => write(Buffer.from(bytes, "latin1")), mode);
}

/** As Debian's tools name the cluster of this file. */
export function debianClusterOf(file: string): { readonly version: string; readonly name: string } {
  return { version: basename(dirname(dirname(file))), name: basename(dirname(file)) };
}
