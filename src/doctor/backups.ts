import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { backupToolForCommand } from "../cluster/backup/archive-setting.ts";
import type { BackupTool, PgBackRest } from "../cluster/backup/backup-tool.ts";
import type { PostgresConfig } from "../config/config.ts";
import { fileWithPlaceholderPassphrase } from "../config/placeholder.ts";
import {
  backupsInInfo,
  infoCommand,
  pgbackrestCommand,
  pgbackrestEnvironment,
  repositoryHostCommand,
  StanzaMissing,
  shellCommand,
  whyHostCannotBackUp,
} from "../postgres/backup/pgbackrest.ts";
import { runBlocking } from "../system/program.ts";
import { asSystemUser } from "../system/system-user.ts";
import { STORAGE_ACCESS_MS_MAX, whyNotWritable } from "../system/write-access.ts";
import { readRecordedParameters } from "./archive.ts";

/**
 * Checks whether PostgreSQL's system user can access the backup storage. A member also runs without that
 * access, so a failure is reported as `doubtful`, not as `wrong`.
 */
export function examineBackups(postgres: PostgresConfig): readonly HostFinding[] {
  const recorded = readRecordedParameters(postgres);
  const tool = backupToolForCommand(
    postgres.backupTool,
    (recorded.ok && recorded.value["archive_command"]) || "",
  );
  if (tool === null) return [];
  const problem =
    tool.kind === "pg_basebackup"
      ? whyNotWritable(tool.directory, postgres.user)
      : whyRepositoryUnusable(tool, postgres);
  const hint =
    problem instanceof StanzaMissing
      ? "In a new cluster 'guacamole backup set --archive-stanza NAME' creates the stanza. Otherwise check that the repository is mounted."
      : "No backup can be made on this host until that is fixed.";
  const subject = "backups";
  return [
    problem === null
      ? { subject, state: "good", detail: describeTool(tool), hint: null }
      : { subject, state: "doubtful", detail: messageOf(problem), hint },
    ...(tool.kind === "pgbackrest" && problem === null ? examineOptions(tool, postgres) : []),
    ...(tool.kind === "pgbackrest" ? examinePassphrase(tool, postgres) : []),
  ];
}

function examinePassphrase(tool: PgBackRest, { dataDir, user }: PostgresConfig): readonly HostFinding[] {
  const file = fileWithPlaceholderPassphrase(tool);
  if (file === null) return [];
  const options = [`--pg1-path=${dataDir}`, "--no-online", "stanza-create"];
  const create = shellCommand(pgbackrestCommand({ ...tool, repository: null }, ...options));
  const detail = `the passphrase in ${file} is the manual's placeholder, so it protects no backup`;
  const hint = `On every host, set it to the same output of 'openssl rand -hex 32'. A repository that is in use cannot change its passphrase: also set its path to a new directory, run '${create}' once as ${user}, and then 'guacamole backup create'. Earlier backups need the former two settings; delete them when you can do without them.`;
  return [{ subject: "backups", state: "doubtful", detail, hint }];
}

function describeTool(tool: BackupTool): string {
  return tool.kind === "pg_basebackup"
    ? `pg_basebackup, into ${tool.directory}`
    : `pgBackRest can read the stanza ${tool.stanza}`;
}

function whyRepositoryUnusable(tool: PgBackRest, postgres: PostgresConfig): string | StanzaMissing | null {
  try {
    const info = runPgBackRest(infoCommand(tool), postgres);
    if (!info.ok) return info.error;
    backupsInInfo(tool, info.value);
    const help = runPgBackRest(repositoryHostCommand(tool), postgres);
    return help.ok ? whyHostCannotBackUp(tool, help.value) : help.error;
  } catch (error) {
    return error instanceof StanzaMissing ? error : messageOf(error);
  }
}

/**
 * The kinds of `repo-retention-*` options. Any one of them is enough to make pgBackRest's `expire` remove
 * something.
 */
const RETENTION_KINDS = ["full", "diff", "archive"];
/** Matches the paths in a data directory that hold PostgreSQL's data, which its logs do not. */
const DATA_PATH = /^(?:base|global|PG_VERSION|pg_(?!log\b)\w+)(?:\/|$)/;

/** With this option, pgBackRest reports a backlog of WAL as archived, and drops it. */
const QUEUE_MAX = "archive-push-queue-max";

/** Checks pgBackRest's configuration for options that lose data: `exclude`, `QUEUE_MAX` and retention. */
function examineOptions(tool: PgBackRest, postgres: PostgresConfig): readonly HostFinding[] {
  const doubtfulFinding = (detail: string, hint: string | null) =>
    ({ subject: "backups", state: "doubtful", detail, hint }) as const;
  const repository = `repo${tool.repository ?? 1}`;
  const values = new Map<string, string>();
  const retentionQueries = ["backup", "expire"].flatMap((command) =>
    RETENTION_KINDS.map((kind) => [command, `repo-retention-${kind}`] as const),
  );
  for (const [command, option] of [
    ["backup", "exclude"] as const,
    ["archive-push", QUEUE_MAX] as const,
    ...retentionQueries,
  ]) {
    // `pgbackrest help` shows an option's effective value, whichever file, section or variable sets it.
    const help = runPgBackRest(pgbackrestCommand(tool, "help", command, option), postgres);
    if (!help.ok) return [doubtfulFinding(`pgBackRest's ${option} is not known: ${help.error}`, null)];
    const value = currentValueIn(help.value, option.startsWith("repo") ? repository : null);
    if (value !== null) values.set(option.replace("repo", repository), value);
  }
  const excluded = (values.get("exclude")?.split(", ") ?? []).filter((path) => DATA_PATH.test(path));
  const retention = [...values].flatMap(([option, value]) =>
    option.startsWith("repo") ? `${option}=${value}` : [],
  );
  const exclusionFinding = doubtfulFinding(
    `pgBackRest's configuration excludes ${excluded.join(", ")}: backups succeed, and lack that data`,
    "Remove these 'exclude' options, and take a full backup.",
  );
  const retentionFinding = doubtfulFinding(
    `pgBackRest's configuration has ${retention.join(", ")}: a 'pgbackrest backup' or 'expire' run outside guacamole would remove backups and WAL that guacamole would keep`,
    "Remove these options, and set the retention with 'guacamole backup set --keep DURATION'.",
  );
  const queueFinding = doubtfulFinding(
    `pgBackRest's configuration has ${QUEUE_MAX}: when the archive falls behind, WAL is dropped, and no earlier backup can be recovered past the gap`,
    "Remove this option. guacamole warns of a backlog and of a disk that fills.",
  );
  return [
    ...(values.has(QUEUE_MAX) ? [queueFinding] : []),
    ...(excluded.length > 0 ? [exclusionFinding] : []),
    ...(retention.length > 0 ? [retentionFinding] : []),
  ];
}

/**
 * Extracts the current value from pgBackRest's help for one option. Newer releases print a line for each
 * repository, and 2.45 prints only the value of the first repository.
 */
function currentValueIn(help: string, repository: string | null): string | null {
  const [, singleValue = "", repositoryLines = ""] = /^current:(.*)((?:\n {2}.*)*)/m.exec(help) ?? [];
  if (singleValue !== "") return repository === null || repository === "repo1" ? singleValue.trim() : null;
  return new RegExp(`^ {2}${repository}: (.+)`, "m").exec(repositoryLines)?.[1] ?? null;
}

/** Runs pgBackRest as PostgreSQL's system user. */
function runPgBackRest(
  commandLine: readonly string[],
  { user, dataDir }: PostgresConfig,
): Result<string, string> {
  const command = asSystemUser(user, commandLine);
  if (!command.ok) return command;
  const environment = pgbackrestEnvironment(process.env, dataDir);
  const result = runBlocking(command.value, {
    environment,
    directory: "/",
    deadlineMs: STORAGE_ACCESS_MS_MAX,
  });
  if (result.ok) return ok(result.value.stdout);
  return err(
    result.error.hasTimedOut ? "pgBackRest's repository does not answer" : result.error.stderr.trim(),
  );
}
