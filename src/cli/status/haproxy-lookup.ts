/** Finds out how HAProxy should treat a member's name. Its own resolver reads neither /etc/hosts nor search domains. */

import { lookup, Resolver } from "node:dns/promises";
import type { KnownName } from "./haproxy-names.ts";

const DNS_TIMEOUT_MS = 2_000;
/** Debian's /etc/hosts gives a host's own name this address, which says nothing about other hosts. */
const OWN_NAME_ADDRESS = "127.0.1.1";
/** The errors with which a name server says that there is no such record. */
const NO_RECORD_CODES: readonly unknown[] = ["ENOTFOUND", "ENODATA"];

/**
 * Looks up `name` as programs do, and as HAProxy's resolver would. Returns null if the name is unknown only
 * because the name servers fail.
 *
 * HAProxy should not follow a name for which this host gets an address that DNS does not give. Nor should it
 * follow one with both IPv4 and IPv6, because it changes the family after any failed lookup. A name that nobody
 * knows is followed, because its record may come back with its host.
 */
export async function lookUpName(name: string): Promise<KnownName | null> {
  const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 });
  const recordsOf = (query: Promise<string[]>) =>
    query.catch(({ code }: NodeJS.ErrnoException) => (NO_RECORD_CODES.includes(code) ? [] : null));
  const [found, ipv4, ipv6] = await Promise.all([
    lookup(name, { all: true }).catch(() => []),
    recordsOf(resolver.resolve4(name)),
    recordsOf(resolver.resolve6(name)),
  ]);
  if (found.length === 0) return ipv4 === null ? null : { isFollowed: true, address: null };
  const inDns = [...(ipv4 ?? []), ...(ipv6 ?? [])];
  const isOwn = found.some(({ address }) => address === OWN_NAME_ADDRESS);
  const addresses = isOwn ? inDns : found.map(({ address }) => address);
  const hasBothFamilies = Boolean(ipv4?.length && ipv6?.length);
  // The addresses are sorted so that the file stays the same. Members listen on IPv4 by default.
  const sorted = addresses.toSorted();
  return {
    isFollowed: !hasBothFamilies && addresses.some((address) => inDns.includes(address)),
    address: sorted.find((address) => !address.includes(":")) ?? sorted[0] ?? null,
  };
}
