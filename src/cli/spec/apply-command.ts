import { awaitDeclarationApplied, type DeclaredDocument } from "../client/await-declared.ts";
import { clientCommand, openClient, printResult, REASON_OPTION } from "../client/client-command.ts";
import { EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { positiveInteger } from "../client/typed-values.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { awaitRulesOfSpec } from "../hba/show-rules.ts";
import { awaitParametersInEffect, RESTART_OPTION, warnOfRestart } from "../parameters/config-commands.ts";
import { awaitDeclarationsOfSpec } from "./await-declarations.ts";
import { warnOfDropsAndDisconnects } from "./edit-command.ts";
import { readSpecFile } from "./read-spec.ts";
import { renderApplied } from "./render-spec.ts";
import { sendSpec, specForConnectedCluster } from "./send-spec.ts";

/** Creates the command `guacamole apply`. */
export function applyCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return clientCommand("apply")
    .summary("apply a spec file with the cluster's desired state, atomically")
    .description(
      "Applies a YAML spec, the desired state of the cluster: replication mode, timing, parameters, pg_hba.conf rules, roles and databases. 'guacamole spec export' writes such a file, which you can keep in git. A section in the file replaces all settings of that section, except for the parameters of WAL archiving. Sections that the file omits are unchanged. The file is saved completely or not at all. The command then waits for the rules, roles and databases. It exits with 5 if access cannot be taken away, as when a role cannot be dropped, and warns of other roles and databases that fail.",
    )
    .requiredOption("-f, --file <file>", "the YAML file; '-' reads standard input")
    .option("--dry-run", "validate it and show what would change; exit code 7 if anything would")
    .option("--declare", "also accept custom parameters, such as app.tenant")
    .option(
      "--keep-archive",
      "keep archive_command and the other archiving parameters, unless the file sets them (the default)",
    )
    .option("--no-keep-archive", "remove the archiving parameters that the file leaves out")
    .option(...RESTART_OPTION)
    .option(...YES_OPTION)
    .option("--if-generation <number>", "only if the spec still has this version", positiveInteger)
    .option(...REASON_OPTION)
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
      const spec = await specForConnectedCluster(ports, client, file);
      const isDryRun = options.dryRun === true;
      const keepArchive = options.keepArchive === false ? undefined : true;
      const put = (dryRun: true | undefined) => sendSpec(client, spec, { ...options, keepArchive, dryRun });
      if (!isDryRun) await warnOfDropsAndDisconnects(ports, options, () => put(true));
      const shouldRestart = options.restart === true && !isDryRun;
      if (shouldRestart) await warnOfRestart(ports, options);
      const applied = await put(options.dryRun);
      printResult(ports, options.output, applied, renderApplied);
      // Unchanged rules are awaited too, because this may be the repetition of an `apply` that has failed on them.
      if (!isDryRun) await awaitRulesOfSpec(ports, client, Object.keys(spec.sections));
      if (shouldRestart) {
        await awaitParametersInEffect(ports, client, options, null);
        // Declared extensions may have been waiting for the restart to load their libraries.
        await awaitDeclarationApplied(ports, "database", () => overallDatabaseState(client));
      }
      const generation = applied.changes.length > 0 ? applied.generation : null;
      if (!isDryRun) await awaitDeclarationsOfSpec(ports, client, Object.keys(spec.sections), generation);
      if (isDryRun && applied.changes.length > 0) finish(EXIT.differs);
    });
}

/**
 * Returns the state of the first declared database that is neither in effect nor reported as drift, or
 * `in-force` if no such database exists.
 */
async function overallDatabaseState(client: Client): Promise<DeclaredDocument> {
  const { databases } = await client.get("/v1/access/databases");
  const unapplied = databases.find(({ state }) => state !== "in-force" && state !== "drift");
  return {
    state: unapplied?.state ?? "in-force",
    reason: unapplied ? `${unapplied.name}: ${unapplied.reason ?? unapplied.state}` : null,
  };
}
