import { Argument } from "@commander-js/extra-typings";
import { CONFIRMABLE_SUBJECTS } from "../../cluster/monitoring/unconfirmed.ts";
import { clientCommand, REASON_OPTION, requestAndPrint } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";

/** Defines `guacamole confirm`. */
export function confirmCommand(ports: CliPorts) {
  return clientCommand("confirm")
    .summary("acknowledge a warning whose cause is intended, such as turning off archiving")
    .description(
      "Some warnings in 'guacamole status' remain until you confirm that their cause is intended. Each such warning names the subject to confirm. The audit trail records who confirmed it. A warning cannot be confirmed in advance.",
    )
    .addArgument(
      new Argument("<subjects...>", "the subjects that the warnings name").choices(CONFIRMABLE_SUBJECTS),
    )
    .option(...REASON_OPTION)
    .addHelpText(
      "after",
      '\nExample:\n  guacamole confirm retention --reason "the storage removes old backups"',
    )
    .action((subjects, options) =>
      requestAndPrint(
        ports,
        options,
        (client) =>
          client.post("/v1/confirmations", {
            body: { subjects: [...new Set(subjects)] },
            reason: options.reason,
          }),
        ({ unconfirmed }) =>
          unconfirmed.length === 0
            ? "No warning is left to confirm.\n"
            : `Still unconfirmed: ${unconfirmed.join(", ")}.\n`,
      ),
    );
}
