import { Option } from "@commander-js/extra-typings";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { connectionString, FORMATS, TARGETS } from "./connection-string.ts";

const NO_LIMITS =
  "This string has no time limits, so a dead host holds a client for minutes. Name the driver with --format: libpq, jdbc, pgx, npgsql or postgres.js.\n";

/** `guacamole dsn` */
export function dsnCommand(ports: CliPorts) {
  return clientCommand("dsn")
    .summary("print the connection string for applications")
    .description(
      "Prints a connection string with all hosts. With it, clients find the primary by themselves, also after a failover. It has no password. The format of a driver has time limits for a host that is dead; uri and keywords have none, because no limit is understood by all drivers.",
    )
    .option("--user <role>", "the role that connects")
    .option("--database <database>", "the database")
    .addOption(
      new Option("--role <role>", "connect to the primary, to a standby if there is one, or to any server")
        .choices(TARGETS)
        .default("primary" as const),
    )
    .addOption(
      new Option(
        "--format <format>",
        "the driver (libpq: psql, psycopg and others), or plain uri or keywords",
      )
        .choices(FORMATS)
        .default("uri" as const),
    )
    .addHelpText(
      "after",
      '\nExamples:\n  psql "$(guacamole dsn --format libpq --user app --database orders)"\n  guacamole dsn --role standby --format jdbc',
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const cluster = await client.get("/v1/cluster");
      const { members } = options.role === "primary" ? { members: [] } : await client.get("/v1/topology");
      const delayed = members.filter(({ delay }) => delay).map(({ name }) => name);
      const dsn = connectionString(cluster, { ...options, delayed });
      printResult(ports, options.output, { dsn }, () => `${dsn}\n`);
      const isPlain = options.format === "uri" || options.format === "keywords";
      if (isPlain && ports.terminal.isInteractive) ports.terminal.err(NO_LIMITS);
    });
}
