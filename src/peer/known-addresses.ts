/** This thread's copy of the addresses that host names last had (`agent/status/name-watch.ts`). No connection to such a name waits for DNS. */

export type KnownAddresses = ReadonlyMap<string, readonly string[]>;

let known: KnownAddresses = new Map();

export function knownAddresses(): KnownAddresses {
  return known;
}

export function setKnownAddresses(addresses: KnownAddresses): void {
  known = addresses;
}

/** The hosts to connect to for `host`: its known addresses, or else itself. */
export function hostsToDial(host: string): readonly string[] {
  return known.get(host) ?? [host];
}
