import type { ConfirmationDocument } from "../../api/members/former-routes.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import { warnFirst, YES } from "../client/warn-first.ts";

/** `guacamole recover confirm` */
export function confirmCommand(ports: CliPorts) {
  return clientCommand("confirm")
    .summary("fence the members of the cluster that this one was recovered from")
    .description(
      "Confirms that this running cluster replaces the one that it was recovered from. Each member of the old cluster stops its PostgreSQL when it is reached, even if that cluster is healthy, and keeps its data. A cluster from 'recover from-backup --drill' refuses this command. Never run it in any other drill, because guacamole cannot tell that from a real recovery.",
    )
    .argument("<cluster>", "the cluster's name")
    .option(...YES)
    .addHelpText("after", "\nExample:\n  guacamole recover confirm orders")
    .action(async (cluster, options) => {
      const client = await openClient(ports, options);
      await warnFirst(
        ports,
        options,
        "This stops the cluster that this one was recovered from, even if it is healthy.",
      );
      const confirmed = await client.post("/v1/recover/confirm", { body: { cluster } });
      printResult(ports, options.output, confirmed, renderConfirmation);
    });
}

function renderConfirmation({ formerMembers }: ConfirmationDocument): string {
  const names = formerMembers.length === 0 ? "" : ` (${formerMembers.join(", ")})`;
  return renderLines([
    `Former members${names} are told to stop whenever they are reached. 'guacamole status' warns of those that still run.`,
  ]);
}
