import { Command } from "@commander-js/extra-typings";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable } from "../client/render-table.ts";
import { VALIDATION_DEADLINE_MS } from "../client/typed-client.ts";

/** Defines `guacamole notify` and its subcommand. */
export function notifyCommand(ports: CliPorts) {
  return new Command("notify")
    .summary("test the webhook and hook that receive warnings and failovers")
    .description(
      "Each host configures its receivers in guacamole.toml: [notify] webhook-url and [hooks] on-event. They are notified of failovers, and when a warning starts or clears.",
    )
    .addHelpText("after", "\nExample:\n  guacamole notify test")
    .addCommand(testCommand(ports));
}

function testCommand(ports: CliPorts) {
  return clientCommand("test")
    .summary("send a test notification from each host, and show the responses")
    .description(
      "Sends one notification from each host to each of its receivers, because any host may have to send one. It fails if a notification is not accepted.",
    )
    .argument("[member]", "only from this member")
    .addHelpText("after", "\nExample:\n  guacamole notify test m2")
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      const body = member === undefined ? {} : { member };
      const answer = await client.post("/v1/notifications/test", {
        body,
        takesKey: false,
        deadlineMs: VALIDATION_DEADLINE_MS,
      });
      const { trials } = answer;
      if (trials.length === 0)
        throw new CliError(
          EXIT.refused,
          `${member === undefined ? "No host names a" : `${member} names no`} receiver of notifications.`,
          "Set [notify] webhook-url or [hooks] on-event in guacamole.toml, and restart guacamole.",
        );
      const rows = trials.map((each) => [
        each.member,
        each.receiver ?? "-",
        each.isOk ? "accepted" : "FAILED",
        each.detail,
      ]);
      const table = renderTable(["member", "receiver", "result", "answer"], rows);
      printResult(ports, options.output, answer, () => table);
      const failedCount = trials.filter(({ isOk }) => !isOk).length;
      if (failedCount > 0)
        throw new CliError(
          EXIT.failed,
          `${failedCount} of ${trials.length} test notifications failed.`,
          "'guacamole doctor' on that host checks its keys and files.",
        );
    });
}
