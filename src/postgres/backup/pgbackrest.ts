/**
 * Builds pgBackRest's command lines, and parses its output. The functions are pure.
 *
 * @see https://pgbackrest.org/command.html
 */
import type { TimelineId } from "../../base/ids.ts";
import { parseLsn } from "../../base/lsn.ts";
import { parseJson } from "../../base/nesting.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Backup } from "../../cluster/backup/backup.ts";
import type { BackupType, PgBackRest, RepositoryStanza } from "../../cluster/backup/backup-tool.ts";
import { type Environment, filterEnvironment, serverEnvironment } from "../../system/program.ts";
import { PRE_BACKUP_LOCATIONS_FILE } from "./backup-tablespaces.ts";

/** The keys of the annotations that guacamole gives a backup. */
export const ANNOTATION = {
  member: "guacamole-member",
  operation: "guacamole-operation",
  /**
   * The value is a comma-separated list of tablespace OIDs, or `none`. The annotation is needed because
   * `info` lists tablespaces only for one backup at a time.
   */
  tablespaces: "guacamole-tablespaces",
  /**
   * The value is `Backup.stateKeys` as a comma-separated list. The annotation is removed again unless
   * pgBackRest has reported that it copied the cluster state file.
   */
  stateKeys: "guacamole-state-keys",
} as const;

export const TYPE_OPTION: Readonly<Record<BackupType, string>> = {
  full: "full",
  differential: "diff",
  incremental: "incr",
};

/**
 * Returns a pgBackRest command line with the configuration file, stanza and repository, followed by `args`.
 * `stanza-create` and `check` do not accept a repository.
 */
export function pgbackrestCommand(tool: PgBackRest, ...args: readonly string[]): readonly string[] {
  return [
    tool.program,
    ...(tool.configFile === null ? [] : [`--config=${tool.configFile}`]),
    `--stanza=${tool.stanza}`,
    ...(tool.repository === null ? [] : [`--repo=${tool.repository}`]),
    ...args,
  ];
}

/**
 * Matches the variables for options that describe a single run, such as a cron job's backup. pgBackRest
 * ignores these options in its configuration file, but takes them from variables, and has no `--reset-` for
 * them. They would filter the list of backups, turn `expire` into a dry run, or give a restore a target.
 */
const SINGLE_RUN_VARIABLE =
  /^PGBACKREST_(?:ARCHIVE_EXPIRE_BEFORE|DETAIL_LEVEL|DRY_RUN|FORCE|OLDEST|OUTPUT|SET|TARGET(?:_\w+)?|TYPE)$/;

/** Returns the environment for guacamole's own calls of pgBackRest. */
export function pgbackrestEnvironment(
  environment: Environment,
  dataDirectory: string,
): Record<string, string> {
  const inherited = filterEnvironment(environment, (name) => !SINGLE_RUN_VARIABLE.test(name));
  return serverEnvironment(inherited, dataDirectory);
}

/**
 * Removes the warnings that pgBackRest prints about unknown options in its file or variables. It prints them
 * before it applies any log level: 2.45 to standard error, and 2.55 to standard output.
 */
export function withoutWarnings(output: string): string {
  return output.replaceAll(/^(?:P00 +)?WARN: .*\n?/gm, "");
}

/** The highest limit that pgBackRest accepts. */
const UNLIMITED_QUEUE = { PGBACKREST_ARCHIVE_PUSH_QUEUE_MAX: "4PB" };
/** Matches the options of `archive-push` and `archive-get` that are about their queues. */
const QUEUE_OPTION = / --(?:archive-async|(?:spool-path|archive-(?:push-)?queue-max)[= ][\w./-]+)(?=\s|$)/g;

/**
 * Adapts an `archive_command` so that pgBackRest stores one file at once. With `archive-push-queue-max`, it
 * would report success for a file that it has dropped. A variable can only raise that limit, and an option in
 * the command would override the variable.
 */
export function asSinglePush(command: string) {
  return { command: withoutQueueOptions(command), environment: UNLIMITED_QUEUE };
}

/** Removes the options that would make pgBackRest pass a single WAL file through a spool. */
export function withoutQueueOptions(command: string): string {
  const stripped = command.replaceAll(QUEUE_OPTION, "");
  // pgBackRest refuses `--spool-path` without `--archive-async`, so a path that stays keeps both.
  return /archive-(?:push|get)/.test(command) && !stripped.includes("--spool-path") ? stripped : command;
}

/**
 * Returns options that send errors, and nothing else, to standard error, whatever pgBackRest's configuration
 * file sets. The defaults differ between releases.
 */
export function logOptions(console: "off" | "detail"): readonly string[] {
  return [`--log-level-console=${console}`, "--log-level-stderr=error", "--no-log-timestamp"];
}

/** Returns the `info` command whose output `backupsInInfo` parses. */
export function infoCommand(tool: PgBackRest, ...options: readonly string[]): readonly string[] {
  return pgbackrestCommand(tool, ...options, ...logOptions("off"), "--output=json", "info");
}

/**
 * Returns the command whose output `whyHostCannotBackUp` parses. The command reads only pgBackRest's
 * configuration file, and contacts no repository.
 */
export function repositoryHostCommand(tool: PgBackRest): readonly string[] {
  return pgbackrestCommand(tool, "help", "backup", "repo-host");
}

/**
 * Before pgBackRest 2.55, `backup` and `expire` run only on the repository host. On any other host they fail
 * with `exitCode`.
 */
export const REMOTE_REPOSITORY_LIMITATION = {
  untilMinor: 55,
  exitCode: 72,
  why: "before 2.55, pgBackRest makes and removes backups only on its repository's host (repo-host). Install 2.55 or newer there and on the members' hosts, or run 'pgbackrest backup' there",
} as const;

/**
 * Returns why pgBackRest cannot take backups on this host, or null if no obstacle is known. pgBackRest 2.45
 * shows the `repo-host` of its first repository only.
 */
export function whyHostCannotBackUp({ repository }: PgBackRest, help: string): string | null {
  const isOld = Number(/^pgBackRest 2\.(\d+)/m.exec(help)?.[1]) < REMOTE_REPOSITORY_LIMITATION.untilMinor;
  const labels = (repository ?? 1) === 1 ? "current|  repo1" : `  repo${repository}`;
  return isOld && new RegExp(`^(?:${labels}): \\S`, "m").test(help) ? REMOTE_REPOSITORY_LIMITATION.why : null;
}

/**
 * Quotes the words as a shell command. A literal `%p` is split by quotes, so that it is not replaced as a
 * placeholder later.
 */
export function shellCommand(words: readonly string[]): string {
  const quoted = (word: string) => (/^[\w./=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  return words.map((word) => quoted(word).replaceAll("%p", "%''p")).join(" ");
}

const EXPORT_PG1_PATH = 'export PGBACKREST_PG1_PATH="$PWD"; ';
const FIXED_PG1_PATH_OPTION = / --pg1-path=(?:\/[^\s"'$`\\]*|"\/[^"$`]*")(?= )/g;

/**
 * Adapts a `restore_command` for the recovery of a copy, by setting pgBackRest's `pg1-path` to the working
 * directory. pgBackRest reads the control file in `pg1-path`. Its configuration file or the command sets that
 * path to the member's data directory, which may have no data.
 */
export function withWorkingPg1Path(command: string): string {
  return EXPORT_PG1_PATH + command.replace(EXPORT_PG1_PATH, "").replaceAll(FIXED_PG1_PATH_OPTION, "");
}

/**
 * Options that make pgBackRest restore everything into a separate directory. Its configuration file may have
 * options for in-place restores, which would write into the live WAL and tablespaces, or leave out databases.
 */
const SEPARATE_FULL_RESTORE_OPTIONS = [
  "--no-delta",
  "--no-link-all",
  "--reset-link-map",
  "--reset-tablespace-map",
  "--reset-db-include",
  "--reset-db-exclude",
];

/**
 * Options that leave the choice of the timeline and the recovery to guacamole. Without
 * `--target-timeline=current`, pgBackRest 2.55 refuses a backup that is not on the history of the archive's
 * latest timeline. That option cannot be combined with `--type=none`, so pgBackRest writes recovery settings.
 * The other two options keep values from pgBackRest's configuration file out of those settings.
 */
const NO_RECOVERY_OPTIONS = [
  "--target-timeline=current",
  "--recovery-option=restore_command=false",
  "--archive-mode=preserve",
];

function backupRestoreCommand(tool: PgBackRest, label: string): string {
  const words = pgbackrestCommand(
    tool,
    `--set=${label}`,
    ...NO_RECOVERY_OPTIONS,
    ...SEPARATE_FULL_RESTORE_OPTIONS,
    ...logOptions("off"),
  );
  const restore = `${shellCommand(words)} --pg1-path=%p --tablespace-map-all=%p.tablespaces restore`;
  // A backup that was taken by hand lacks the file `PRE_BACKUP_LOCATIONS_FILE` with the tablespace locations.
  // The file is then created from the output of `info`, which prints `NAME (OID) => DIRECTORY`.
  const info = shellCommand(pgbackrestCommand(tool, `--set=${label}`, ...logOptions("off"), "info"));
  const writeLocations = String.raw`sed -n 's/\\/&&/g; s/^ .* (\([0-9]*\)) => /\1 /p' > %p/${PRE_BACKUP_LOCATIONS_FILE}`;
  return `${restore} && { test -e %p/${PRE_BACKUP_LOCATIONS_FILE} || test ! -d %p.tablespaces || ${info} | ${writeLocations}; }`;
}

interface Status {
  readonly code: number;
  readonly message: string;
}

interface InfoBackup {
  readonly label: string;
  readonly type: string;
  readonly prior: string | null;
  /** The first and last WAL file of the backup. Both are null if the backup was taken of a stopped server. */
  readonly archive: { readonly start: string | null; readonly stop: string | null };
  /** Absent if the backup was taken by a pgBackRest release before 2.38. */
  readonly lsn?: { readonly stop: string };
  readonly timestamp: { readonly start: number; readonly stop: number };
  readonly info: { readonly size: number };
  readonly database: { readonly id: number; readonly "repo-key": number };
  /** True if the backup has pages with wrong checksums. */
  readonly error?: boolean;
  /** The files that have pages with wrong checksums. Present only with `--set`. */
  readonly "error-list"?: readonly string[];
  readonly annotation?: Readonly<Record<string, string>>;
  /** The backup's tablespaces. Present only in the output of `pgbackrest info --set`. */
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
  /** The OIDs of the backup's tablespaces, or null if this `info` output does not include them. */
  readonly tablespaces: readonly string[] | null;
  /** The files with damaged pages. Empty if this `info` output does not include them. */
  readonly damagedFiles: readonly string[];
}

/** The status codes that `info` reports for a repository. */
const [STATUS_OK, STATUS_NO_STANZA_PATH, STATUS_NO_BACKUP, STATUS_NO_STANZA_DATA] = [0, 1, 2, 3];

/**
 * Thrown if the repository lacks the stanza. A repository directory that is not mounted causes the same
 * error.
 */
export class StanzaMissing extends Error {}

/**
 * Returns the backups of the tool's repository from the output of `info --output=json`, oldest first.
 *
 * @throws {Error} if the repository cannot be read. `info` reports that in its output, and still exits with
 * code 0.
 */
export function backupsInInfo(tool: PgBackRest, output: string): readonly ListedBackup[] {
  const { stanza, key } = repositoryIn(tool, output);
  return stanza.backup
    .filter(({ database }) => database["repo-key"] === key)
    .flatMap((each) => toListedBackup({ ...tool, repository: key }, stanza, each));
}

/**
 * Returns the facts that `expire` needs: the number of full backups of any system identifier, and this
 * system's first archived, last archived and first needed WAL file.
 * @throws {Error} if the repository cannot be read.
 */
export function archiveInInfo(tool: PgBackRest, output: string, systemIdentifier: string) {
  const { stanza, key } = repositoryIn(tool, output);
  const isOurs = ({ database }: Pick<InfoBackup, "database">) =>
    database["repo-key"] === key &&
    stanza.db.some(
      (db) => db.id === database.id && db["repo-key"] === key && db["system-id"] === systemIdentifier,
    );
  const fullBackups = stanza.backup.filter(
    ({ type, database }) => type === "full" && database["repo-key"] === key,
  );
  return {
    repository: key,
    fullCount: fullBackups.length,
    firstWal: stanza.archive.find(isOurs)?.min ?? null,
    lastWal: stanza.archive.find(isOurs)?.max ?? null,
    firstNeededWal: fullBackups.find(isOurs)?.archive.start ?? null,
  };
}

/**
 * Returns the stanza from the output of `info`, and the number of the repository in use.
 * @throws {Error} if the repository lacks the stanza or cannot be read.
 */
export function repositoryIn(
  tool: PgBackRest,
  output: string,
): { readonly stanza: InfoStanza; readonly key: number } {
  const stanza = parseInfo(output).find(({ name }) => name === tool.stanza);
  const repository = stanza?.repo?.find(({ key }) => key === (tool.repository ?? key));
  if (stanza === undefined || repository === undefined)
    throw new Error(`pgBackRest's info says nothing of a repository with stanza ${tool.stanza}`);
  const { key, status } = repository;
  if (status.code === STATUS_NO_STANZA_PATH || status.code === STATUS_NO_STANZA_DATA)
    throw new StanzaMissing(
      `pgBackRest's repository ${key} has no stanza ${tool.stanza} (${status.message}): it is not mounted, or the stanza is not created yet`,
    );
  if (status.code !== STATUS_OK && status.code !== STATUS_NO_BACKUP)
    throw new Error(`pgBackRest cannot read repository ${key}: ${shortenPgbackrestError(status.message)}`);
  return { stanza, key };
}

/**
 * Returns the state of the stanza in each repository, from the output of an `info` without `--repo`.
 * @throws {Error} if the output lists no repository.
 */
export function stanzasInInfo(tool: PgBackRest, output: string): readonly RepositoryStanza[] {
  const { repo = [], db = [] } = parseInfo(output).find(({ name }) => name === tool.stanza) ?? {};
  if (repo.length === 0)
    throw new Error(`pgBackRest's info says nothing of a repository with stanza ${tool.stanza}`);
  return repo.map(({ key, status }) => {
    if (status.code === STATUS_NO_STANZA_PATH || status.code === STATUS_NO_STANZA_DATA)
      return { key, system: null };
    const newest = db.filter((each) => each["repo-key"] === key).sort((one, other) => other.id - one.id)[0];
    return (status.code === STATUS_OK || status.code === STATUS_NO_BACKUP) && newest !== undefined
      ? { key, system: newest["system-id"] }
      : {
          key,
          system: null,
          problem: `pgBackRest cannot read repository ${key}: ${shortenPgbackrestError(status.message)}`,
        };
  });
}

/**
 * Shortens an error message of pgBackRest. After a refusal by an object store, pgBackRest prints the entire
 * request and response, of which only the store's error code adds anything to the first line.
 */
export function shortenPgbackrestError(message: string): string {
  // The rest of this message is garbage that results from decrypting the file with the wrong key.
  if (/^\[(?:Crypto|Format)Error\] unable to load info file/.test(message))
    return "its info file cannot be decrypted: repo-cipher-pass or repo-cipher-type is wrong, or the file is damaged";
  const [first = "", ...parts] = message.split(/:?\n\*\*\* /);
  const code = /<Code>(\w+)</.exec(parts.join())?.[1];
  return code === undefined ? first : `${first}: ${code}`;
}

function parseInfo(output: string): readonly InfoStanza[] {
  // System identifiers are turned into strings, because they have more digits than a JavaScript number can
  // hold. Control characters are replaced, because a wrong passphrase puts raw bytes into a message.
  const text = withoutWarnings(output).replaceAll(/\p{Cc}/gu, " ");
  const info = parseJson(text.replace(/(?<=[{,]"system-id":)\d+/g, '"$&"'));
  if (!Array.isArray(info)) throw new Error("pgBackRest's info is not a list of stanzas");
  return info;
}

/**
 * Converts one backup from the output of `info`. Returns an empty list for a backup of a stopped server,
 * because pgBackRest does not report where its WAL starts.
 */
function toListedBackup(tool: PgBackRest, { db }: InfoStanza, entry: InfoBackup): readonly ListedBackup[] {
  const { label, prior, archive, timestamp, database, annotation = {} } = entry;
  if (archive.start === null || archive.stop === null) return [];
  const lsn = parseLsn(entry.lsn?.stop ?? "");
  const timeline: TimelineId = timelineOfWal(archive.stop);
  const system = db.find((each) => each.id === database.id && each["repo-key"] === tool.repository);
  const stateKeys = annotation[ANNOTATION.stateKeys]?.split(",");
  const backup: Backup = {
    name: label,
    member: annotation[ANNOTATION.member] ?? "",
    startedAtMs: timestamp.start * 1_000,
    // pgBackRest truncates the stop time to seconds. It is rounded up, because no moment before the end of
    // the backup can be restored.
    endedAtMs: (timestamp.stop + 1) * 1_000,
    startWal: archive.start,
    ...(lsn.ok ? { end: { timeline, lsn: lsn.value } } : {}),
    bytes: entry.info.size,
    isVerified: entry.error === false,
    ...(entry.error === true ? { hasDamagedPages: true } : {}),
    ...(system === undefined ? {} : { systemIdentifier: system["system-id"] }),
    type: entry.type === "full" ? "full" : entry.type === "diff" ? "differential" : "incremental",
    ...(prior === null ? {} : { prior }),
    // guacamole decides whether a backup with damaged pages is used, but pgBackRest 2.60 would refuse to
    // restore it. The check is turned off by an environment variable, because earlier releases fail on the
    // equivalent option.
    command: `${entry.error ? "PGBACKREST_CHECKSUM_PAGE_ERROR=n " : ""}${backupRestoreCommand(tool, label)}`,
    ...(stateKeys === undefined ? {} : { stateKeys }),
  };
  const annotatedOids = annotation[ANNOTATION.tablespaces]?.split(",").filter((oid) => oid !== "none");
  const reportedOids =
    entry.tablespace === undefined ? null : (entry.tablespace ?? []).map(({ oid }) => `${oid}`);
  return [
    { backup, tablespaces: reportedOids ?? annotatedOids ?? null, damagedFiles: entry["error-list"] ?? [] },
  ];
}

/**
 * Extracts the percentage copied or the backup's label from a line of `backup --log-level-console=detail`.
 */
export function parseBackupLine(line: string): { readonly percent?: number; readonly label?: string } {
  const label = /INFO: new backup label = (\S+)$/.exec(line)?.[1];
  if (label !== undefined) return { label };
  const percent = /DETAIL: .*[(,] ?[\d.]+[KMGT]?B, ([\d.]+)%\)/.exec(line)?.[1];
  return percent === undefined ? {} : { percent: Number(percent) };
}

/**
 * Returns the directory of the repository from the first log line of `backup`, which lists the options.
 * Returns null if the repository is not on this host, or for any other line.
 */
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

/**
 * Returns the time at which a backup started, from its label, which is in this host's local time. Returns
 * null if the text is not a label.
 */
export function startTimeOfLabel(label: string): number | null {
  const time = /^(?:\d{8}-\d{6}F_(?=.*[DI]$))?(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d)[FDI]$/.exec(label);
  if (time === null) return null;
  const [, year, month, day, ...clock] = time;
  return new Date(`${year}-${month}-${day}T${clock.join(":")}`).getTime();
}

/** Whether every repository in the output of `info` has a cipher. */
export function areRepositoriesEncrypted(tool: PgBackRest, output: string): boolean {
  const { repo = [] } = parseInfo(output).find(({ name }) => name === tool.stanza) ?? {};
  return repo.every(({ cipher }) => cipher !== "none");
}
