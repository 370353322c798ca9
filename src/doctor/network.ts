/** Checks a member's ports, its advertised addresses and its supervisor's socket for `guacamole doctor`. */
import { lookup } from "node:dns/promises";
import { PATRONI_PORT_HINT } from "../api/server/listen-api.ts";
import { isLoopback, parseIpAddress } from "../base/ip-network.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { apiSocketPath, type MemberConfig } from "../config/config.ts";
import { formatHostPort, type HostPort, parseHostPort } from "../config/host-port.ts";
import { awaitsHealthPort, isPatroniHost } from "../host/adopt/patroni-port.ts";
import { currentSocketOf } from "../host/members/listen-locations.ts";
import { sharedPorts } from "../host/status/shared-ports.ts";
import { listenErrorOf } from "../host/try-port.ts";
import { allPostgresIn, directoryId } from "../system/own-processes.ts";
import { systemClock } from "../system/system-clock.ts";

/** Checks whether the member and its PostgreSQL could listen on their configured addresses. */
export async function examinePorts(config: MemberConfig): Promise<readonly HostFinding[]> {
  const { api, peer, postgres, certificateListen, healthListen, dataDir } = config;
  const isHealthPortDeferred = awaitsHealthPort(config);
  const memberListeners: readonly (readonly [string, HostPort | null])[] = [
    ["api.listen", api.listen],
    ["peer.listen", peer.listen],
    ["api.certificate-listen", certificateListen],
    ["api.health-listen", isHealthPortDeferred ? null : healthListen],
  ];
  // A running member or PostgreSQL already uses its ports, so those ports are not tested.
  const isMemberUp = await isListening(apiSocketPath(dataDir));
  const isPostgresUp = postgres !== null && runsPostgres(postgres.dataDir);
  // While the member is down, the supervisor answers health checks on some of its ports. The supervisor hands
  // those ports back, so they are not tested either.
  const supervisorPorts = isMemberUp ? [] : await sharedPorts(config.supervisorSocket, systemClock);
  const listenersToTest = [
    ...(isMemberUp
      ? []
      : memberListeners.filter(([, listen]) => !supervisorPorts.includes(listen?.port ?? 0))),
    ...(postgres === null || isPostgresUp ? [] : [["postgres.listen", postgres.listen] as const]),
  ].flatMap(([key, listen]) => (listen === null ? [] : [{ key, listen }]));
  const results = listenersToTest.map((each) => ({ ...each, why: whyCannotListen(each.listen) }));
  const subject = "ports";
  const hintFor = (key: string) =>
    key === "api.listen" && isPatroniHost(config) ? `${PATRONI_PORT_HINT}.` : null;
  const failures = results.flatMap(({ key, listen, why }): HostFinding[] =>
    why === null
      ? []
      : [
          {
            subject,
            state: "wrong",
            detail: `${formatHostPort(listen)} (${key}) ${why}`,
            hint: hintFor(key),
          },
        ],
  );
  if (failures.length > 0) return failures;
  const usedPortNotes = [
    ...(isMemberUp ? [`guacamole uses ${portsOf(memberListeners.map(([, listen]) => listen))}`] : []),
    ...(isPostgresUp ? [`PostgreSQL uses ${currentSocketOf(postgres).port}`] : []),
    ...(isHealthPortDeferred
      ? [`${portsOf([healthListen])} is opened once Patroni is paused and has ended`]
      : []),
  ];
  const ports = portsOf(listenersToTest.map(({ listen }) => listen));
  const detail = [...usedPortNotes, ...(ports === "" ? [] : [`free: ${ports}`])].join("; ");
  return [{ subject, state: "good", detail, hint: null }];
}

/**
 * Checks whether the supervisor listens, for a member that lacks PostgreSQL's programs and waits for another
 * container.
 */
export async function examineSupervisor(socket: string): Promise<HostFinding> {
  const subject = "PostgreSQL";
  if (await isListening(socket)) {
    const detail = `its supervisor listens on ${socket}; its container is not checked`;
    return { subject, state: "good", detail, hint: null };
  }
  const detail = `its binaries are not installed here, and no supervisor listens on ${socket}`;
  const hint =
    "Start PostgreSQL's container with that directory as a shared volume, or install PostgreSQL here.";
  return { subject, state: "wrong", detail, hint };
}

function portsOf(listens: readonly (HostPort | null)[]): string {
  return listens.flatMap((listen) => (listen === null ? [] : [listen.port])).join(", ");
}

/** Checks whether other hosts are likely to reach this one at its advertised addresses. */
export async function examineAddresses({
  api,
  peer,
  postgres,
}: MemberConfig): Promise<readonly HostFinding[]> {
  const subject = "addresses";
  const endpoints = [
    { key: "api", ...api },
    { key: "peer", ...peer },
    ...(postgres === null ? [] : [{ key: "postgres", ...postgres }]),
  ];
  const hosts = [...new Set(endpoints.flatMap(({ advertise }) => parseHostPort(advertise)?.host ?? []))];
  const resolvedHosts = await Promise.all(
    hosts.map(async (host) => ({ host, addresses: await addressesOf(host) })),
  );
  const unresolvedHosts = resolvedHosts
    .filter(({ addresses }) => addresses.length === 0)
    .map(({ host }) => host);
  if (unresolvedHosts.length > 0) {
    const detail = `${unresolvedHosts.join(", ")} cannot be resolved on this host, but is advertised to the other members`;
    return [{ subject, state: "wrong", detail, hint: "Correct the 'advertise' setting, or DNS." }];
  }
  const ipv6Only = resolvedHosts.filter(({ addresses }) => !addresses.some(isIPv4)).map(({ host }) => host);
  const ipv4OnlyKeys = endpoints
    .filter(
      ({ listen, advertise }) =>
        isIPv4(listen.host) && ipv6Only.includes(parseHostPort(advertise)?.host ?? ""),
    )
    .map(({ key }) => `${key}.listen`);
  if (ipv4OnlyKeys.length > 0) {
    const detail = `others connect to ${ipv6Only.join(", ")} by IPv6, but only an IPv4 address is set in ${ipv4OnlyKeys.join(", ")}`;
    return [
      { subject, state: "doubtful", detail, hint: 'Listen on "[::]:PORT", and for PostgreSQL on "*:PORT".' },
    ];
  }
  const portMismatches = endpoints.flatMap(({ key, listen, advertise }) => {
    const port = parseHostPort(advertise)?.port;
    return port === undefined || port === listen.port ? [] : [{ key, port, listened: listen.port }];
  });
  if (portMismatches.length > 0) {
    const detail = portMismatches
      .map(({ key, port, listened }) => `${key} listens on port ${listened}, and others connect to ${port}`)
      .join("; ");
    const hint = `That is correct if the port is forwarded. Otherwise set ${portMismatches.map(({ key }) => `${key}.listen`).join(" and ")}, too.`;
    return [{ subject, state: "doubtful", detail, hint }];
  }
  const loopbackHosts = resolvedHosts.filter(({ addresses }) => isLoopback(addresses[0] ?? ""));
  if (loopbackHosts.length > 0) {
    const detail = `other hosts are told to connect to ${loopbackHosts.map(({ host }) => host).join(", ")}, which is a loopback address`;
    return [
      {
        subject,
        state: "doubtful",
        detail,
        hint: "That only works if all members run on this machine. Otherwise correct 'advertise' in guacamole.toml.",
      },
    ];
  }
  return [{ subject, state: "good", detail: `others connect to ${hosts.join(", ")}`, hint: null }];
}

async function addressesOf(host: string): Promise<readonly string[]> {
  try {
    return (await lookup(host, { all: true })).map(({ address }) => address);
  } catch {
    // Whatever the error is, the name is treated as unresolvable.
    return [];
  }
}

function isIPv4(address: string): boolean {
  return parseIpAddress(address)?.length === 4;
}

const LISTEN_ERROR_TEXTS: Readonly<Record<string, string>> = {
  EADDRINUSE: "is used by another program: stop it, or choose another port",
  EACCES: "needs root: choose a port above 1023",
  EADDRNOTAVAIL: "is not an address of this host",
};

/** Returns why the address cannot be listened on now, or null if it can. */
export function whyCannotListen(listen: HostPort): string | null {
  const failure = listenErrorOf(listen);
  return failure === null
    ? null
    : (LISTEN_ERROR_TEXTS[failure.code] ?? `cannot be listened on: ${failure.why}`);
}

/** Checks whether a PostgreSQL process runs in the data directory. */
function runsPostgres(dataDir: string): boolean {
  const directory = directoryId(dataDir);
  return directory !== null && allPostgresIn(directory).length > 0;
}

/** Checks whether a connection to the Unix socket succeeds. */
async function isListening(socketPath: string): Promise<boolean> {
  try {
    const socket = await Bun.connect({ unix: socketPath, socket: { data() {} } });
    socket.end();
    return true;
  } catch {
    // No process listens, or this user may not connect. The test of the ports then shows whether they are in
    // use.
    return false;
  }
}
