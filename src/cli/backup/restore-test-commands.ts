import { clientCommand, openClient } from "../client/client-command.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";

/**
 * The deadline for starting a restore test. It is long because the backups are listed, and the primary
 * archives its WAL first.
 */
const BEGIN_DEADLINE_MS = 120_000;

/** Builds the command `guacamole backup rehearse`, which runs a restore test. */
export function restoreTestCommand(ports: CliPorts) {
  return clientCommand("rehearse")
    .summary("restore test: restore the newest backup to a temporary copy and verify it")
    .description(
      "Runs a restore test (rehearsal). It recovers a copy of the newest backup to a new restore point on a standby's host, verifies files, pages, tables and indexes, runs the queries in backups.rehearsal.checks of the spec, and removes the copy. The cluster's data does not change.",
    )
    .option("--member <member>", "the member whose host runs the test (default: a standby)")
    .option("--backup <name>", "the backup's name in 'guacamole backup list' (default: the newest)")
    .option("--no-wait", "return once it has started")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole backup rehearse\n  guacamole backup rehearse --member m3 --no-wait",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { operation: id } = await client.post("/v1/rehearsals", {
        body: { member: options.member, backup: options.backup },
        deadlineMs: BEGIN_DEADLINE_MS,
      });
      const startedOperation = await client.get("/v1/operations/:id", { params: { id } });
      await followAndPrintOperation(ports, client, startedOperation, options);
    });
}
