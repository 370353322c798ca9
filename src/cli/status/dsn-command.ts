import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { isLoopback } from "../../base/ip-network.ts";
import { hasControlCharacters } from "../../base/plain-text.ts";
import { keepsPreparedStatements } from "../../cluster/pooler/pooler-spec.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { poolerAddresses, poolModeOf } from "../pooler/pooler-addresses.ts";
import {
  connectionString,
  driverOptions,
  FORMATS,
  splitHostPort,
  TARGET_ROLES,
} from "./connection-string.ts";
import { type ChosenLogin, chooseLogin } from "./dsn-login.ts";
import { HAPROXY_PORTS, keptStatementNoticesFor, noticesFor } from "./dsn-notices.ts";
import { chooseTls } from "./dsn-tls.ts";

const NO_TIMEOUTS_NOTICE =
  "This string has no time limits, so a dead host can block a client for minutes. To add timeouts, name your driver with --format: see docs/reference/drivers.md.\n";

const IMPLIED_POOLER_NOTICE = "That address has the port of the poolers, so --pooler is implied.\n";

const MAYBE_POOLER_NOTICE =
  "This string is for a server. If that address leads to the poolers, add --pooler, or some drivers lose commits.\n";

const BYPASSED_POOLERS_NOTICE =
  "This string bypasses the connection poolers, so a switchover ends its sessions. Add --pooler to connect through them.\n";

/** Defines `guacamole dsn`. */
export function dsnCommand(ports: CliPorts) {
  return clientCommand("dsn")
    .summary("print the connection string for applications")
    .description(
      "Prints a multi-host connection string, with which clients find the primary automatically, including after a failover. It contains no password. It requires TLS, unless the pg_hba.conf rules admit the client only without it. The driver formats include the timeouts that do not limit a query's duration; uri and keywords have none, because no timeout option is common to all drivers. What a driver still needs is printed on stderr. Every driver recovers fastest through 'guacamole haproxy', with --address. With --pooler, the string and options match the pool mode of --user.",
    )
    .option(
      "--user <role>",
      "the role that connects; a login that a rotation has locked is replaced by the newest",
    )
    .option("--database <database>", "the database")
    .addOption(
      new Option("--role <role>", "connect to the primary, to a standby if there is one, or to any server")
        .choices(TARGET_ROLES)
        .default("primary" as const),
    )
    .addOption(
      new Option(
        "--format <format>",
        "the driver (libpq: psql and psycopg2; psycopg: its version 3), the settings of rails or django, or plain uri or keywords",
      )
        .choices(FORMATS)
        .default("uri" as const),
    )
    .option("--pooler", "use the connection poolers, which hold clients while the primary changes")
    .option(
      "--address <host:port>",
      "use only this address: a load balancer or virtual IP (VIP) in front of the servers or, with --pooler, the poolers",
      parseAddressOption,
    )
    .option(
      "--ca-file <path>",
      "verify the server against this file on the application's host, which holds the output of 'guacamole certificates ca', or the CA of your own certificates",
      parseCaFileOption,
    )
    .addHelpText(
      "after",
      '\nExamples:\n  psql "$(guacamole dsn --format libpq --user app --database orders)"\n  guacamole dsn --role standby --format jdbc --ca-file /etc/ssl/orders-ca.crt\n  guacamole dsn --address 127.0.0.1:5000 --format rails --user app --database orders',
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const cluster = await client.get("/v1/cluster");
      const { members } = options.role === "primary" ? { members: [] } : await client.get("/v1/topology");
      const delayed = members.filter(({ delay }) => delay).map(({ name }) => name);
      // Readers lose no commit, and `--pooler` would change their database's name.
      const isImplied =
        options.pooler !== true && options.role !== "standby" && hasPoolerPort(cluster, options.address);
      if (isImplied) ports.terminal.err(IMPLIED_POOLER_NOTICE);
      const { poolers, notes } =
        options.pooler === true || isImplied ? poolerAddresses(cluster, options) : { notes: [] };
      const pooler = poolers && (await client.get("/v1/pooler"));
      const chosen = options.user === undefined ? undefined : await lookUpLogin(client, options.user);
      if (chosen?.notice) ports.terminal.err(renderLines([chosen.notice]));
      const poolerOptions = poolers && pooler && { poolers, mode: poolModeOf(pooler, chosen) };
      const keptNotices =
        pooler && keepsPreparedStatements(pooler.settings) ? keptStatementNoticesFor(options.format) : [];
      const { rules } = await client.get("/v1/access/hba");
      const tls = chooseTls(
        rules.map(({ number: _, text: __, ...rule }) => rule),
        {
          user: chosen?.login,
          database: options.database,
          mayBeLoopback: usesLoopback(cluster, options.address),
        },
      );
      const request = { ...options, user: chosen?.login, delayed, tls, ...poolerOptions };
      const [dsn, neededOptions] = [connectionString(cluster, request), driverOptions(request)];
      printResult(
        ports,
        options.output,
        { dsn, ...(neededOptions && { options: neededOptions }) },
        () => `${dsn}\n`,
      );
      if (neededOptions !== null)
        ports.terminal.err(
          `Also pass these options to the driver, which cannot read them from the string: ${neededOptions}\n`,
        );
      const isGenericFormat = options.format === "uri" || options.format === "keywords";
      if (isGenericFormat && ports.terminal.isInteractive) ports.terminal.err(NO_TIMEOUTS_NOTICE);
      for (const note of [...noticesFor(request), ...keptNotices, ...notes]) ports.terminal.err(`${note}\n`);
      const bypassesPoolers =
        poolers === undefined &&
        !hasServerPortOfHaproxy(options.address) &&
        cluster.members.some(({ pooler }) => pooler !== undefined);
      if (bypassesPoolers && options.address !== undefined) ports.terminal.err(MAYBE_POOLER_NOTICE);
      else if (bypassesPoolers && ports.terminal.isInteractive) ports.terminal.err(BYPASSED_POOLERS_NOTICE);
    });
}

async function lookUpLogin(client: Client, user: string): Promise<ChosenLogin> {
  const { roles } = await client.get("/v1/access/roles");
  return chooseLogin(user, roles);
}

/** Checks whether an address has one of the ports at which `guacamole haproxy` leads to the servers. */
function hasServerPortOfHaproxy(address: string | undefined): boolean {
  const serverPorts = [HAPROXY_PORTS.write, HAPROXY_PORTS.read];
  return address !== undefined && serverPorts.includes(Number(splitHostPort(address).port));
}

/**
 * Checks whether an address seems to lead to a pooler. A string that is not made for transaction pooling can lose
 * commits there, whereas one that is does no harm on a server.
 */
function hasPoolerPort({ members }: ClusterDocument, address: string | undefined): boolean {
  const poolerPorts = members.flatMap(({ pooler }) =>
    pooler === undefined ? [] : [splitHostPort(pooler.address).port, String(HAPROXY_PORTS.pooler)],
  );
  return address !== undefined && poolerPorts.includes(splitHostPort(address).port);
}

/** Checks whether the last step to a server or a pooler may be over loopback. HAProxy uses the members' addresses. */
function usesLoopback({ members }: ClusterDocument, address: string | undefined): boolean {
  const addresses = members.map(({ postgresAddress }) => postgresAddress);
  if (address !== undefined && !hasServerPortOfHaproxy(address)) addresses.push(address);
  return addresses.map(splitHostPort).some(({ host }) => host === "localhost" || isLoopback(host));
}

/**
 * Validates the value of `--ca-file`. The file is not read, because it is on another host.
 * @throws {InvalidArgumentError} if it cannot be a path.
 */
function parseCaFileOption(text: string): string {
  if (text !== "" && !hasControlCharacters(text)) return text;
  throw new InvalidArgumentError("Must be the path of a file, such as /etc/ssl/orders-ca.crt.");
}

/** Validates the value of `--address`. @throws {InvalidArgumentError} if it is not `host:port`. */
function parseAddressOption(text: string): string {
  const [, port] = /^(?:[\w.-]{1,253}|\[[\da-f:.]{2,45}\]):(\d{1,5})$/i.exec(text) ?? [];
  if (Number(port) >= 1 && Number(port) <= 65_535) return text;
  throw new InvalidArgumentError("Must be a host and a port, such as 10.0.0.9:6432 or [fd00::9]:6432.");
}
