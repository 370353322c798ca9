import { Argument } from "@commander-js/extra-typings";
import { SUBJECTS } from "../../cluster/monitoring/unconfirmed.ts";
import { askAndPrint, clientCommand, REASON } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";

/** `guacamole confirm` */
export function confirmCommand(ports: CliPorts) {
  return clientCommand("confirm")
    .summary("end a warning whose cause is meant, such as the end of archiving")
    .description(
      "Some warnings of 'guacamole status' stay until somebody confirms that their cause is meant. Their hints name the subject. The audit trail records who has confirmed it. Nothing is confirmed in advance.",
    )
    .addArgument(new Argument("<subjects...>", "as the warnings name them").choices(SUBJECTS))
    .option(...REASON)
    .addHelpText(
      "after",
      '\nExample:\n  guacamole confirm retention --reason "the storage removes old backups"',
    )
    .action((subjects, options) =>
      askAndPrint(
        ports,
        options,
        (client) =>
          client.post("/v1/confirmations", {
            body: { subjects: [...new Set(subjects)] },
            reason: options.reason,
          }),
        ({ unconfirmed }) =>
          unconfirmed.length === 0
            ? "No warning waits for a confirmation now.\n"
            : `These still wait for a confirmation: ${unconfirmed.join(", ")}.\n`,
      ),
    );
}
