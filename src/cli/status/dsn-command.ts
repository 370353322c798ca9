import { Option } from "@commander-js/extra-typings";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { connectionString, FORMATS, TARGETS } from "./connection-string.ts";

/** `guacamole dsn` */
export function dsnCommand(ports: CliPorts) {
  return clientCommand("dsn")
    .summary("print the connection string for applications")
    .description(
      "Prints a connection string with all hosts. With it, clients find the primary by themselves, also after a failover. It has no password.",
    )
    .option("--user <role>", "the role that connects")
    .option("--database <database>", "the database")
    .addOption(
      new Option("--role <role>", "connect to the primary, to a standby if there is one, or to any server")
        .choices(TARGETS)
        .default("primary" as const),
    )
    .addOption(
      new Option("--format <format>", "for libpq and most drivers, as keywords, or for pgJDBC")
        .choices(FORMATS)
        .default("uri" as const),
    )
    .addHelpText(
      "after",
      '\nExamples:\n  psql "$(guacamole dsn --user app --database orders)"\n  guacamole dsn --role standby --format jdbc',
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const dsn = connectionString(await client.get("/v1/cluster"), options);
      printResult(ports, options.output, { dsn }, () => `${dsn}\n`);
    });
}
