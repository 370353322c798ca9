import { Command } from "@commander-js/extra-typings";
import type { MajorDocument } from "../../api/major-upgrade/upgrade-documents.ts";
import { userCodeWarningOf } from "../../cluster/major-upgrade/major-upgrade.ts";
import { clientCommand, openClient, requestAndPrint } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import { nameCluster } from "../client/name-cluster.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { parseCommaList, parseSeconds, wholeNumber } from "../client/typed-values.ts";
import { withWaitOptions } from "../client/wait.ts";
import { shouldAskUser, warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { readImpact, showImpact } from "../failover/show-impact.ts";

/**
 * The timeout of the request that starts an upgrade. The hook `before-switchover` and the checks of a linked
 * site may both take long.
 */
const UPGRADE_REQUEST_DEADLINE_MS = 150_000;

const UNKNOWN_AUTHORS_WARNING =
  "pg_upgrade may run users' immutable functions and domain CHECK constraints as the superuser, and it is not known which roles own any. --dry-run lists those roles without running their code";

/** The command `guacamole postgres`, with its subcommands for a major upgrade. */
export function postgresCommand(ports: CliPorts) {
  return new Command("postgres")
    .summary("major version upgrade of PostgreSQL, with a rollback window")
    .description(
      "Changes PostgreSQL's major version. For a minor version, install it and run 'guacamole restart'.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(upgradeCommand(ports))
    .addCommand(finishCommand(ports))
    .addCommand(rollbackCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show each member's major version and the rollback window")
    .description(
      "Shows each member's major version, any running upgrade, and when the rollback window of the last upgrade ends.",
    )
    .addHelpText("after", "\nExample:\n  guacamole postgres show")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/postgres/major"), renderMajor),
    );
}

function renderMajor({ members, upgrade, wayBack, siteWayBack }: MajorDocument): string {
  const groups = [...Map.groupBy(members, ({ major }) => major)];
  return renderLines([
    ...groups.map(
      ([major, group]) =>
        `${major === null ? "Version unknown" : `PostgreSQL ${major}`}: ${group.map(({ name }) => name).join(", ")}`,
    ),
    ...(upgrade === null
      ? []
      : [
          `Changing from PostgreSQL ${upgrade.from} to ${upgrade.to}: ${upgrade.phase} ('guacamole operation show ${upgrade.operationId}').`,
        ]),
    ...(wayBack === null
      ? []
      : [
          `${wayBack.member} stays stopped for a rollback to PostgreSQL ${wayBack.major}, until ${wayBack.until} or 'guacamole postgres finish'.`,
          `'guacamole postgres rollback' would lose ${wayBack.wouldLose}.`,
        ]),
    ...(siteWayBack === undefined
      ? []
      : [
          `The site ${siteWayBack.site} keeps PostgreSQL ${siteWayBack.major} for a rollback, until ${siteWayBack.until} or 'guacamole postgres finish'. 'guacamole site promote --dry-run' there shows the data loss.`,
        ]),
  ]);
}

function upgradeCommand(ports: CliPorts) {
  return withWaitOptions(
    clientCommand("upgrade"),
    "the new major version accepts writes and has its statistics",
  )
    .summary("upgrade the cluster to another major version")
    .description(
      "Upgrades the cluster with pg_upgrade. Every host runs its checks first, while the cluster keeps serving. Writes then pause while pg_upgrade runs on the primary and the standbys link their own files. Until the cluster has switched to the new data, any failure is rolled back automatically. The new major version must be installed on every host.",
    )
    .requiredOption("--to <major>", "the new major version", wholeNumber)
    .option("--dry-run", "only run the checks and show the impact")
    .option("--rehearse", "run the checks, upgrade a copy, and report the expected downtime")
    .option(
      "--way-back <duration>",
      "rollback window: how long one standby, and a linked standby cluster, keep the old data; 0s: no rollback (default: 10m)",
      parseSeconds,
    )
    .option(
      "--clone <members>",
      "leave these out and clone them afterwards: unreachable, stopped or delayed members, or the linked standby cluster",
      parseCommaList,
    )
    .option(
      "--archive-dir <directory>",
      "an empty directory for the new version's WAL archive (default: after 'backup set --archive-dir', a new subdirectory of that)",
    )
    .option(
      "--archive-command <command>",
      "archive_command for the new version, with an empty destination (not for pgBackRest)",
    )
    .option("--restore-command <command>", "the matching restore_command")
    .option(
      "--give-up-replication",
      "accept that slots and subscriptions which pg_upgrade does not preserve must be resynchronized",
    )
    .option("--allow-untested", "upgrade to a major version that this release is not tested with")
    .option("--interrupt", "continue if transactions outlast the poolers' pause; those transactions fail")
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole postgres upgrade --to 18 --dry-run\n  guacamole postgres upgrade --to 18 --rehearse\n  guacamole postgres upgrade --to 18",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const { to, dryRun, rehearse, clone, archiveCommand, restoreCommand, giveUpReplication, interrupt } =
        options;
      await warnOfUserCode(ports, client, dryRun !== true && options.yes !== true);
      await showImpact(
        ports,
        dryRun === true || rehearse === true ? { yes: true } : options,
        `This upgrades PostgreSQL to ${to}, once every host has passed its checks. Both writes and reads are unavailable during the upgrade.`,
        await readImpact(client, { change: "upgrade" }),
      );
      const body = {
        ...{ to, dryRun, rehearse, archiveCommand, restoreCommand, giveUpReplication, interrupt },
        allowUntested: options.allowUntested,
        archiveDirectory: options.archiveDir,
        wayBackSeconds: options.wayBack,
        clone: clone === undefined ? undefined : [...clone],
      };
      const started = await client.post("/v1/postgres/major/upgrade", {
        body,
        deadlineMs: UPGRADE_REQUEST_DEADLINE_MS,
      });
      await followAndPrintOperation(ports, client, started, options);
    });
}

function finishCommand(ports: CliPorts) {
  return clientCommand("finish")
    .summary("close the rollback window early")
    .description(
      "Closes the rollback window. The standby that kept the old data switches to the new major version and follows the primary. A linked standby cluster is cloned again. No rollback is possible afterwards.",
    )
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole postgres finish")
    .action(async (options) => {
      await warnWithCountdown(
        ports,
        options,
        "This closes the rollback window, and makes the upgrade final.",
      );
      await requestAndPrint(
        ports,
        options,
        (client) => client.post("/v1/postgres/major/finish"),
        () =>
          "The rollback window is closed. 'guacamole status' shows when the standbys that kept the old data are streaming again.\n",
      );
    });
}

function rollbackCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("rollback"), "the old major version accepts writes")
    .summary("roll back to the old major version, losing every commit since the upgrade")
    .description(
      "Rolls back a major version upgrade. The standby that kept the old data becomes primary, and all others are cloned from it. Commits wait for the first clone. Without --accept-loss it only reports the data loss.",
    )
    .option("--accept-loss", "accept the loss of every commit since the upgrade")
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole postgres rollback\n  guacamole postgres rollback --accept-loss",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const { acceptLoss } = options;
      const notice =
        acceptLoss === true ? (await client.get("/v1/postgres/major")).wayBack?.rolesNotice : undefined;
      const noticeText = notice === undefined ? "" : `${withoutControls(notice)}\n`;
      const isAsked = shouldAskUser(ports, options);
      if (isAsked) ports.terminal.err(noticeText);
      if (acceptLoss === true)
        await confirmDataLoss(ports, options, "This destroys every commit since the upgrade.");
      const started = await client.post("/v1/postgres/major/rollback", { body: { acceptLoss } });
      // A script gets the notice only now, so that a refused one finds only the problem on standard error.
      if (!isAsked) ports.terminal.err(noticeText);
      await followAndPrintOperation(ports, client, started, options);
    });
}

/**
 * Warns of the roles whose code `pg_upgrade` may run as the superuser. The hosts' checks name these roles
 * too, but the upgrade continues right after the checks, so that warning comes too late.
 *
 * @param shouldConfirm if true, the user on a terminal must confirm.
 * @throws {CliError} `refused` if the user does not confirm. The upgrade has not been requested then.
 */
async function warnOfUserCode(ports: CliPorts, client: Client, shouldConfirm: boolean): Promise<void> {
  const { roles } = await client.get("/v1/postgres/major/code-authors", {
    deadlineMs: UPGRADE_REQUEST_DEADLINE_MS,
  });
  if (roles?.length === 0) return;
  ports.terminal.err(
    `${roles === null ? UNKNOWN_AUTHORS_WARNING : withoutControls(userCodeWarningOf(roles))}.\n`,
  );
  if (!shouldConfirm || !ports.terminal.isInteractive) return;
  const typed = await ports.readLine("Let it run that code? [y/N] ");
  if (!/^y(?:es)?$/i.test(typed?.trim() ?? "")) throw new CliError(EXIT.refused, "Nothing was changed.");
}
