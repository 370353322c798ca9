/** What all rivals have in common: the same PostgreSQL, the same rules for who may connect, the same places. */
import { join } from "node:path";
import type { Clock } from "../../../../src/base/clock.ts";
import type { BenchHosts } from "../bench-hosts.ts";
import type { Mode, RivalServer } from "../rival.ts";

export interface RivalOptions {
  readonly mode: Mode;
  /** Patroni keeps commits waiting while it has no standby, as guacamole and bare PostgreSQL always do in the mode `sync`. */
  readonly isStrict?: boolean;
  readonly binDirectory: string;
  readonly postgresVersion: string;
  /** PostgreSQL's settings, on all three servers once they are up. */
  readonly parameters: Readonly<Record<string, string>>;
  /** Where the logs are copied to before the hosts are removed. */
  readonly logsDirectory?: string | null;
  readonly clock: Clock;
  /** For each host of guacamole or Patroni, the words before a command that put it under the host's limits. */
  readonly enter?: readonly (readonly string[])[] | undefined;
}

/** The same on every host: they have addresses of their own. */
export const PORT = 5432;

export const INITDB_ARGUMENTS = ["-U", "postgres", "-A", "trust", "-k", "--encoding=UTF8"];

/** Nobody else reaches these hosts. */
export const TRUST_RULES = [
  "local all all trust",
  "host all all 0.0.0.0/0 trust",
  "local replication all trust",
  "host replication all 0.0.0.0/0 trust",
];

/** As lines of a configuration file. */
export function parameterLines(parameters: RivalOptions["parameters"]): string {
  return Object.entries(parameters)
    .map(([name, value]) => `${name} = '${value}'\n`)
    .join("");
}

export function serversOn(hosts: BenchHosts): readonly RivalServer[] {
  return hosts.hosts.slice(0, 3).map(({ address, directory, volume }, index) => ({
    name: `s${index + 1}`,
    host: address,
    port: PORT,
    dataDirectory: join(volume, "data"),
    socketDirectory: directory,
  }));
}
