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

export interface GuardPlaces {
  readonly dataDirectory: string;
  readonly stateDirectory: string;
  readonly identFile: string;
}

/**
 * The name of the file in the data directory that includes the guard. PostgreSQL and the backup tools skip
 * files with the prefix `pgsql_tmp`, so a copy from a backup starts, even on the same host.
 */
const POINTER = "pgsql_tmp.guacamole";
/** The line in the data directory's `postgresql.conf` that includes the guard, for data that was adopted. */
const OWN_LINE = `include_if_exists = '${POINTER}'  # Only guacamole starts this server. Backups do not have that file.`;
/**
 * The include line for data that was not adopted. A clone with `OWN_LINE` makes its host disable the former
 * services, and data that was not adopted has none.
 */
const PLAIN_LINE = `include_if_exists = '${POINTER}'  # Start guacamole, not this server. Backups do not have that file.`;
/**
 * No PostgreSQL knows this parameter, so a server that reads it does not start. Debian's `psql`, which looks
 * up the socket in the same file, ignores it.
 */
const STOPPER = "only_guacamole_starts_this_server";
/** The line in the guard for outside configurations that shows that the data was adopted. */
const TAKEN_OVER = `${STOPPER} = on`;
const WRITTEN = "# Written by guacamole. 'guacamole release' lets PostgreSQL start without it.";

/**
 * Returns the path of the guard for configurations outside the data directory. guacamole's own server never
 * reads this file.
 */
export function guardFileOf({ stateDirectory }: Pick<GuardPlaces, "stateDirectory">): string {
  return join(stateDirectory, "guard-former.conf");
}

/** Returns the path of the guard that the `postgresql.conf` in the data directory includes. */
export function ownGuardFileOf({ stateDirectory }: Pick<GuardPlaces, "stateDirectory">): string {
  return join(stateDirectory, "guard.conf");
}

/** Returns the line that includes the guard in a configuration outside the data directory. */
export function guardLineOf(places: Pick<GuardPlaces, "stateDirectory">): string {
  return `include_if_exists = ${quoteSetting(guardFileOf(places))}`;
}

/** Checks whether this host has the guard of an adoption, or its data was copied from a host that has it. */
export function isGuarded(places: GuardPlaces): boolean {
  return hasLine(textOf(guardFileOf(places)), TAKEN_OVER) || hasLine(textOf(baseFileOf(places)), OWN_LINE);
}

/**
 * Writes the missing parts of the guard.
 * @param isTakenOver whether the data was adopted. The guard for configurations outside the data directory is
 * then written too.
 */
export function writeGuard(places: GuardPlaces, isTakenOver = true): void {
  const { dataDirectory, stateDirectory, identFile } = places;
  const ownFile = ownGuardFileOf(places);
  const hbaFile = join(stateDirectory, "guard-hba.conf");
  // guacamole's server and the servers of `pg_upgrade` also read the data directory's `postgresql.conf`. So
  // the guard sets only parameters that every release of guacamole overrides, and that `pg_upgrade` overrides
  // or tolerates. It does not make commits wait for a standby, because `postgres --single` reads the guard
  // too, and would hang.
  const own = [
    "listen_addresses = ''",
    // PostgreSQL exits with this path in its error message, which explains the failure.
    "unix_socket_directories = '/only guacamole starts this server'",
    // These two lines apply if a command line names other sockets.
    `hba_file = ${quoteSetting(hbaFile)}`,
    `ident_file = ${quoteSetting(identFile)}`,
  ];
  write(hbaFile, "local all postgres peer map=guacamole");
  write(ownFile, ...own);
  if (isTakenOver) writeFormerGuard(places, true);
  write(join(dataDirectory, POINTER), `include_if_exists = ${quoteSetting(ownFile)}`);
  const baseFile = baseFileOf(places);
  const line = isTakenOver ? OWN_LINE : PLAIN_LINE;
  if (hasLine(textOf(baseFile), line)) return;
  // The file may have any encoding, and `latin1` preserves its bytes.
  const base = existsSync(baseFile) ? withoutGuard(readFileSync(baseFile, "latin1")).replace(/\n+$/, "") : "";
  writeDataFile(baseFile, (put) => put(Buffer.from(`${base}\n\n${line}\n`, "latin1")), baseFile);
}

/**
 * Writes the guard for configurations outside the data directory. A configuration that includes it starts no
 * server, and directs Debian's tools to an empty directory in which no server runs.
 */
export function writeFormerGuard(places: Pick<GuardPlaces, "stateDirectory">, isTakenOver: boolean): void {
  // `pg_ctlcluster` exits with this directory's name in its error message, which explains the failure.
  const empty = join(places.stateDirectory, STOPPER);
  // The directory must exist, because Debian's backup timers look up its owner.
  mkdirSync(empty, { recursive: true });
  write(
    guardFileOf(places),
    isTakenOver ? TAKEN_OVER : `${STOPPER} = here`,
    `data_directory = ${quoteSetting(empty)}`,
    `external_pid_file = ${quoteSetting(join(empty, "none.pid"))}`,
  );
}

function write(file: string, ...lines: readonly string[]): void {
  const text = [WRITTEN, ...lines, ""].join("\n");
  if (textOf(file) !== text) writeDataFile(file, text);
}

/**
 * Checks whether the data directory has its part of the guard: the include line, and the file that this line
 * names.
 */
export async function isDataGuarded(places: GuardPlaces): Promise<boolean> {
  const base = await unlessMissing(readFile(baseFileOf(places), "utf8"));
  const pointer = await unlessMissing(stat(guardPointerOf(places.dataDirectory)));
  return pointer !== null && [OWN_LINE, PLAIN_LINE].some((line) => hasLine(base ?? "", line));
}

/**
 * Returns a string that changes when `postgresql.conf` or the guard's file in the data directory is written
 * or removed. It only calls `stat`, and reads neither file.
 */
export async function guardStampOf(places: GuardPlaces): Promise<string> {
  const base = await unlessMissing(stat(baseFileOf(places)));
  const pointer = await unlessMissing(stat(guardPointerOf(places.dataDirectory)));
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
export async function dropStartOptions({ dataDirectory, stateDirectory }: GuardPlaces): Promise<void> {
  const path = join(dataDirectory, "postmaster.opts");
  const ownOption = `"config_file=${stateDirectory}/`;
  // The newline shows that PostgreSQL has finished writing the line.
  const isOwn = (line: Buffer | null) => line?.includes(ownOption) === true && line.includes("\n");
  // The file is first opened only for reading. Most checks find nothing to do, and so succeed even on a disk
  // that has become read-only.
  if (!isOwn(await unlessMissing(readFile(path)))) return;
  await using file = await unlessMissing(open(path, "r+"));
  if (file === null) return;
  const line = await file.readFile();
  if (!isOwn(line)) return;
  const programEnd = line.indexOf('"') - 1;
  await file.write("\n", programEnd);
  await file.truncate(programEnd + 1);
  await file.sync();
}

/** Returns the text of the data directory's `postgresql.conf` without the line that includes the guard. */
export function withoutGuard(base: string): string {
  return base.replace(`${OWN_LINE}\n`, "").replace(`${PLAIN_LINE}\n`, "");
}

/** Returns the path of the file in the data directory through which `postgresql.conf` includes the guard. */
export function guardPointerOf(dataDirectory: string): string {
  return join(dataDirectory, POINTER);
}

function hasLine(text: string, line: string): boolean {
  return text.split(/\r?\n/).includes(line);
}

function baseFileOf({ dataDirectory }: GuardPlaces): string {
  return join(dataDirectory, "postgresql.conf");
}

function textOf(file: string): string {
  return existsSync(file) ? readFileSync(file, "utf8") : "";
}
