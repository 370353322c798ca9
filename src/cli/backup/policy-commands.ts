/**
 * The commands `guacamole backup set` and `guacamole backup show`, which change and show the spec's section
 * `backups`.
 */
import { Option } from "@commander-js/extra-typings";
import type { BackupPolicy } from "../../api/backup/backups-section.ts";
import type { ExpiryDocument } from "../../api/backup/expiry-routes.ts";
import { toWholeSecondInstant } from "../../api/http/instant.ts";
import { clientCommand, openClient, printResult, REASON_OPTION } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { withoutControls } from "../client/render-table.ts";
import { type Client, VALIDATION_DEADLINE_MS } from "../client/typed-client.ts";
import { positiveInteger } from "../client/typed-values.ts";
import { waitUntil } from "../client/wait.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { awaitParametersInEffect, RESTART_OPTION, warnOfRestart } from "../parameters/config-commands.ts";
import { expireAtOnce, postponedBackups, previewRetention, renderExpiry } from "./expire-command.ts";
import { renderJob } from "./render-jobs.ts";

/** The option value that removes a setting. */
const OFF = "off";
const STANZA_PENDING = "The stanza is not ready yet. 'guacamole status' warns if it cannot be created.";
/**
 * The deadline for changing the archive. It is doubled because the hosts first test the archive, and then the
 * parameters.
 */
const ARCHIVE_DEADLINE_MS = 2 * VALIDATION_DEADLINE_MS;

export function setPolicyCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("configure WAL archiving, backup schedules, restore tests and retention")
    .description(
      `Changes the given settings; '${OFF}' removes one. A schedule is a crontab expression (minute, hour, day, month, weekday) or an interval such as 'every 6h'. If there is no backup yet, the first one starts immediately.`,
    )
    .addOption(
      new Option(
        "--archive-dir <directory>",
        "archive WAL to this directory, which must exist on every host",
      ).conflicts("archiveStanza"),
    )
    .option("--archive-stanza <name>", "archive WAL to this pgBackRest stanza")
    .option("--full <schedule>", "schedule for full backups")
    .option(
      "--differential <schedule>",
      "schedule for differential backups: changes since the last full backup (pgBackRest)",
    )
    .option(
      "--incremental <schedule>",
      "schedule for incremental backups: changes since the last backup (pgBackRest)",
    )
    .option("--rehearse <schedule>", "schedule for restore tests of the newest backup")
    .option("--time-zone <zone>", "time zone of the schedules, such as Europe/Berlin (default: UTC)")
    .option("--keep <duration>", "recovery window to keep for PITR; older backups and WAL are REMOVED")
    .option(
      "--keep-full <count>",
      "number of full backups to keep; older backups and WAL are REMOVED",
      (text) => (text === OFF ? OFF : positiveInteger(text)),
    )
    .addOption(
      new Option("--clone-from <source>", "where a new standby is cloned from (default: primary)").choices([
        "backup",
        "primary",
        OFF,
      ] as const),
    )
    .option("--dry-run", "change nothing, and show what the retention would remove")
    .addOption(new Option(...RESTART_OPTION).conflicts("dryRun"))
    .option(...YES_OPTION)
    .option(...REASON_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole backup set --archive-dir /backup/wal --restart\n  guacamole backup set --full '0 2 * * *' --keep 14d --rehearse '0 4 * * sun'\n  guacamole backup set --full '0 2 * * sun' --incremental 'every 6h' --time-zone Europe/Berlin\n  guacamole backup set --keep 7d --dry-run",
    )
    .action(async (options) => {
      const { full, differential, incremental, rehearse, timeZone, keep, keepFull, cloneFrom } = options;
      const archive = archiveSettingFromOptions(options);
      if (
        [archive, full, differential, incremental, rehearse, timeZone, keep, keepFull, cloneFrom].every(
          (each) => each === undefined,
        )
      )
        throw new CliError(
          EXIT.usage,
          "Name a setting, for instance --full '0 2 * * *'.",
          "'guacamole backup show' shows the current settings.",
        );
      const client = await openClient(ports, options);
      const { generation, spec } = await client.get("/v1/spec");
      const { archive: _archive, ...currentPolicy } = spec.backups ?? {};
      const backups = {
        ...withChanges(currentPolicy, { timeZone, cloneFrom }),
        ...(archive === undefined ? {} : { archive }),
        schedule: withChanges(currentPolicy.schedule, { full, differential, incremental }),
        retention: withChanges(currentPolicy.retention, { window: keep, fullBackups: keepFull }),
        rehearsal: withChanges(currentPolicy.rehearsal, { schedule: rehearse }),
      };
      const put = (dryRun: true | undefined) =>
        client.put("/v1/spec", {
          query: { dryRun },
          body: { backups },
          ifMatch: generation,
          reason: options.reason,
          ...(archive === undefined ? {} : { deadlineMs: ARCHIVE_DEADLINE_MS }),
        });
      const dryRunResult = await put(true);
      const isRetentionChanged =
        (keep ?? keepFull) !== undefined && Object.keys(backups.retention).length > 0;
      const expiry = isRetentionChanged ? await previewRetention(client, backups.retention) : null;
      if (options.dryRun === true)
        return printResult(ports, options.output, { notices: dryRunResult.notices, expiry }, renderDryRun);
      const loss = expiry === null ? "" : describeBackupsToRemove(expiry);
      if (loss !== "") await confirmDataLoss(ports, options, "This changes the retention policy.", loss);
      if (options.restart === true) await warnOfRestart(ports, options);
      const formerPrimary = options.restart === true ? await primaryOf(client) : undefined;
      const changes = await put(undefined);
      // The preview has retained the last backup that passed a restore test. If this change turns restore
      // tests off, that backup expires too, although the user has not seen that. So the grace period of one
      // day then applies.
      const isAsPreviewed =
        isRetentionChanged && (rehearse !== OFF || currentPolicy.rehearsal?.schedule === undefined);
      const notices = [...changes.notices, ...(isAsPreviewed ? await expireAtOnce(client) : [])];
      const isRestartPending =
        (archive !== undefined || options.restart === true) &&
        (await awaitParametersInEffect(ports, client, options, ["archive_mode", "archive_command"]));
      const primary = formerPrimary === undefined ? undefined : await primaryOf(client);
      if (primary !== undefined && primary !== formerPrimary)
        ports.terminal.err(`The primary is now ${primary}; it was ${formerPrimary}.\n`);
      const restartNotice = `Archiving ${archive === null ? "stops" : "starts"} after a restart of PostgreSQL: 'guacamole restart --pending-only'.`;
      // The server's notice that `archive_mode` needs a restart may be outdated by this point.
      const remainingNotices = notices.filter((notice) => !notice.startsWith("archive_mode:"));
      if (archive?.stanza !== undefined) remainingNotices.push(...(await awaitStanzaNotices(ports, client)));
      const result = {
        ...(await readPolicy(client)),
        notices: isRestartPending ? [...remainingNotices, restartNotice] : remainingNotices,
      };
      printResult(ports, options.output, result, renderPolicy);
    });
}

/**
 * Waits for the stanza, and returns notices about its problems. The primary creates the stanza after the
 * change, and retries by itself, so the setting remains saved even if a failure is reported.
 */
async function awaitStanzaNotices(ports: CliPorts, client: Client): Promise<readonly string[]> {
  const read = () => client.get("/v1/cluster");
  const cluster = await waitUntil(
    ports,
    VALIDATION_DEADLINE_MS,
    read,
    (each) => each.isStanzaPending !== true,
  );
  if (cluster.isStanzaPending === true) return [STANZA_PENDING];
  const stanzaWarnings = cluster.warnings.filter(({ code }) => code === "stanza-unusable");
  return stanzaWarnings.map(({ text, hint }) => `warning: The setting is saved, but ${text} ${hint}`);
}

async function primaryOf(client: Client): Promise<string | undefined> {
  return (await client.get("/v1/cluster")).reign?.primary;
}

/**
 * Returns the archive setting that the options ask for: undefined to leave it unchanged, and null to turn
 * archiving off.
 */
function archiveSettingFromOptions(options: {
  readonly archiveDir?: string;
  readonly archiveStanza?: string;
}): BackupPolicy["archive"] {
  const { archiveDir: directory, archiveStanza: stanza } = options;
  if ((directory ?? stanza) === OFF) return null;
  if (directory !== undefined) return { directory };
  return stanza === undefined ? undefined : { stanza };
}

/**
 * Describes the backups that a new retention removes, in sentences with a leading space. Returns the empty
 * string if no backup is removed.
 */
function describeBackupsToRemove(expiry: ExpiryDocument): string {
  if (!expiry.isComplete)
    return " It is not known whether the new retention removes any backup, because not every host could list its backups.";
  const [removedNow, removedLater] = [
    expiry.backups.filter(({ stays }) => stays === null),
    postponedBackups(expiry),
  ];
  const describeShare = (list: typeof removedNow) =>
    `${list.length} of ${expiry.backups.length} backups with their WAL, the newest from ${toWholeSecondInstant(list.at(-1)?.endedAt ?? 0)}`;
  const removalSentence = removedNow.length === 0 ? "" : ` This REMOVES ${describeShare(removedNow)}.`;
  return removedLater.length === 0
    ? removalSentence
    : `${removalSentence} Later it removes ${describeShare(removedLater)}. They are kept for now: ${removedLater[0]?.stays?.why}.`;
}

function renderDryRun({
  notices,
  expiry,
}: {
  notices: readonly string[];
  expiry: ExpiryDocument | null;
}): string {
  const lines = [...notices.map(withoutControls), "Nothing was changed."];
  return `${expiry === null ? "" : renderExpiry(expiry)}${lines.join("\n")}\n`;
}

type Changes<Fields> = { readonly [Name in keyof Fields]?: Fields[Name] | typeof OFF | undefined };

/**
 * Applies changes to a group of settings. An undefined value leaves a field unchanged, and `OFF` removes the
 * field.
 */
function withChanges<Fields extends object>(
  present: Fields | undefined,
  changes: Changes<NoInfer<Fields>>,
): Fields {
  const givenChanges = Object.entries(changes).filter(([, value]) => value !== undefined);
  const all = Object.entries({ ...present, ...Object.fromEntries(givenChanges) });
  return Object.fromEntries(all.filter(([, value]) => value !== OFF)) as Fields;
}

export function showPolicyCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the schedule, the retention, and the last backup and restore test")
    .description(
      "Shows the schedule, the retention policy, and the results of the last backup and the last restore test (rehearsal).",
    )
    .addHelpText("after", "\nExample:\n  guacamole backup show")
    .action(async (options) => {
      const policy = await readPolicy(await openClient(ports, options));
      printResult(ports, options.output, { ...policy, notices: [] }, renderPolicy);
    });
}

async function readPolicy(client: Client) {
  const [{ spec }, { backup, rehearsal }] = [await client.get("/v1/spec"), await client.get("/v1/cluster")];
  const policy: BackupPolicy = spec.backups ?? {};
  return { policy, backup, rehearsal };
}

type PolicyResult = Awaited<ReturnType<typeof readPolicy>> & { readonly notices: readonly string[] };

const FIRST_BACKUP_NOTE =
  "  if no backup exists yet, the first one starts earlier: see 'guacamole operation list'";

function renderPolicy({ policy, backup, rehearsal, notices }: PolicyResult): string {
  const { schedule = {}, retention = {}, timeZone = "UTC" } = policy;
  const retentionParts = [
    retention.window ?? [],
    retention.fullBackups === undefined ? [] : `${retention.fullBackups} full`,
  ].flat();
  const { directory, stanza } = policy.archive ?? {};
  const rows = {
    archive: stanza === undefined ? directory : `pgBackRest, stanza ${stanza}`,
    full: schedule.full ?? "on request",
    differential: schedule.differential,
    incremental: schedule.incremental,
    rehearse: policy.rehearsal?.schedule ?? "on request",
    "time zone": timeZone,
    keep: retentionParts.join(", and at least ") || "guacamole removes nothing",
    "clone from": policy.cloneFrom,
  };
  const jobs = Object.entries({ backup, "restore test": rehearsal }).flatMap(([label, job]) => {
    if (job === null) return [];
    const failure =
      job.failed === null
        ? []
        : `  latest failure at ${toWholeSecondInstant(job.failed.endedAt)}: ${job.failed.text}`;
    const awaitsFirstBackup =
      label === "backup" && job.succeeded === null && job.failed === null && job.nextAt !== null;
    return [renderJob(label, job), failure, awaitsFirstBackup ? FIRST_BACKUP_NOTE : []].flat();
  });
  const settings = Object.entries(rows).flatMap(([name, value]) =>
    value === undefined ? [] : `  ${name.padEnd(14)}${value}`,
  );
  return `${[...settings, ...jobs, ...notices].map(withoutControls).join("\n")}\n`;
}
