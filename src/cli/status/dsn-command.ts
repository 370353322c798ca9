import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { poolerAddresses } from "../pooler/pooler-addresses.ts";
import { connectionString, FORMATS, TARGETS } from "./connection-string.ts";

const NO_LIMITS =
  "This string has no time limits, so a dead host holds a client for minutes. Name the driver with --format: libpq, jdbc, pgx, npgsql or postgres.js.\n";

const PAST_POOLERS =
  "This string leads past the poolers, so a switchover ends its sessions. --pooler names them.\n";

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
    .option("--pooler", "name the hosts' poolers, which hold clients while the primary changes")
    .option(
      "--address <host:port>",
      "with --pooler: name this address, of a load balancer in front of them",
      address,
    )
    .addHelpText(
      "after",
      '\nExamples:\n  psql "$(guacamole dsn --format libpq --user app --database orders)"\n  guacamole dsn --role standby --format jdbc\n  guacamole dsn --pooler --format node-postgres --user app --database orders',
    )
    .action(async (options) => {
      if (options.address !== undefined && options.pooler !== true)
        throw new CliError(EXIT.usage, "--address names what stands in front of the poolers: add --pooler.");
      const client = await openClient(ports, options);
      const cluster = await client.get("/v1/cluster");
      const { members } = options.role === "primary" ? { members: [] } : await client.get("/v1/topology");
      const delayed = members.filter(({ delay }) => delay).map(({ name }) => name);
      const { poolers, notes } = options.pooler === true ? poolerAddresses(cluster, options) : { notes: [] };
      const dsn = connectionString(cluster, { ...options, delayed, ...(poolers && { poolers }) });
      printResult(ports, options.output, { dsn }, () => `${dsn}\n`);
      const isPlain = options.format === "uri" || options.format === "keywords";
      if (isPlain && ports.terminal.isInteractive) ports.terminal.err(NO_LIMITS);
      for (const note of notes) ports.terminal.err(`${note}\n`);
      const isPassedBy = poolers === undefined && cluster.members.some(({ pooler }) => pooler !== undefined);
      if (isPassedBy && ports.terminal.isInteractive) ports.terminal.err(PAST_POOLERS);
    });
}

/** @throws {InvalidArgumentError} */
function address(text: string): string {
  const [, port] = /^(?:[\w.-]{1,253}|\[[\da-f:.]{2,45}\]):(\d{1,5})$/i.exec(text) ?? [];
  if (Number(port) >= 1 && Number(port) <= 65_535) return text;
  throw new InvalidArgumentError("Must be a host and a port, such as 10.0.0.9:6432 or [fd00::9]:6432.");
}
