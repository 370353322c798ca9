/**
 * pgBackRest's command lines, and what its `info` says. Pure.
 *
 * @see https://pgbackrest.org/command.html
 */
import type { TimelineId } from "../../base/ids.ts";
import { parseLsn } from "../../base/lsn.ts";
import { parseJson } from "../../base/nesting.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { BackupType, PgBackRest, RepositoryStanza } from "../../cluster/backup/backup-tool.ts";
import { NOTED_HOMES } from "./backup-tablespaces.ts";

/** The keys of the annotations that guacamole gives a backup. */
export const ANNOTATION = {
  member: "guacamole-member",
  operation: "guacamole-operation",
  /** OIDs with commas between them, or `none`. `info` has them only for one backup at a time. */
  tablespaces: "guacamole-tablespaces",
  /** As in `Backup`, with commas between them. It stays only if pgBackRest has said that it copied the file. */
  stateKeys: "guacamole-state-keys",
} as const;

export const TYPE_OPTION: Readonly<Record<BackupType, string>> = {
  full: "full",
  differential: "diff",
  incremental: "incr",
};

/** The program with the host's file, stanza and repository, and then `args`. `stanza-create` and `check` take no repository. */
export function pgbackrestCommand(tool: PgBackRest, ...args: readonly string[]): readonly string[] {
  return [
    tool.program,
    ...(tool.configFile === null ? [] : [`--config=${tool.configFile}`]),
    `--stanza=${tool.stanza}`,
    ...(tool.repository === null ? [] : [`--repo=${tool.repository}`]),
    ...args,
  ];
}

/** Whatever the host's file says: errors go to standard error, and nothing else does. Releases differ in that. */
export function logOptions(console: "off" | "detail"): readonly string[] {
  return [`--log-level-console=${console}`, "--log-level-stderr=error", "--no-log-timestamp"];
}

/** Its output is for `backupsInInfo`. */
export function infoCommand(tool: PgBackRest, ...options: readonly string[]): readonly string[] {
  return pgbackrestCommand(tool, ...options, ...logOptions("off"), "--output=json", "info");
}

/** Its output is for `whyNoBackups`. It reads the host's file, and asks no repository. */
export function repositoryHostCommand(tool: PgBackRest): readonly string[] {
  return pgbackrestCommand(tool, "help", "backup", "repo-host");
}

/** Before 2.55, `backup` and `expire` run only on the repository's host. Elsewhere they end with this exit code. */
export const ON_OTHER_HOST = {
  untilMinor: 55,
  exitCode: 72,
  why: "before 2.55, pgBackRest makes and removes backups only on its repository's host (repo-host). Install 2.55 or newer there and on the members' hosts, or run 'pgbackrest backup' there",
} as const;

/** Null: nothing is known against backups on this host. Release 2.45 tells the host of its first repository only. */
export function whyNoBackups({ repository }: PgBackRest, help: string): string | null {
  const isOld = Number(/^pgBackRest 2\.(\d+)/.exec(help)?.[1]) < ON_OTHER_HOST.untilMinor;
  const labels = (repository ?? 1) === 1 ? "current|  repo1" : `  repo${repository}`;
  return isOld && new RegExp(`^(?:${labels}): \\S`, "m").test(help) ? ON_OTHER_HOST.why : null;
}

/** The words as a command of the shell, in which no `%p` is left to be replaced. */
export function shellCommand(words: readonly string[]): string {
  const quoted = (word: string) => (/^[\w./=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  return words.map((word) => quoted(word).replaceAll("%p", "%''p")).join(" ");
}

const OWN_DIRECTORY = 'export PGBACKREST_PG1_PATH="$PWD"; ';
const FIXED_PATH = / --pg1-path=(?:\/[^\s"'$`\\]*|"\/[^"$`]*")(?= )/g;

/**
 * A `restore_command` for the recovery of a copy. pgBackRest reads the control file in `pg1-path`, which its own file or the command sets to the
 * member's data directory, and there may be no data.
 */
export function inOwnDirectory(command: string): string {
  return OWN_DIRECTORY + command.replace(OWN_DIRECTORY, "").replaceAll(FIXED_PATH, "");
}

/** The host's file may have options for restores in place. They would write into the live WAL and tablespaces, or leave databases out. */
const WHOLE_AND_APART = [
  "--no-delta",
  "--no-link-all",
  "--reset-link-map",
  "--reset-tablespace-map",
  "--reset-db-include",
  "--reset-db-exclude",
];

/**
 * guacamole chooses the timeline and recovers the copy. Unless told `current`, pgBackRest 2.55 refuses a backup that is not on the history of the
 * archive's latest timeline. That option excludes `--type=none`, so recovery settings are written: the other two keep the host's file out of them.
 */
const NO_RECOVERY = [
  "--target-timeline=current",
  "--recovery-option=restore_command=false",
  "--archive-mode=preserve",
];

function restoreCommand(tool: PgBackRest, label: string): string {
  const words = pgbackrestCommand(tool, `--set=${label}`, ...NO_RECOVERY, ...WHOLE_AND_APART);
  const restore = `${shellCommand(words)} --pg1-path=%p --tablespace-map-all=%p.tablespaces restore`;
  // A backup that was made by hand has no such file, but `info` prints `NAME (OID) => DIRECTORY`.
  const info = shellCommand(pgbackrestCommand(tool, `--set=${label}`, ...logOptions("off"), "info"));
  const homes = String.raw`sed -n 's/\\/&&/g; s/^ .* (\([0-9]*\)) => /\1 /p' > %p/${NOTED_HOMES}`;
  return `${restore} && { test -e %p/${NOTED_HOMES} || test ! -d %p.tablespaces || ${info} | ${homes}; }`;
}

interface Status {
  readonly code: number;
  readonly message: string;
}

interface InfoBackup {
  readonly label: string;
  readonly type: string;
  readonly prior: string | null;
  /** Null: it was made of a stopped server. */
  readonly archive: { readonly start: string | null; readonly stop: string | null };
  /** Absent: made by a release before 2.38. */
  readonly lsn?: { readonly stop: string };
  readonly timestamp: { readonly start: number; readonly stop: number };
  readonly info: { readonly size: number };
  readonly database: { readonly id: number; readonly "repo-key": number };
  /** Pages with wrong checksums were found. */
  readonly error?: boolean;
  /** The files with those pages. Only with `--set`. */
  readonly "error-list"?: readonly string[];
  readonly annotation?: Readonly<Record<string, string>>;
  /** Only with `--set`. */
  readonly tablespace?: readonly { readonly oid: number }[] | null;
}

interface InfoStanza {
  readonly name: string;
  readonly status: Status;
  readonly repo?: readonly { readonly key: number; readonly status: Status; readonly cipher: string }[];
  readonly db: readonly { readonly id: number; readonly "repo-key": number; readonly "system-id": string }[];
  readonly backup: readonly InfoBackup[];
  readonly archive: readonly {
    readonly database: InfoBackup["database"];
    readonly min: string | null;
    readonly max: string | null;
  }[];
}

export interface ListedBackup {
  readonly backup: Backup;
  /** The OIDs. Null: this answer does not say. */
  readonly tablespaces: readonly string[] | null;
  /** Those with damaged pages, if this answer says. */
  readonly damagedFiles: readonly string[];
}

/** The codes of a repository's status. */
const [FINE, NO_STANZA_PATH, NO_BACKUP, NO_STANZA_DATA] = [0, 1, 2, 3];

/** The repository has no such stanza. A directory that is not mounted looks the same. */
export class StanzaMissing extends Error {}

/**
 * The backups of the tool's repository in the output of `info --output=json`, oldest first.
 *
 * @throws {Error} if the repository cannot be read, which `info` reports with exit code 0.
 */
export function backupsInInfo(tool: PgBackRest, output: string): readonly ListedBackup[] {
  const { stanza, key } = repositoryIn(tool, output);
  return stanza.backup
    .filter(({ database }) => database["repo-key"] === key)
    .flatMap((each) => listed({ ...tool, repository: key }, stanza, each));
}

/** What `expire` goes by: the number of full backups of any system, and this system's first and last WAL. @throws {Error} as `backupsInInfo`. */
export function archiveInInfo(tool: PgBackRest, output: string, systemIdentifier: string) {
  const { stanza, key } = repositoryIn(tool, output);
  const isOurs = ({ database }: Pick<InfoBackup, "database">) =>
    database["repo-key"] === key &&
    stanza.db.some(
      (db) => db.id === database.id && db["repo-key"] === key && db["system-id"] === systemIdentifier,
    );
  const fulls = stanza.backup.filter(({ type, database }) => type === "full" && database["repo-key"] === key);
  return {
    repository: key,
    fullCount: fulls.length,
    firstWal: stanza.archive.find(isOurs)?.min ?? null,
    lastWal: stanza.archive.find(isOurs)?.max ?? null,
    firstNeededWal: fulls.find(isOurs)?.archive.start ?? null,
  };
}

/** The stanza, and the number of the repository that is used. @throws {Error} as `backupsInInfo`. */
export function repositoryIn(
  tool: PgBackRest,
  output: string,
): { readonly stanza: InfoStanza; readonly key: number } {
  const stanza = parseInfo(output).find(({ name }) => name === tool.stanza);
  const repository = stanza?.repo?.find(({ key }) => key === (tool.repository ?? key));
  if (stanza === undefined || repository === undefined)
    throw new Error(`pgBackRest's info says nothing of a repository with stanza ${tool.stanza}`);
  const { key, status } = repository;
  if (status.code === NO_STANZA_PATH || status.code === NO_STANZA_DATA)
    throw new StanzaMissing(
      `pgBackRest's repository ${key} has no stanza ${tool.stanza} (${status.message}): it is not mounted, or the stanza is not created yet`,
    );
  if (status.code !== FINE && status.code !== NO_BACKUP)
    throw new Error(`pgBackRest cannot read repository ${key}: ${withoutHeaders(status.message)}`);
  return { stanza, key };
}

/** Each repository in the output of an `info` without `--repo`. @throws {Error} if it names none. */
export function stanzasInInfo(tool: PgBackRest, output: string): readonly RepositoryStanza[] {
  const { repo = [], db = [] } = parseInfo(output).find(({ name }) => name === tool.stanza) ?? {};
  if (repo.length === 0)
    throw new Error(`pgBackRest's info says nothing of a repository with stanza ${tool.stanza}`);
  return repo.map(({ key, status }) => {
    if (status.code === NO_STANZA_PATH || status.code === NO_STANZA_DATA) return { key, system: null };
    const newest = db.filter((each) => each["repo-key"] === key).sort((one, other) => other.id - one.id)[0];
    return (status.code === FINE || status.code === NO_BACKUP) && newest !== undefined
      ? { key, system: newest["system-id"] }
      : {
          key,
          system: null,
          problem: `pgBackRest cannot read repository ${key}: ${withoutHeaders(status.message)}`,
        };
  });
}

/** After a refusal by an object store, pgBackRest prints all of the request and the answer. Only the store's code says more than the first line. */
export function withoutHeaders(message: string): string {
  // The rest is what the wrong key has made of the file.
  if (/^\[(?:Crypto|Format)Error\] unable to load info file/.test(message))
    return "its info file cannot be decrypted: repo-cipher-pass or repo-cipher-type is wrong, or the file is damaged";
  const [first = "", ...parts] = message.split(/:?\n\*\*\* /);
  const code = /<Code>(\w+)</.exec(parts.join())?.[1];
  return code === undefined ? first : `${first}: ${code}`;
}

function parseInfo(output: string): readonly InfoStanza[] {
  // A system identifier has more digits than a number keeps. A message may have raw bytes, as a wrong passphrase makes them.
  const info = parseJson(output.replaceAll(/\p{Cc}/gu, " ").replace(/(?<=[{,]"system-id":)\d+/g, '"$&"'));
  if (!Array.isArray(info)) throw new Error("pgBackRest's info is not a list of stanzas");
  return info;
}

/** None for a backup of a stopped server: it does not say where its WAL begins. */
function listed(tool: PgBackRest, { db }: InfoStanza, told: InfoBackup): readonly ListedBackup[] {
  const { label, prior, archive, timestamp, database, annotation = {} } = told;
  if (archive.start === null || archive.stop === null) return [];
  const lsn = parseLsn(told.lsn?.stop ?? "");
  const timeline: TimelineId = timelineOfWal(archive.stop);
  const system = db.find((each) => each.id === database.id && each["repo-key"] === tool.repository);
  const stateKeys = annotation[ANNOTATION.stateKeys]?.split(",");
  const backup: Backup = {
    name: label,
    member: annotation[ANNOTATION.member] ?? "",
    startedAtMs: timestamp.start * 1_000,
    // pgBackRest cuts the fraction off, and no moment before the end can be restored.
    endedAtMs: (timestamp.stop + 1) * 1_000,
    startWal: archive.start,
    ...(lsn.ok ? { end: { timeline, lsn: lsn.value } } : {}),
    bytes: told.info.size,
    isVerified: told.error === false,
    ...(told.error === true ? { hasDamagedPages: true } : {}),
    ...(system === undefined ? {} : { systemIdentifier: system["system-id"] }),
    type: told.type === "full" ? "full" : told.type === "diff" ? "differential" : "incremental",
    ...(prior === null ? {} : { prior }),
    // guacamole decides whether a backup with damaged pages is used, and 2.60 would refuse it. Earlier releases fail on that option, but not on its variable.
    command: `${told.error ? "PGBACKREST_CHECKSUM_PAGE_ERROR=n " : ""}${restoreCommand(tool, label)}`,
    ...(stateKeys === undefined ? {} : { stateKeys }),
  };
  const noted = annotation[ANNOTATION.tablespaces]?.split(",").filter((oid) => oid !== "none");
  const detailed = told.tablespace === undefined ? null : (told.tablespace ?? []).map(({ oid }) => `${oid}`);
  return [{ backup, tablespaces: detailed ?? noted ?? null, damagedFiles: told["error-list"] ?? [] }];
}

/** What a line of `backup --log-level-console=detail` says: the percentage that is copied, or the label. */
export function parseBackupLine(line: string): { readonly percent?: number; readonly label?: string } {
  const label = /INFO: new backup label = (\S+)$/.exec(line)?.[1];
  if (label !== undefined) return { label };
  const percent = /DETAIL: .*[(,] ?[\d.]+[KMGT]?B, ([\d.]+)%\)/.exec(line)?.[1];
  return percent === undefined ? {} : { percent: Number(percent) };
}

/** The directory of a repository on this host, by the line with which `backup` begins. Null: it is elsewhere, or that is another line. */
export function localRepositoryIn(line: string, repository: number): string | null {
  if (!line.includes("INFO: backup command begin")) return null;
  const option = (name: string) => {
    const found = new RegExp(
      ` (?:"--repo${repository}-${name}=([^"]*)"|--repo${repository}-${name}=(?:"([^"]*)"|(\\S+)))`,
    ).exec(line);
    return found?.[1] ?? found?.[2] ?? found?.[3];
  };
  const isLocal = option("host") === undefined && ["posix", "cifs"].includes(option("type") ?? "posix");
  return isLocal ? (option("path") ?? "/var/lib/pgbackrest") : null;
}

/** When a backup began, by its label, which is in this host's time. Null: that is no label. */
export function beginOfLabel(label: string): number | null {
  const time = /^(?:\d{8}-\d{6}F_(?=.*[DI]$))?(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d)[FDI]$/.exec(label);
  if (time === null) return null;
  const [, year, month, day, ...clock] = time;
  return new Date(`${year}-${month}-${day}T${clock.join(":")}`).getTime();
}

/** Whether every repository in the output of `info` has a cipher. */
export function areEncrypted(tool: PgBackRest, output: string): boolean {
  const { repo = [] } = parseInfo(output).find(({ name }) => name === tool.stanza) ?? {};
  return repo.every(({ cipher }) => cipher !== "none");
}
