import { printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import type { MigrationResult } from "./migration-ports.ts";
import { dataDirCommand, memberPathsOf, unwrap } from "./offline-command.ts";

/** `guacamole upgrade migrate` */
export function migrateCommand(ports: CliPorts) {
  return dataDirCommand("migrate")
    .summary("migrate a stopped member of a cluster that is older than the previous release")
    .description(
      "Migrates this host's member if its cluster has not finished an upgrade to the previous release. Stop guacamole and PostgreSQL on all hosts, run this command on each, and start guacamole again. It keeps a copy of the old store, and does nothing on a host that needs no migration.",
    )
    .option("--check", "change nothing, and fail if this host needs the migration")
    .addHelpText("after", "\nExample:\n  guacamole upgrade migrate")
    .action(async ({ output, check, ...pathOptions }) => {
      const paths = await memberPathsOf(ports, pathOptions);
      const result = await (check === true ? ports.migration.check(paths) : ports.migration.run(paths));
      printResult(ports, output, unwrap(result), renderMigration);
    });
}

function renderMigration({ dataDir, hasState, migrated }: MigrationResult): string {
  if (!hasState) return renderLines([`${dataDir} has no cluster state, so there is nothing to migrate.`]);
  if (migrated === null) return "This host needs no migration.\n";
  const { member, from, copy, silentMembers } = migrated;
  return renderLines([
    `${member} is migrated from the format of ${from}. A copy of its old store is in ${copy}.`,
    silentMembers.length === 0
      ? "Start guacamole on this host."
      : `No answer came from ${silentMembers.join(" and ")}. Start guacamole on each host once it is migrated: the cluster works again when a majority runs.`,
  ]);
}
