/**
 * Keeps data that was taken over from being started as before. A primary's data has no `standby.signal`, so after a failover such a
 * server would be a second primary.
 *
 * The guard is in the supervisor's state directory, and configuration files only include it. So it is in no backup, and it ends when
 * any release of guacamole lets the server go.
 */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { writeDataFile } from "../data-files.ts";
import { quoteSetting } from "../parameters/render-config.ts";

export interface GuardPlaces {
  readonly dataDirectory: string;
  readonly stateDirectory: string;
  readonly identFile: string;
}

/** PostgreSQL and the backup tools leave files with this prefix out: a copy starts, also on the same host. */
const POINTER = "pgsql_tmp.guacamole";
const OWN_LINE = `include_if_exists = '${POINTER}'  # Only guacamole starts this server. Backups do not have that file.`;
const WRITTEN = "# Written by guacamole. 'guacamole release' lets PostgreSQL start without it.";

/** For a configuration outside the data directory, which nothing of guacamole's reads. */
export function guardFileOf({ stateDirectory }: Pick<GuardPlaces, "stateDirectory">): string {
  return join(stateDirectory, "guard-former.conf");
}

/** The line for such a configuration. */
export function guardLineOf(places: Pick<GuardPlaces, "stateDirectory">): string {
  return `include_if_exists = ${quoteSetting(guardFileOf(places))}`;
}

/** Whether this host has the guard, or its data is a copy from a host that has it. */
export function isGuarded(places: GuardPlaces): boolean {
  return existsSync(guardFileOf(places)) || hasOwnLine(places);
}

/** Writes what is missing of the guard. */
export function writeGuard(places: GuardPlaces): void {
  const { dataDirectory, stateDirectory, identFile } = places;
  const ownFile = join(stateDirectory, "guard.conf");
  const hbaFile = join(stateDirectory, "guard-hba.conf");
  // The data directory's own file is also read by guacamole's server and by pg_upgrade's. So this sets only what every release of
  // guacamole sets itself, and what pg_upgrade either sets or can live with.
  const own = [
    "listen_addresses = ''",
    // PostgreSQL ends with this path in its message.
    "unix_socket_directories = '/only guacamole starts this server'",
    // For a command line that names other sockets.
    `hba_file = ${quoteSetting(hbaFile)}`,
    `ident_file = ${quoteSetting(identFile)}`,
    "synchronous_standby_names = 'only_guacamole_starts_this_server'",
  ];
  const write = (file: string, ...lines: readonly string[]) => {
    const text = [WRITTEN, ...lines, ""].join("\n");
    if (textOf(file) !== text) writeDataFile(file, text);
  };
  write(hbaFile, "local all postgres peer map=guacamole");
  write(ownFile, ...own);
  // No PostgreSQL knows this parameter. Debian's psql, which finds the socket in the same file, passes over it.
  write(guardFileOf(places), "only_guacamole_starts_this_server = on");
  write(join(dataDirectory, POINTER), `include_if_exists = ${quoteSetting(ownFile)}`);
  const baseFile = baseFileOf(places);
  if (hasOwnLine(places)) return;
  // It may have any encoding.
  const base = existsSync(baseFile) ? readFileSync(baseFile, "latin1").replace(/\n+$/, "") : "";
  writeDataFile(baseFile, (put) => put(Buffer.from(`${base}\n\n${OWN_LINE}\n`, "latin1")), baseFile);
}

/** Whether the data directory has its part of the guard. */
export function isDataGuarded(places: GuardPlaces): boolean {
  return hasOwnLine(places) && existsSync(guardPointerOf(places.dataDirectory));
}

/** Changes when somebody writes or removes a file of that part. It reads none. */
export function guardStampOf(places: GuardPlaces): string {
  return [baseFileOf(places), guardPointerOf(places.dataDirectory)]
    .map((file) => statSync(file, { throwIfNoEntry: false }))
    .map((stat) => `${stat?.ino} ${stat?.ctimeMs} ${stat?.size}`)
    .join();
}

/** The text of the data directory's `postgresql.conf` without the guard's line. */
export function withoutGuard(base: string): string {
  return base.replace(`${OWN_LINE}\n`, "");
}

/** The file in the data directory that this line names. */
export function guardPointerOf(dataDirectory: string): string {
  return join(dataDirectory, POINTER);
}

function hasOwnLine(places: GuardPlaces): boolean {
  return textOf(baseFileOf(places)).split(/\r?\n/).includes(OWN_LINE);
}

function baseFileOf({ dataDirectory }: GuardPlaces): string {
  return join(dataDirectory, "postgresql.conf");
}

function textOf(file: string): string {
  return existsSync(file) ? readFileSync(file, "utf8") : "";
}
