import { awaitDeclared, type DeclaredDocument } from "../client/await-declared.ts";
import { clientCommand, openClient, printResult, REASON } from "../client/client-command.ts";
import { EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { numberFromOne } from "../client/typed-values.ts";
import { YES } from "../client/warn-first.ts";
import { RESTART, settleParameters, warnOfRestart } from "../parameters/config-commands.ts";
import { warnOfLosses } from "./edit-command.ts";
import { readSpecFile } from "./read-spec.ts";
import { renderApplied } from "./render-spec.ts";
import { sendSpec, specFor } from "./send-spec.ts";

/** Creates the command `guacamole apply`. */
export function applyCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return clientCommand("apply")
    .summary("apply a spec file with the cluster's desired state, atomically")
    .description(
      "Applies a YAML spec, the desired state of the cluster: replication mode, timing, parameters, pg_hba.conf rules, roles and databases. 'guacamole spec export' writes such a file, which you can keep in git. A section in the file replaces all settings of that section, and sections that the file omits are unchanged. The file is applied completely or not at all.",
    )
    .requiredOption("-f, --file <file>", "the YAML file; '-' reads standard input")
    .option("--dry-run", "validate it and show what would change; exit code 7 if anything would")
    .option("--declare", "also accept custom parameters, such as app.tenant")
    .option(
      "--keep-archive",
      "keep archive_command and the other archiving parameters, unless the file sets them",
    )
    .option(...RESTART)
    .option(...YES)
    .option("--if-generation <number>", "only if the spec still has this version", numberFromOne)
    .option(...REASON)
    .addHelpText(
      "after",
      `
Examples:
  guacamole spec export > spec.yaml
  guacamole apply -f spec.yaml --dry-run
  guacamole apply -f spec.yaml --reason "$(git log -1 --format=%s)"`,
    )
    .action(async (options) => {
      const file = await readSpecFile(options.file);
      const client = await openClient(ports, options);
      const spec = await specFor(ports, client, file);
      const isDry = options.dryRun === true;
      const put = (dryRun: true | undefined) => sendSpec(client, spec, { ...options, dryRun });
      if (!isDry) await warnOfLosses(ports, options, () => put(true));
      const restarts = options.restart === true && !isDry;
      if (restarts) await warnOfRestart(ports, options);
      const applied = await put(options.dryRun);
      printResult(ports, options.output, applied, renderApplied);
      if (restarts) {
        await settleParameters(ports, client, options, null);
        // Declared extensions may have been waiting for the restart to load their libraries.
        await awaitDeclared(ports, "database", () => leastApplied(client));
      }
      if (isDry && applied.changes.length > 0) finish(EXIT.differs);
    });
}

/**
 * Returns the state of the first declared database that is neither in effect nor reported as drift, or
 * `in-force` if no such database exists.
 */
async function leastApplied(client: Client): Promise<DeclaredDocument> {
  const { databases } = await client.get("/v1/access/databases");
  const open = databases.find(({ state }) => state !== "in-force" && state !== "drift");
  return {
    state: open?.state ?? "in-force",
    reason: open ? `${open.name}: ${open.reason ?? open.state}` : null,
  };
}
