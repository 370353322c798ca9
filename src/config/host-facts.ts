import { hostname, networkInterfaces } from "node:os";
import type { HostFacts } from "./config.ts";

/** Returns the host's name, and its first address that other hosts can reach. IPv4 is preferred to IPv6. */
export function hostFacts(): HostFacts {
  const addresses = Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    // A link-local address is skipped, because it works on one network segment only.
    .filter(({ internal, address }) => !internal && !/^(fe80|169\.254)/i.test(address));
  const first = addresses.find(({ family }) => family === "IPv4") ?? addresses[0];
  return { hostName: hostname(), firstAddress: first?.address ?? null };
}
