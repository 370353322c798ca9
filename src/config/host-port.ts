/** Parses and formats addresses in the form host:port. */
import { parseIpNetwork } from "../base/ip-network.ts";

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/**
 * Parses `10.0.0.1:8008`, `m1.example:8008` (also with a trailing dot after the name) or `[::1]:8008`.
 * Returns null for any other text.
 */
export function parseHostPort(text: string): HostPort | null {
  const match = /^(?:\[([0-9A-Fa-f:.]+)\]|([A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?)\.?):([0-9]{1,5})$/.exec(
    text,
  );
  const port = Number(match?.[4]);
  if (match === null || port < 1 || port > 65_535) return null;
  return { host: match[1] ?? match[2] ?? "", port };
}

/** The inverse of `parseHostPort`. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Checks whether the text is a DNS name or an IP address. */
export function isHostName(text: string): boolean {
  const isName = /^[a-z0-9_][a-z0-9_-]{0,62}(\.[a-z0-9_][a-z0-9_-]{0,62})*$/i.test(text);
  return (isName && text.length <= 253) || (!text.includes("/") && parseIpNetwork(text).ok);
}
