/**
 * Finds, disables and re-enables the configurations of a data directory that lie outside it, above all
 * Debian's in `/etc/postgresql`. A configuration is disabled by including the start guard, a file whose
 * settings keep PostgreSQL from starting.
 */
import { constants, existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import {
  type FormerConfiguration,
  type StartConf,
  startConfComment,
} from "../../cluster/adopt/former-starts.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { mayAccess } from "../../disk/may-access.ts";
import { guardLineOf } from "../../postgres/adopt/start-guard.ts";
import { managedDirectoryId } from "../../postgres/data-directory.ts";
import { directoryId, postgresIn, readProcess } from "../../system/own-processes.ts";
import type { StatePaths } from "../state-directory.ts";
import { ifAccessible, isSameFile, pathsIn, readSettings, readTextIfAccessible } from "./foreign-files.ts";

/**
 * Debian's configuration root, which has a directory for each major version, and in it one for each cluster.
 */
export const DEBIAN_ROOT = "/etc/postgresql";

const NOT_IN_USE_HEADER = [
  "# NOT IN USE: guacamole runs this PostgreSQL, and reads no file in this directory.",
  "# Settings: 'guacamole config set'. Rules for connections: 'guacamole hba set'. The way back: 'guacamole release'.",
  "",
].join("\n");

/**
 * Finds the external configurations of the data directory, among those of Debian's clusters and the one with
 * which the server was last started. The server need not be running.
 *
 * @param knownFiles files that are known to have been this directory's configuration.
 */
export function findExternalConfigurations(
  paths: StatePaths,
  knownFiles: readonly string[],
  debianRoot = DEBIAN_ROOT,
): readonly FormerConfiguration[] {
  const { dataDirectory, stateDirectory } = paths;
  const debianFiles = debianConfigFiles(debianRoot);
  const formerlyUsedFiles = [...knownFiles, ...lastUsedConfigFiles(dataDirectory)];
  const filesReadByServer = filesInUse(dataDirectory);
  return [...new Set([...debianFiles, ...formerlyUsedFiles])].flatMap((file) => {
    // The files in the state directory are not read, because the start guard there sets another
    // `data_directory`.
    const parsed = isSameFile(dirname(file), stateDirectory) ? null : readSettings(file, stateDirectory);
    if (parsed === null) return [];
    const directory = dirname(file);
    // Without `data_directory`, Debian finds a cluster's data through the link `pgdata`, or in the
    // configuration directory itself.
    const dataDirectorySetting = parsed.settings.get("data_directory");
    const dataCandidates =
      dataDirectorySetting === undefined
        ? [join(directory, "pgdata"), directory]
        : [resolve(directory, dataDirectorySetting)];
    const namesOurData = dataCandidates.some((candidate) => isSameFile(candidate, dataDirectory));
    const hasGuard = hasLine(file, guardLineOf(paths));
    if (
      !namesOurData &&
      (dataDirectorySetting !== undefined || !(hasGuard || formerlyUsedFiles.includes(file)))
    )
      return [];
    const isDebianCluster = debianFiles.includes(file) || existsSync(join(directory, "start.conf"));
    const isInUse = filesReadByServer.includes(realpathSync(file));
    if (isInUse && !isDebianCluster) return [];
    const isGuarded = isInUse || hasGuard;
    return [
      {
        file,
        isGuarded,
        isWritable: mayReplace(file),
        start: isDebianCluster ? startConfIn(directory) : null,
      },
    ];
  });
}

/** Returns the path of the `postgresql.conf` of each of Debian's clusters. */
export function debianConfigFiles(debianRoot: string): readonly string[] {
  const files = pathsIn(debianRoot)
    .flatMap(pathsIn)
    .map((cluster) => join(cluster, "postgresql.conf"));
  return files.filter((file) => existsSync(file));
}

/**
 * Returns the configuration files that guacamole's server reads. A start guard in one of them would keep that
 * server from starting, too. Before an adoption, included files are not listed, because the adoption replaces
 * the data directory's `postgresql.conf` by a plain file.
 */
function filesInUse(dataDirectory: string): readonly string[] {
  const baseFile = join(ifAccessible(() => realpathSync(dataDirectory)) ?? dataDirectory, "postgresql.conf");
  return managedDirectoryId(dataDirectory) === null ? [baseFile] : (readSettings(baseFile)?.files ?? []);
}

/**
 * Returns the external configuration file with which the server was last started, if any. It is derived from
 * `postmaster.opts`, where each argument is in double quotes, or from the `PGDATA` of a running server.
 */
function lastUsedConfigFiles(dataDirectory: string): readonly string[] {
  const options = readTextIfAccessible(join(dataDirectory, "postmaster.opts")) ?? "";
  const file = [...options.matchAll(/"(?:--|-c)?config[-_]file=(\/[^"]*)"/g)].at(-1)?.[1];
  const directory = /"-D(?:" ")?(\/[^"]*)"/.exec(options)?.[1] ?? runningPgData(dataDirectory);
  if (file !== undefined) return [resolve(file)];
  // A directory with `PG_VERSION` is a data directory, and no external configuration. In a copy,
  // `postmaster.opts` names the data directory of the original.
  if (directory === undefined || existsSync(join(directory, "PG_VERSION"))) return [];
  return [join(directory, "postgresql.conf")];
}

function runningPgData(dataDirectory: string): string | undefined {
  const directory = directoryId(dataDirectory);
  const pid = Number.parseInt(readTextIfAccessible(join(dataDirectory, "postmaster.pid")) ?? "", 10);
  if (directory === null || !(pid > 0) || postgresIn(directory, pid) === null) return undefined;
  return /(?:^|\0)PGDATA=(\/[^\0]*)/.exec(readProcess(pid, "environ") ?? "")?.[1];
}

/** Checks whether the file contains this exact line. Returns false if the file cannot be read. */
export function hasLine(file: string, line: string): boolean {
  return readTextIfAccessible(file)?.split("\n").includes(line) === true;
}

export function startConfIn(directory: string): StartConf {
  const file = join(directory, "start.conf");
  const configuredMode = /^\s*(auto|manual|disabled)\b/m.exec(readTextIfAccessible(file) ?? "")?.[1];
  return {
    file,
    mode: configuredMode === "manual" || configuredMode === "disabled" ? configuredMode : "auto",
    isWritable: mayReplace(file),
  };
}

/**
 * Checks whether this user may write both the file and its directory. So a file that only root may write is
 * not changed, although the owner of its directory could replace it.
 */
export function mayReplace(file: string): boolean {
  const target = ifAccessible(() => realpathSync(file));
  const paths = target === null ? [dirname(file)] : [target, dirname(target)];
  // If the write is forbidden, the plan of the adoption says that root has to make the change.
  return paths.every((path) => mayAccess(path, constants.W_OK));
}

/**
 * Disables a configuration as far as its files are writable: sets `start.conf` to `disabled`, and appends the
 * start guard to `postgresql.conf`. `start.conf` comes first, because it decides what starts at boot.
 * @returns whether a file was changed.
 */
export function disableConfiguration(paths: StatePaths, configuration: FormerConfiguration): boolean {
  const { file, isGuarded, isWritable, start } = configuration;
  const shouldDisableStartConf = start !== null && start.mode !== "disabled" && start.isWritable;
  if (shouldDisableStartConf)
    replaceFile(start.file, `${startConfComment(start.mode)}\n${startConfWithMode(start.file, "disabled")}`);
  if (isGuarded || !isWritable) return shouldDisableStartConf;
  const text = textWithoutStartGuard(paths, file).replace(/\n$/, "");
  replaceFile(file, `${NOT_IN_USE_HEADER}${text}\n${asByteString(guardLineOf(paths))}\n`);
  return true;
}

/**
 * Returns the text that the file had before `disableConfiguration` changed it, with one character for each
 * byte.
 */
export function textWithoutStartGuard(paths: StatePaths, file: string): string {
  return readFileSync(file, "latin1")
    .replace(NOT_IN_USE_HEADER, "")
    .replace(`${asByteString(guardLineOf(paths))}\n`, "");
}

/**
 * Re-enables `start.conf`, so that `pg_ctlcluster` can start the cluster. Debian also starts the cluster at
 * boot if it did so before the adoption.
 * @returns the resulting mode.
 */
export function enableStartConf({ file, mode }: StartConf): "auto" | "manual" {
  if (mode !== "disabled") return mode;
  const formerMode =
    FORMER_MODE_COMMENT.exec(readTextIfAccessible(file) ?? "")?.[1] === "auto" ? "auto" : "manual";
  replaceFile(file, startConfWithMode(file, formerMode));
  return formerMode;
}

const FORMER_MODE_COMMENT = /^# guacamole starts this PostgreSQL\..*: (\w+)\n/m;

/**
 * Returns the text of `start.conf` with this mode. Only the comments of the old text stay, because Debian's
 * systemd generator takes the whole file without its comments as the mode.
 */
function startConfWithMode(file: string, mode: StartConf["mode"]): string {
  const text = existsSync(file) ? readFileSync(file, "latin1").replace(FORMER_MODE_COMMENT, "") : "";
  return [...text.split("\n").filter((line) => /^\s*#/.test(line)), "", mode, ""].join("\n");
}

/**
 * Encodes a text as UTF-8, with one character for each byte. Other programs' files may have any encoding, so
 * they are edited in that form.
 */
function asByteString(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/**
 * Replaces a file durably. The file keeps its mode, and a symbolic link to it stays a link.
 * @param bytes the contents, with one character for each byte.
 */
export function replaceFile(file: string, bytes: string): void {
  const target = ifAccessible(() => realpathSync(file)) ?? file;
  const mode = (statSync(target, { throwIfNoEntry: false })?.mode ?? 0o644) & 0o777;
  writeDurably(target, (write) => write(Buffer.from(bytes, "latin1")), mode);
}

/** Returns the version and name by which Debian's tools know the cluster of this configuration file. */
export function debianClusterOf(file: string): { readonly version: string; readonly name: string } {
  return { version: basename(dirname(dirname(file))), name: basename(dirname(file)) };
}
