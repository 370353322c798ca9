/** The spec's section `backups`: the schedule, the retention and restore tests. */

import { type Static, t } from "elysia";
import { formatDuration, parseDuration } from "../../base/duration.ts";
import { whyScheduleIsInvalid, whyTimeZoneIsInvalid } from "../../base/schedule.ts";
import type { BackupsSpec, Retention } from "../../cluster/backup/backups-spec.ts";
import { TRY_BACKUP_TOOL } from "../../cluster/backup/calls.ts";
import { KEYS_MAX, PUBLIC_KEY } from "../../cluster/backup/state-keys.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";
import { conflictingValueProblem, type SpecCall, section } from "../spec/section.ts";
import { ArchiveSettingSchema } from "./archive-setting.ts";

const singleLine = (description: string) => t.String({ pattern: ONE_LINE, maxLength: 200, description });

const RestoreTestCheckSchema = t.Object(
  {
    database: t.String({
      pattern: ONE_LINE,
      maxLength: 63,
      description: "The database in which the query runs",
    }),
    sql: t.String({
      minLength: 1,
      maxLength: 4_000,
      pattern: "^[^\\u0000]*$",
      description: "A query that must return true, in one row with one column",
    }),
  },
  NO_EXTRA_PROPERTIES,
);

export const PublicKeySchema = t.String({
  pattern: PUBLIC_KEY.source,
  description: "A public key of `guacamole backup key create`",
});

export const RetentionSchema = t.Object(
  {
    window: t.Optional(
      singleLine("The recovery window to keep for point-in-time recovery (PITR), such as `14d`"),
    ),
    fullBackups: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: 10_000,
        description: "The number of most recent full backups to keep",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    description:
      "The retention policy. Backups and WAL that neither field needs are removed. Default: all are kept",
  },
);

export const BackupPolicySchema = t.Object(
  {
    archive: t.Optional(ArchiveSettingSchema),
    schedule: t.Optional(
      t.Object(
        {
          full: t.Optional(singleLine("Schedule for full backups: a crontab expression, or `every 6h`")),
          differential: t.Optional(
            singleLine(
              "Schedule for differential backups, which hold the changes since the last full backup",
            ),
          ),
          incremental: t.Optional(
            singleLine("Schedule for incremental backups, which hold the changes since the last backup"),
          ),
        },
        {
          ...NO_EXTRA_PROPERTIES,
          description: "The backup schedule. `pg_basebackup` takes only full backups",
        },
      ),
    ),
    timeZone: t.Optional(singleLine("Time zone of the schedules, such as `Europe/Berlin`. Default: UTC")),
    retention: t.Optional(RetentionSchema),
    rehearsal: t.Optional(
      t.Object(
        {
          schedule: t.Optional(singleLine("Schedule for restore tests of the newest backup")),
          checks: t.Optional(
            t.Array(RestoreTestCheckSchema, {
              maxItems: 32,
              description: "Queries to run on the restored copy",
            }),
          ),
        },
        { ...NO_EXTRA_PROPERTIES, description: "Restore tests" },
      ),
    ),
    cloneFrom: t.Optional(
      t.Union([t.Literal("primary"), t.Literal("backup")], {
        description:
          "`backup`: a clone starts from the newest backup, if a suitable one exists. Default: `primary`",
      }),
    ),
    publicKeys: t.Optional(
      t.Array(PublicKeySchema, {
        maxItems: KEYS_MAX,
        uniqueItems: true,
        description: "Each backup includes the cluster state, encrypted for these keys. Default: no keys",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "BackupPolicy",
    description: "WAL archiving, backup schedule, retention and restore tests",
  },
);

export type BackupPolicy = Static<typeof BackupPolicySchema>;

/**
 * The section needs the scope `admin`, because a retention removes backups, and the queries of a restore test
 * can read all data.
 */
export const backups = section("backups", {
  scope: "admin",
  schema: orNull(BackupPolicySchema),
  show: describeBackupPolicy,
  read: backupsFrom,
  checkOnServers: async (target, call) => ({
    notices: [...(await pgBackRestNotices(target, call)), ...scheduleNotices(target, call.snapshot)],
  }),
});

/**
 * Returns notices about the hosts on which pgBackRest cannot take backups. A host that does not answer is not
 * named: its first backup reveals any problem.
 */
async function pgBackRestNotices(
  { backups }: ClusterSpec,
  { ports, snapshot }: SpecCall,
): Promise<readonly string[]> {
  if (backups?.schedule === undefined && backups?.retention === undefined) return [];
  const hosts = snapshot.state.members.filter(
    ({ id }) => statusOf(snapshot, id)?.backupTool === "pgbackrest",
  );
  const answers = await Promise.all(
    hosts.map(async ({ id, name }) => {
      const answer = await ports.ask(id, TRY_BACKUP_TOOL, null);
      return answer.ok && answer.value !== null ? [{ name, why: answer.value }] : [];
    }),
  );
  return [...Map.groupBy(answers.flat(), ({ why }) => why)].map(
    ([why, unableHosts]) =>
      `No backups can be made on ${unableHosts.map(({ name }) => name).join(", ")}: ${why}.`,
  );
}

/**
 * Returns notices about a backup schedule that cannot work fully yet. They are not errors, because a spec may
 * be applied before the hosts are ready.
 */
function scheduleNotices(target: ClusterSpec, snapshot: ClusterSnapshot): readonly string[] {
  const { schedule } = target.backups ?? {};
  if (schedule === undefined) return [];
  const hostsWith = (tool: string) =>
    snapshot.state.members
      .flatMap(({ id, name }) => (statusOf(snapshot, id)?.backupTool === tool ? [name] : []))
      .join(", ");
  const [hostsWithoutTool, baseBackupHosts] = [hostsWith("none"), hostsWith("pg_basebackup")];
  return [
    hostsWithoutTool === ""
      ? []
      : `No backups can be made on ${hostsWithoutTool}: guacamole.toml there has neither postgres.backup-dir nor backup.tool.`,
    baseBackupHosts === "" || Object.keys(schedule).length === 1
      ? []
      : `Each backup on ${baseBackupHosts} is a full backup, because that host uses pg_basebackup.`,
    restoreCommandOf(target) === ""
      ? "No backup can be restored or tested until WAL is archived and restore_command is set."
      : [],
  ].flat();
}

export function describeBackupPolicy({
  retention,
  rehearsal,
  publicKeys = [],
  ...rest
}: BackupsSpec): BackupPolicy {
  const { windowMs, ...count } = retention ?? {};
  const { checks, ...testSchedule } = rehearsal ?? {};
  return withoutEmpty({
    ...rest,
    retention: { ...(windowMs === undefined ? {} : { window: formatDuration(windowMs) }), ...count },
    rehearsal: { ...testSchedule, ...(checks === undefined ? {} : { checks: [...checks] }) },
    publicKeys: [...publicKeys],
  });
}

/**
 * Converts the API's document into the stored section. Returns null if nothing is set. `archive` is dropped,
 * because it is stored as PostgreSQL parameters.
 * @throws {ApiProblem} 422
 */
export function backupsFrom({
  archive: _archive,
  retention = {},
  rehearsal = {},
  ...rest
}: BackupPolicy): BackupsSpec | null {
  const { schedule = {}, timeZone } = rest;
  for (const [type, text] of Object.entries(schedule)) requireSchedule(`backups.schedule.${type}`, text);
  if (rehearsal.schedule !== undefined) requireSchedule("backups.rehearsal.schedule", rehearsal.schedule);
  if (timeZone !== undefined) requireTimeZone("backups.timeZone", timeZone);
  if (schedule.full === undefined && Object.keys(schedule).length > 0)
    throw conflictingValueProblem(
      "backups.schedule",
      "it needs 'full': the other backups build on a full one",
    );
  const spec = withoutEmpty({
    ...rest,
    retention: retentionFrom(retention),
    rehearsal: withoutEmpty(rehearsal),
  });
  return Object.keys(spec).length === 0 ? null : spec;
}

/** Converts the API's retention into the stored form. @throws {ApiProblem} 422 */
export function retentionFrom({ window, fullBackups }: Static<typeof RetentionSchema>): Retention {
  const count = fullBackups === undefined ? {} : { fullBackups };
  if (window === undefined) return count;
  const parsed = parseDuration(window);
  if (!parsed.ok) throw conflictingValueProblem("backups.retention.window", parsed.error);
  if (parsed.value < 1_000)
    throw conflictingValueProblem("backups.retention.window", "it must be at least 1s");
  return { windowMs: parsed.value, ...count };
}

/** Checks that the text is a valid schedule. @throws {ApiProblem} 422 */
export function requireSchedule(field: string, text: string): void {
  const why = whyScheduleIsInvalid(text);
  if (why !== null) throw conflictingValueProblem(field, why);
}

/** Checks that the time zone is valid. @throws {ApiProblem} 422 */
export function requireTimeZone(field: string, timeZone: string): void {
  const why = whyTimeZoneIsInvalid(timeZone);
  if (why !== null) throw conflictingValueProblem(field, why);
}

/** Drops the fields whose values are empty objects or empty lists. */
function withoutEmpty<Fields extends object>(fields: Fields): Partial<Fields> {
  const isEmpty = (value: unknown) => typeof value === "object" && Object.keys(value ?? {}).length === 0;
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isEmpty(value))) as Partial<Fields>;
}
