/**
 * Writes the members' addresses so that HAProxy starts without a name, and follows a name to a new address.
 *
 * A server must never enter HAProxy's maintenance for lack of an address. That would end its sessions, and
 * when it left maintenance it would count as the primary until its first check, which ends those of the real
 * primary.
 */

import { parseIpAddress } from "../../base/ip-network.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { splitHostPort } from "./connection-string.ts";

/** The address of a server whose name is unknown. The kernel refuses to connect to it, so its checks fail. */
const NOWHERE = "255.255.255.255";
/**
 * HAProxy drops an address when a lookup has failed for longer than `hold`, which is at most 24 days. With
 * this many retries, a lookup never counts as failed.
 */
const RETRIES_MAX = 2 ** 31 - 1;

/** What the host that prints the file knows of a member's name. */
export interface KnownName {
  /** Whether HAProxy looks the name up in DNS while it runs. Otherwise it does so only at its start. */
  readonly isFollowed: boolean;
  /** The address with which HAProxy starts if its own lookup fails, as in a reload while DNS is down. */
  readonly address: string | null;
}

/** A name without an entry is written plainly, so HAProxy starts only if it resolves. */
export type KnownNames = ReadonlyMap<string, KnownName>;

/** Returns the DNS names in these addresses, each once. */
export function namesIn(addresses: readonly string[]): string[] {
  const hosts = addresses.map((address) => splitHostPort(address).host);
  return [...new Set(hosts.filter((host) => parseIpAddress(host) === null))];
}

/** Returns the section with which HAProxy asks the host's name servers while it runs. */
export function resolversSection(prefix: string): string {
  return `# HAProxy follows the members' names. While a lookup fails, it keeps the last address.
resolvers ${prefix}_dns
  parse-resolv-conf
  timeout resolve 2s
  timeout retry 2s
  resolve_retries ${RETRIES_MAX}

`;
}

/**
 * Returns the beginning of a server's line.
 * @throws {CliError} if HAProxy would read its address as something else.
 */
export function serverLine(prefix: string, knownNames: KnownNames, name: string, address: string): string {
  if (!/^[\w.:[\]-]+$/.test(address))
    throw new CliError(
      EXIT.refused,
      `HAProxy cannot read the address ${JSON.stringify(address)} of ${name}.`,
      "Set 'advertise' in that member's guacamole.toml to an IP address or a DNS name.",
    );
  const known = knownNames.get(splitHostPort(address).host);
  if (known === undefined) return `server ${name} ${address}`;
  // Members listen on IPv4 by default, and several of them may share a host.
  const following = known.isFollowed
    ? ` resolvers ${prefix}_dns resolve-prefer ipv4 resolve-opts allow-dup-ip`
    : "";
  return `server ${name} ${address} init-addr libc,${known.address ?? NOWHERE}${following}`;
}

/**
 * Returns the address for a server that only passes on the result of a check, and is to get no sessions. It has no
 * name, because each name delays HAProxy's start while a name server is dead.
 */
export function withoutName(address: string): string {
  return namesIn([address]).length === 0 ? address : `${NOWHERE}:${splitHostPort(address).port}`;
}
