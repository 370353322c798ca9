/** The address of a syslog daemon, as written in the configuration file. */
import { parseHostPort } from "./host-port.ts";

export type SyslogTarget =
  /** A Unix datagram socket on this host. */
  | { readonly kind: "unix"; readonly path: string }
  | { readonly kind: "udp" | "tcp" | "tls"; readonly host: string; readonly port: number };

export interface SyslogConfig {
  readonly target: SyslogTarget;
  /** The facility's number in the syslog protocol. */
  readonly facility: number;
  /**
   * The PEM file of the CA that signed the certificate of a `tls` daemon. If null, the runtime's default CAs
   * are trusted.
   */
  readonly caFile: string | null;
}

/** The syslog facilities that applications use, with their numbers from RFC 5424, table 1. */
export const FACILITIES: Readonly<Record<string, number>> = {
  user: 1,
  daemon: 3,
  auth: 4,
  authpriv: 10,
  audit: 13,
  ...Object.fromEntries(Array.from({ length: 8 }, (_, index) => [`local${index}`, 16 + index])),
};

/** The registered default ports, from RFC 5426, RFC 6587 and RFC 5425. */
const DEFAULT_PORTS = { udp: 514, tcp: 601, tls: 6514 } as const;

/**
 * Parses `unix:/dev/log`, `udp://10.0.0.9:514`, `tcp://log.example:601` or `tls://log.example`. Returns null
 * for any other text.
 */
export function parseSyslogTarget(text: string): SyslogTarget | null {
  const unix = /^unix:(\/[^\0]{1,106})$/.exec(text)?.[1];
  if (unix !== undefined) return { kind: "unix", path: unix };
  const [, kind, rest = ""] = /^(udp|tcp|tls):\/\/(.+)$/.exec(text) ?? [];
  if (kind !== "udp" && kind !== "tcp" && kind !== "tls") return null;
  const address = parseHostPort(rest) ?? parseHostPort(`${rest}:${DEFAULT_PORTS[kind]}`);
  return address === null ? null : { kind, ...address };
}

/** Formats the address in the syntax of the configuration file. */
export function syslogTargetName(target: SyslogTarget): string {
  if (target.kind === "unix") return `unix:${target.path}`;
  const host = target.host.includes(":") ? `[${target.host}]` : target.host;
  return `${target.kind}://${host}:${target.port}`;
}
