import { InvalidArgumentError } from "@commander-js/extra-typings";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { parseIpAddress } from "../../base/ip-network.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readCertificates } from "../client/read-text.ts";
import { renderLines } from "../client/render-table.ts";
import { HAPROXY_PORTS, isLocalHost } from "./dsn-notices.ts";
import { renderHaproxyConfig } from "./haproxy-config.ts";
import { type KnownName, type KnownNames, namesIn } from "./haproxy-names.ts";

const SHARED_BALANCER_NOTICE =
  "One HAProxy for several hosts is a single point of failure, and the pg_hba.conf rules see only its address: see docs/guide/connecting.md.";
const OTHER_HOSTS_NOTICE =
  "For a member's own host, a pod, SELinux, or a host that has a haproxy.cfg already, see docs/reference/haproxy.md.";

/** Defines `guacamole haproxy`. */
export function haproxyCommand(ports: CliPorts) {
  return clientCommand("haproxy")
    .summary("print a whole HAProxy configuration, for each application host")
    .description(
      "Prints a haproxy.cfg for HAProxy 2.4 or later, with the members, their poolers, the CA certificates, and check times that follow the heartbeat timeout. It contains no secret. Run HAProxy on each application host, and print the connection string with 'guacamole dsn --address'.",
    )
    .option("--bind <ip>", "the address at which HAProxy accepts clients", parseIp, "127.0.0.1")
    .option("--write-port <port>", "the port that leads to the primary", parsePort, HAPROXY_PORTS.write)
    .option("--read-port <port>", "the port that leads to the standbys", parsePort, HAPROXY_PORTS.read)
    .option(
      "--pooler-port <port>",
      "the port that leads to the poolers, if there are any",
      parsePort,
      HAPROXY_PORTS.pooler,
    )
    .option("--api-ca <file>", "the CA certificate of members that have [api] certificate-file")
    .option(
      "--no-follow-names",
      "let HAProxy look up the members' names only at its start, as any program does",
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole haproxy > haproxy.cfg\n  guacamole dsn --address 127.0.0.1:5000 --format jdbc --user app --database orders\n  guacamole dsn --pooler --address 127.0.0.1:6432 --format django --user app --database orders",
    )
    .action(async (options) => {
      if (new Set([options.writePort, options.readPort, options.poolerPort]).size < 3)
        throw new CliError(EXIT.usage, "--write-port, --read-port and --pooler-port must differ.");
      const apiCaPem = options.apiCa === undefined ? "" : await readCertificates(options.apiCa);
      const client = await openClient(ports, options);
      const cluster = await client.get("/v1/cluster");
      const members = cluster.members.filter(({ kind }) => kind !== "witness");
      if (members.length === 0)
        throw new CliError(
          EXIT.refused,
          "No member has PostgreSQL yet.",
          "'guacamole status' says what to do first.",
        );
      if (options.apiCa === undefined) refuseOwnCertificates(members);
      const { trusted } = await client.get("/v1/certificates/authority");
      const { timing } = await client.get("/v1/topology");
      const balanced = members.map((member) => ({ ...member, poolerAddress: member.pooler?.address }));
      const dnsNames = namesIn(
        balanced.flatMap((each) => [each.apiAddress, each.postgresAddress, each.poolerAddress ?? []].flat()),
      );
      const knownNames = await lookUpNames(ports, dnsNames, options.followNames);
      const config = renderHaproxyConfig({
        ...options,
        clusterName: cluster.name,
        members: balanced,
        knownNames,
        caPem: [...trusted.map(({ certificatePem }) => certificatePem), apiCaPem].join(""),
        heartbeatTimeoutMs: timing.suspectMs,
      });
      printResult(ports, options.output, { config }, () => config);
      const notices = [
        ...members
          .filter(({ version }) => version === null)
          .map(
            ({ name }) => `${name} is not responding. If it has a pooler, that is missing from this file.`,
          ),
        ...(isLocalHost(options.bind) ? [] : [SHARED_BALANCER_NOTICE]),
        ...dnsNames.flatMap((name) => noticeOnName(name, knownNames.get(name), options.followNames) ?? []),
        ...(balanced.some(({ poolerAddress }) => poolerAddress?.endsWith(`:${options.poolerPort}`))
          ? [
              `On a member's host the pooler has port ${options.poolerPort}: choose another --pooler-port there.`,
            ]
          : []),
        OTHER_HOSTS_NOTICE,
      ];
      ports.terminal.err(renderLines(notices));
    });
}

async function lookUpNames(
  ports: CliPorts,
  names: readonly string[],
  mayFollow: boolean,
): Promise<KnownNames> {
  const found = await Promise.all(names.map((name) => ports.lookUpName(name)));
  return new Map(
    names.flatMap((name, index) => {
      const known = found[index];
      return known ? [[name, { ...known, isFollowed: mayFollow && known.isFollowed }]] : [];
    }),
  );
}

function noticeOnName(name: string, known: KnownName | undefined, mayFollow: boolean): string | null {
  if (known === undefined)
    return `The lookup of ${name} has failed, so HAProxy starts only while that name resolves. Print the file again when DNS works.`;
  return known.isFollowed || !mayFollow
    ? null
    : `HAProxy looks up ${name} only at its start, because DNS does not give this host's address for that name, or gives both IPv4 and IPv6.`;
}

/**
 * Refuses a configuration in which every check of a member would fail. An API that presents the member's own
 * certificate has the same expiry as that certificate.
 * @throws {CliError}
 */
function refuseOwnCertificates(members: ClusterDocument["members"]): void {
  const names = members
    .filter(
      ({ certificates }) => certificates !== null && certificates.apiEndsAt !== certificates.memberEndsAt,
    )
    .map(({ name }) => name);
  if (names.length > 0)
    throw new CliError(
      EXIT.usage,
      `The API of ${names.join(", ")} has a certificate of your own, which HAProxy could not verify.`,
      "Name the certificate of its CA with --api-ca.",
    );
}

function parseIp(text: string): string {
  if (parseIpAddress(text) !== null) return text;
  throw new InvalidArgumentError("Must be an IP address, such as 127.0.0.1, or 0.0.0.0 for all.");
}

function parsePort(text: string): number {
  if (/^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new InvalidArgumentError("Must be a port from 1 to 65535.");
}
