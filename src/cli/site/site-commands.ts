import { Command } from "@commander-js/extra-typings";
import type { PromotionDocument, SiteDocument } from "../../api/site/site-documents.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import { nameCluster } from "../client/name-cluster.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import { withWaitOptions } from "../client/wait.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { linkCommands } from "./link-commands.ts";
import { passwordFileOption, readSource, SURVEY_DEADLINE_MS, slotOption } from "./read-source.ts";

/** Builds the command `guacamole site` with its subcommands. */
export function siteCommand(ports: CliPorts) {
  const site = new Command("site")
    .summary("standby cluster for disaster recovery: link, site switchover, promote")
    .description(
      "A standby cluster replicates from a remote primary, its source: another guacamole cluster, a Patroni cluster, or a plain server ('guacamole init --follow'). It serves reads until it is promoted.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(promoteCommand(ports))
    .addCommand(setCommand(ports));
  for (const command of linkCommands(ports)) site.addCommand(command);
  return site;
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the source or the standby cluster, and the replication lag")
    .description(
      "Shows the source of this standby cluster, or the standby cluster of this primary cluster, with the replication lag and the standby cluster's readiness to take over.",
    )
    .addHelpText("after", "\nExample:\n  guacamole site show")
    .action((options) =>
      requestAndPrint(
        ports,
        options,
        async (client) => (await client.get("/v1/cluster")).site ?? null,
        renderSite,
      ),
    );
}

function renderSite(site: SiteDocument | null): string {
  if (site === null) return "This cluster is not a standby cluster, and has none linked to it.\n";
  return renderLines([
    site.text,
    ...(site.hosts.length === 0 ? [] : [`Servers there: ${site.hosts.join(", ")}`]),
    ...(site.readiness === undefined
      ? []
      : [
          "",
          site.readiness.text,
          ...site.readiness.checks.map(({ state, text }) => `  ${state.padEnd(7)}  ${text}`),
        ]),
  ]);
}

function promoteCommand(ports: CliPorts) {
  const command = clientCommand("promote")
    .summary("promote this standby cluster, so that it accepts writes")
    .description(
      "Promotes a standby cluster. If the source was stopped cleanly and this site has its last known WAL record, the promotion proceeds. Otherwise the command shows the possible data loss and asks for confirmation. If two linked sites are both running, use 'guacamole site handover', which loses nothing.",
    )
    .option(
      "--accept-loss [token]",
      "accept data loss: asks on a terminal, or takes the token that a refusal printed",
    )
    .option("--dry-run", "only show the possible data loss");
  return withWaitOptions(command)
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole site promote --dry-run\n  guacamole site promote\n  guacamole site promote --accept-loss",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const deadlineMs = SURVEY_DEADLINE_MS;
      let acceptLoss = options.acceptLoss === true ? undefined : options.acceptLoss;
      if (acceptLoss === undefined || options.dryRun === true) {
        const plan = await client.get("/v1/site/promotion", { deadlineMs });
        if (options.dryRun === true) return printResult(ports, options.output, plan, renderPlan);
        ports.terminal.err(renderPlan(plan));
        if (plan.token === null)
          await warnWithCountdown(ports, options, "This ends replication to this site.");
        else acceptLoss = await confirmLoss(ports, plan, (await client.get("/v1/cluster")).name);
      }
      const operation = await client.post("/v1/site/promotion", { body: { acceptLoss }, deadlineMs });
      await followAndPrintOperation(ports, client, operation, options);
    });
}

function renderPlan({ findings, wouldLose, position }: PromotionDocument): string {
  const losslessText = `This site has all the WAL that the source is known to have written. If the source may have been started again since, compare pg_controldata on its servers: the state must be "shut down" (on a standby "shut down in recovery"), and no latest checkpoint may be at or after ${position}. Keep the source stopped: nothing here keeps it from starting again.`;
  return renderLines([...findings, wouldLose === null ? losslessText : `This would be lost: ${wouldLose}.`]);
}

/**
 * Asks the user to accept the data loss, and returns the token that accepts it.
 * @throws {CliError} unless the user types the cluster's name on a terminal.
 */
async function confirmLoss(
  ports: CliPorts,
  { token, expiresAt }: PromotionDocument,
  name: string,
): Promise<string | undefined> {
  if (!ports.terminal.isInteractive)
    throw new CliError(
      EXIT.refused,
      "Nothing was changed.",
      `To accept that loss: 'guacamole site promote --accept-loss ${token}' (until ${expiresAt}).`,
    );
  if ((await ports.readLine(`To accept that, type this cluster's name, ${name}: `)) !== name)
    throw new CliError(EXIT.refused, "Nothing was changed.");
  return token ?? undefined;
}

function setCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("change the source's hosts or login, or clone it again")
    .description(
      "Changes how a standby cluster connects to its source. The connection string, password and slot are tested first, and then replace the previous ones.",
    )
    .argument("[conninfo]", "as for 'guacamole init --follow'")
    .addOption(slotOption())
    .addOption(passwordFileOption())
    .option(
      "--anew",
      "follow the source even if its history has diverged: every member's data is replaced by a new clone",
    )
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      '\nExamples:\n  guacamole site set "host=10.1.0.1,10.1.0.4" --password-file source.password\n  guacamole site set --anew',
    )
    .action(async (conninfo, options) => {
      const { anew, slot, passwordFile } = options;
      if (conninfo === undefined && (anew === undefined || slot !== undefined || passwordFile !== undefined))
        throw new CliError(
          EXIT.usage,
          "The source's connection string is missing.",
          "See 'guacamole site set --help'.",
        );
      const source = conninfo === undefined ? undefined : await readSource(conninfo, options);
      if (anew === true)
        await confirmDataLoss(
          ports,
          options,
          "This replaces the data of every member by a new copy of the source.",
        );
      await requestAndPrint(
        ports,
        options,
        (client) =>
          client.patch("/v1/site/source", { body: { source, anew }, deadlineMs: SURVEY_DEADLINE_MS }),
        renderSite,
      );
    });
}
