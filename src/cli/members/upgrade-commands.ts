import { Command } from "@commander-js/extra-typings";
import type { UpgradeDocument } from "../../api/members/upgrade-routes.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { migrateCommand } from "./migrate-command.ts";

/** `guacamole upgrade` */
export function upgradeCommand(ports: CliPorts) {
  const show = clientCommand("show")
    .summary("show the release of each member")
    .description("Shows the release of each member, and until when a downgrade is possible.")
    .addHelpText("after", "\nExample:\n  guacamole upgrade show")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/upgrade"), renderUpgrade),
    );
  const finish = clientCommand("finish")
    .summary("finish an upgrade now; a downgrade is impossible afterwards")
    .description(
      "Finishes an upgrade now, instead of a day after the last member was upgraded. After that, a downgrade is impossible.",
    )
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole upgrade finish")
    .action(async (options) => {
      const client = await openClient(ports, options);
      await warnWithCountdown(
        ports,
        options,
        "This finishes the upgrade: a downgrade is impossible afterwards.",
      );
      const upgrade = await client.post("/v1/upgrade/finish");
      printResult(ports, options.output, upgrade, renderUpgrade);
    });
  return new Command("upgrade")
    .summary("rolling upgrade of guacamole: show each member's release, and finish the upgrade")
    .description(
      "To upgrade guacamole from the previous release, replace the binary and restart it on one host at a time. PostgreSQL is not restarted. For one day, you can downgrade by the same steps with the old binary. A patch release can be taken back at any time. An older cluster needs 'guacamole upgrade migrate'.",
    )
    .addCommand(show, { isDefault: true })
    .addCommand(finish)
    .addCommand(migrateCommand(ports));
}

function renderUpgrade({ members, finishesAt, restartPendingOn }: UpgradeDocument): string {
  const rows = members.map(({ name, release }) => [name, release ?? "not known"]);
  const note =
    finishesAt === null
      ? ""
      : `\nA downgrade is possible until ${withoutControls(finishesAt)}. 'guacamole upgrade finish' ends that now.\n`;
  const restartNote =
    restartPendingOn === undefined
      ? ""
      : `\nPostgreSQL still needs a restart on ${withoutControls(restartPendingOn.join(", "))}. 'guacamole config diff' says what for, and 'guacamole restart --pending-only' restarts one member at a time.\n`;
  return `${renderTable(["member", "release"], rows)}${note}${restartNote}`;
}
