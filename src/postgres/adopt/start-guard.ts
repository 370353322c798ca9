/**
 * The start guard keeps a member's data from being started without guacamole. A primary's data has no
 * `standby.signal`, so after a failover such a server would be a second primary.
 *
 * The guard is a few settings with which a start fails. They are in the supervisor's state directory, and
 * configuration files only include them. So the guard is in no backup, and it stops applying when `guacamole
 * release` of any version releases the server.
 */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { open, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { unlessMissing } from "../../disk/missing.ts";
import { writeDataFile } from "../data-files.ts";
import { quoteSetting } from "../parameters/render-config.ts";

export interface GuardPaths {
  readonly dataDirectory: string;
  readonly stateDirectory: string;
  readonly identFile: string;
}

/**
 * The name of the file in the data directory that includes the guard. PostgreSQL and the backup tools skip
 * files with the prefix `pgsql_tmp`, so a copy from a backup starts, even on the same host.
 */
const GUARD_POINTER_FILE = "pgsql_tmp.guacamole";
/** The line in the data directory's `postgresql.conf` that includes the guard, for data that was adopted. */
const ADOPTED_INCLUDE_LINE = `include_if_exists = '${GUARD_POINTER_FILE}'  # Only guacamole starts this server. Backups do not have that file.`;
/**
 * The line that includes the guard, for data that was not adopted. It differs from `ADOPTED_INCLUDE_LINE`,
 * because a host whose clone has that line disables the services that started PostgreSQL before the adoption.
 * Data that was not adopted has no such services.
 */
const PLAIN_INCLUDE_LINE = `include_if_exists = '${GUARD_POINTER_FILE}'  # Start guacamole, not this server. Backups do not have that file.`;
/**
 * No PostgreSQL knows this parameter, so a server that reads it does not start. Debian's `psql`, which looks
 * up the socket in the same file, ignores it.
 */
const BLOCKING_PARAMETER = "only_guacamole_starts_this_server";
/**
 * The line that shows that the data was adopted. It is in the guard file that configurations outside the data
 * directory include.
 */
const ADOPTED_GUARD_LINE = `${BLOCKING_PARAMETER} = on`;
const GUARD_FILE_HEADER = "# Written by guacamole. 'guacamole release' lets PostgreSQL start without it.";

/**
 * Returns the path of the file whose settings make a start fail, for configurations outside the data
 * directory to include. guacamole's own server never reads this file.
 */
export function outsideConfigGuardFileOf({ stateDirectory }: Pick<GuardPaths, "stateDirectory">): string {
  return join(stateDirectory, "guard-former.conf");
}

/** Returns the path of the guard that the `postgresql.conf` in the data directory includes. */
export function dataGuardFileOf({ stateDirectory }: Pick<GuardPaths, "stateDirectory">): string {
  return join(stateDirectory, "guard.conf");
}

/** Returns the line that includes the guard in a configuration outside the data directory. */
export function guardLineOf(paths: Pick<GuardPaths, "stateDirectory">): string {
  return `include_if_exists = ${quoteSetting(outsideConfigGuardFileOf(paths))}`;
}

/** Checks whether this host has the guard of an adoption, or its data was copied from a host that has it. */
export function isGuarded(paths: GuardPaths): boolean {
  return (
    hasLine(readTextOrEmpty(outsideConfigGuardFileOf(paths)), ADOPTED_GUARD_LINE) ||
    hasLine(readTextOrEmpty(postgresqlConfOf(paths)), ADOPTED_INCLUDE_LINE)
  );
}

/**
 * Writes the missing parts of the guard.
 * @param isAdopted whether the data was adopted. The guard for configurations outside the data directory is
 * then written too.
 */
export function writeGuard(paths: GuardPaths, isAdopted = true): void {
  const { dataDirectory, stateDirectory, identFile } = paths;
  const dataGuardFile = dataGuardFileOf(paths);
  const hbaFile = join(stateDirectory, "guard-hba.conf");
  // guacamole's server and the servers of `pg_upgrade` also read the data directory's `postgresql.conf`. So
  // the guard sets only parameters that every release of guacamole overrides, and that `pg_upgrade` overrides
  // or tolerates. It does not make commits wait for a standby, because `postgres --single` reads the guard
  // too, and would hang.
  const guardSettings = [
    "listen_addresses = ''",
    // PostgreSQL exits with this path in its error message, which explains the failure.
    "unix_socket_directories = '/only guacamole starts this server'",
    // These two lines apply if a command line names other sockets.
    `hba_file = ${quoteSetting(hbaFile)}`,
    `ident_file = ${quoteSetting(identFile)}`,
  ];
  writeGuardFile(hbaFile, "local all postgres peer map=guacamole");
  writeGuardFile(dataGuardFile, ...guardSettings);
  if (isAdopted) writeOutsideConfigGuard(paths, true);
  writeGuardFile(
    join(dataDirectory, GUARD_POINTER_FILE),
    `include_if_exists = ${quoteSetting(dataGuardFile)}`,
  );
  const baseFile = postgresqlConfOf(paths);
  const line = isAdopted ? ADOPTED_INCLUDE_LINE : PLAIN_INCLUDE_LINE;
  if (hasLine(readTextOrEmpty(baseFile), line)) return;
  // The file may have any encoding, and `latin1` preserves its bytes.
  const base = existsSync(baseFile) ? withoutGuard(readFileSync(baseFile, "latin1")).replace(/\n+$/, "") : "";
  writeDataFile(baseFile, (put) => put(Buffer.from(`${base}\n\n${line}\n`, "latin1")), baseFile);
}

/**
 * Writes the guard for configurations outside the data directory. A configuration that includes it starts no
 * server, and directs Debian's tools to an empty directory in which no server runs.
 */
export function writeOutsideConfigGuard(paths: Pick<GuardPaths, "stateDirectory">, isAdopted: boolean): void {
  // `pg_ctlcluster` exits with this directory's name in its error message, which explains the failure.
  const emptyDirectory = join(paths.stateDirectory, BLOCKING_PARAMETER);
  // The directory must exist, because Debian's backup timers look up its owner.
  mkdirSync(emptyDirectory, { recursive: true });
  writeGuardFile(
    outsideConfigGuardFileOf(paths),
    isAdopted ? ADOPTED_GUARD_LINE : `${BLOCKING_PARAMETER} = here`,
    `data_directory = ${quoteSetting(emptyDirectory)}`,
    `external_pid_file = ${quoteSetting(join(emptyDirectory, "none.pid"))}`,
  );
}

function writeGuardFile(file: string, ...lines: readonly string[]): void {
  const text = [GUARD_FILE_HEADER, ...lines, ""].join("\n");
  if (readTextOrEmpty(file) !== text) writeDataFile(file, text);
}

/**
 * Checks whether the data directory has its part of the guard: the include line, and the file that this line
 * names.
 */
export async function isDataGuarded(paths: GuardPaths): Promise<boolean> {
  const base = await unlessMissing(readFile(postgresqlConfOf(paths), "utf8"));
  const pointer = await unlessMissing(stat(guardPointerFileOf(paths.dataDirectory)));
  return (
    pointer !== null && [ADOPTED_INCLUDE_LINE, PLAIN_INCLUDE_LINE].some((line) => hasLine(base ?? "", line))
  );
}

/**
 * Returns a string that changes when `postgresql.conf` or the guard's file in the data directory is written
 * or removed. It only calls `stat`, and reads neither file.
 */
export async function guardFingerprintOf(paths: GuardPaths): Promise<string> {
  const base = await unlessMissing(stat(postgresqlConfOf(paths)));
  const pointer = await unlessMissing(stat(guardPointerFileOf(paths.dataDirectory)));
  return [base, pointer].map((file) => `${file?.ino} ${file?.ctimeMs} ${file?.size}`).join();
}

/**
 * Removes guacamole's options from `postmaster.opts`. `pg_ctl restart` would start the server with them, and
 * they override the guard.
 *
 * The file itself stays, because it shows how far a start has progressed. It is truncated in place, which
 * needs no free space and cannot recreate a file that the next start has removed. If another program has
 * started the server, its options are not removed, because an adoption reads them.
 */
export async function clearPostmasterOpts({ dataDirectory, stateDirectory }: GuardPaths): Promise<void> {
  const path = join(dataDirectory, "postmaster.opts");
  const guacamoleOption = `"config_file=${stateDirectory}/`;
  // The newline shows that PostgreSQL has finished writing the line.
  const hasGuacamoleOptions = (line: Buffer | null) =>
    line?.includes(guacamoleOption) === true && line.includes("\n");
  // The file is first opened only for reading. Most checks find nothing to do, and so succeed even on a disk
  // that has become read-only.
  if (!hasGuacamoleOptions(await unlessMissing(readFile(path)))) return;
  await using file = await unlessMissing(open(path, "r+"));
  if (file === null) return;
  const line = await file.readFile();
  if (!hasGuacamoleOptions(line)) return;
  const programEnd = line.indexOf('"') - 1;
  await file.write("\n", programEnd);
  await file.truncate(programEnd + 1);
  await file.sync();
}

/** Returns the text of the data directory's `postgresql.conf` without the line that includes the guard. */
export function withoutGuard(base: string): string {
  return base.replace(`${ADOPTED_INCLUDE_LINE}\n`, "").replace(`${PLAIN_INCLUDE_LINE}\n`, "");
}

/** Returns the path of the file in the data directory through which `postgresql.conf` includes the guard. */
export function guardPointerFileOf(dataDirectory: string): string {
  return join(dataDirectory, GUARD_POINTER_FILE);
}

function hasLine(text: string, line: string): boolean {
  return text.split(/\r?\n/).includes(line);
}

function postgresqlConfOf({ dataDirectory }: GuardPaths): string {
  return join(dataDirectory, "postgresql.conf");
}

function readTextOrEmpty(file: string): string {
  return existsSync(file) ? readFileSync(file, "utf8") : "";
}
