/**
 * Keeps a member's data from being started without guacamole. A primary's data has no `standby.signal`, so after a failover such a
 * server would be a second primary.
 *
 * The guard is in the supervisor's state directory, and configuration files only include it. So it is in no backup, and it ends when
 * any release of guacamole lets the server go.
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

/** PostgreSQL and the backup tools leave files with this prefix out: a copy starts, also on the same host. */
const POINTER = "pgsql_tmp.guacamole";
const OWN_LINE = `include_if_exists = '${POINTER}'  # Only guacamole starts this server. Backups do not have that file.`;
/** For data that was not taken over. A clone with the other line has its host close former services, and here there are none. */
const PLAIN_LINE = `include_if_exists = '${POINTER}'  # Start guacamole, not this server. Backups do not have that file.`;
/** No PostgreSQL knows this parameter. Debian's psql, which finds the socket in the same file, passes over it. */
const STOPPER = "only_guacamole_starts_this_server";
const TAKEN_OVER = `${STOPPER} = on`;
const WRITTEN = "# Written by guacamole. 'guacamole release' lets PostgreSQL start without it.";

/** For a configuration outside the data directory, which nothing of guacamole's reads. */
export function guardFileOf({ stateDirectory }: Pick<GuardPlaces, "stateDirectory">): string {
  return join(stateDirectory, "guard-former.conf");
}

/** What the data directory's own configuration includes. */
export function ownGuardFileOf({ stateDirectory }: Pick<GuardPlaces, "stateDirectory">): string {
  return join(stateDirectory, "guard.conf");
}

/** The line for a configuration outside the data directory. */
export function guardLineOf(places: Pick<GuardPlaces, "stateDirectory">): string {
  return `include_if_exists = ${quoteSetting(guardFileOf(places))}`;
}

/** Whether this host has the guard of a takeover, or its data is a copy from a host that has it. */
export function isGuarded(places: GuardPlaces): boolean {
  return hasLine(textOf(guardFileOf(places)), TAKEN_OVER) || hasLine(textOf(baseFileOf(places)), OWN_LINE);
}

/** Writes what is missing of the guard. @param isTakenOver configurations outside the data directory are closed by it, too. */
export function writeGuard(places: GuardPlaces, isTakenOver = true): void {
  const { dataDirectory, stateDirectory, identFile } = places;
  const ownFile = ownGuardFileOf(places);
  const hbaFile = join(stateDirectory, "guard-hba.conf");
  // The data directory's own file is also read by guacamole's server and by pg_upgrade's. So this sets only what every release of
  // guacamole sets itself, and what pg_upgrade either sets or can live with. Commits wait for no standby here: `postgres --single`
  // reads this too, and would hang.
  const own = [
    "listen_addresses = ''",
    // PostgreSQL ends with this path in its message.
    "unix_socket_directories = '/only guacamole starts this server'",
    // For a command line that names other sockets.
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
  // It may have any encoding.
  const base = existsSync(baseFile) ? withoutGuard(readFileSync(baseFile, "latin1")).replace(/\n+$/, "") : "";
  writeDataFile(baseFile, (put) => put(Buffer.from(`${base}\n\n${line}\n`, "latin1")), baseFile);
}

/** With it a configuration outside the data directory starts no server, and leads Debian's tools to an empty directory without a server. */
export function writeFormerGuard(places: Pick<GuardPlaces, "stateDirectory">, isTakenOver: boolean): void {
  // `pg_ctlcluster` ends with this name in its message.
  const empty = join(places.stateDirectory, STOPPER);
  // Debian's timers for backups ask for its owner.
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

/** Whether the data directory has its part of the guard. */
export async function isDataGuarded(places: GuardPlaces): Promise<boolean> {
  const base = await unlessMissing(readFile(baseFileOf(places), "utf8"));
  const pointer = await unlessMissing(stat(guardPointerOf(places.dataDirectory)));
  return pointer !== null && [OWN_LINE, PLAIN_LINE].some((line) => hasLine(base ?? "", line));
}

/** Changes when somebody writes or removes a file of that part. It reads none. */
export async function guardStampOf(places: GuardPlaces): Promise<string> {
  const base = await unlessMissing(stat(baseFileOf(places)));
  const pointer = await unlessMissing(stat(guardPointerOf(places.dataDirectory)));
  return [base, pointer].map((file) => `${file?.ino} ${file?.ctimeMs} ${file?.size}`).join();
}

/**
 * Cuts guacamole's options off `postmaster.opts`: `pg_ctl restart` would start the server with them, and they override the guard.
 *
 * The file stays, since it shows how far a start has come. It is cut in place, which needs no space and cannot bring back a file that the
 * next start has removed. Another starter's options stay, too: a takeover reads them.
 */
export async function dropStartOptions({ dataDirectory, stateDirectory }: GuardPlaces): Promise<void> {
  const path = join(dataDirectory, "postmaster.opts");
  const ownOption = `"config_file=${stateDirectory}/`;
  // PostgreSQL ends the line when it has written all of it.
  const isOwn = (line: Buffer | null) => line?.includes(ownOption) === true && line.includes("\n");
  // Most looks find nothing to do, and those work on a disk that has become read-only.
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

/** The text of the data directory's `postgresql.conf` without the guard's line. */
export function withoutGuard(base: string): string {
  return base.replace(`${OWN_LINE}\n`, "").replace(`${PLAIN_LINE}\n`, "");
}

/** The file in the data directory that this line names. */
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
