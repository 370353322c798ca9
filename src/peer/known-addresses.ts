/**
 * This thread's copy of the IP addresses to which host names last resolved (`agent/status/name-watch.ts`). A
 * connection to one of these names does not wait for DNS.
 */

export type KnownAddresses = ReadonlyMap<string, readonly string[]>;

let addressesByHost: KnownAddresses = new Map();

export function knownAddresses(): KnownAddresses {
  return addressesByHost;
}

export function setKnownAddresses(addresses: KnownAddresses): void {
  addressesByHost = addresses;
}

/** Returns the known IP addresses of `host`, or `host` itself if none are known. */
export function hostsToDial(host: string): readonly string[] {
  return addressesByHost.get(host) ?? [host];
}
