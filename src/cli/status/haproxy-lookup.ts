/** Finds out which names HAProxy can follow. Its own resolver reads neither /etc/hosts nor search domains. */

import { lookup, Resolver } from "node:dns/promises";

const DNS_TIMEOUT_MS = 2_000;
/** Debian's /etc/hosts gives a host's own name this address, which says nothing about other hosts. */
const OWN_NAME_ADDRESS = "127.0.1.1";

/**
 * Returns whether HAProxy should follow `name`. It should not if this host gets an address for it that DNS
 * does not give. A name that nobody knows is followed, because its record may come back with its host.
 */
export async function isFollowable(name: string): Promise<boolean> {
  const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 });
  const [found, ...records] = await Promise.all([
    lookup(name, { all: true }).catch(() => []),
    resolver.resolve4(name).catch(() => []),
    resolver.resolve6(name).catch(() => []),
  ]);
  const inDns: readonly string[] = records.flat();
  if (found.length === 0) return true;
  if (found.some(({ address }) => address === OWN_NAME_ADDRESS)) return inDns.length > 0;
  return found.some(({ address }) => inDns.includes(address));
}
