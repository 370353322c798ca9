import { parseIpAddress } from "./ip-network.ts";

/**
 * Checks whether two `host:port` texts mean the same address. An IPv6 address may be written with or without
 * brackets, and in its long or short form.
 */
export function isSameAddress(one: string, other: string): boolean {
  return one === other || canonicalAddressOf(one) === canonicalAddressOf(other);
}

function canonicalAddressOf(text: string): string {
  const colonAt = text.lastIndexOf(":");
  const host = text.slice(0, colonAt).replace(/^\[(.*)\]$/, "$1");
  return `${parseIpAddress(host)?.join(".") ?? host.toLowerCase()} ${text.slice(colonAt + 1)}`;
}
