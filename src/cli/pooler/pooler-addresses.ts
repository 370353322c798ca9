import type { PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import type { PoolMode } from "../../cluster/pooler/pooler-spec.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { Connecting } from "../status/connection-string.ts";
import { NO_POOLER } from "./pooler-commands.ts";

/**
 * Returns the addresses for `guacamole dsn --pooler`, and the notes that the user should see about them.
 * @throws {CliError} if there is no pooler.
 */
export function poolerAddresses(
  { members, freshness }: ClusterDocument,
  { address, format }: Pick<Connecting, "format"> & { readonly address?: string },
): { readonly poolers: readonly string[]; readonly notes: readonly string[] } {
  const all = members.flatMap(({ name, pooler }) => (pooler === undefined ? [] : { name, ...pooler }));
  const [first] = all;
  if (first === undefined) throw new CliError(EXIT.refused, "No host is known to have a pooler.", NO_POOLER);
  if (address !== undefined) return { poolers: [address], notes: [] };
  const working = all.filter(({ state }) => ["serving", "read-only", "paused"].includes(state));
  const one = working.find(({ name }) => name === freshness.answeredBy) ?? working[0] ?? first;
  const named = format === "node-postgres" ? [one] : all;
  const notes = [
    ...named
      .filter((each) => !working.includes(each))
      .map(
        ({ name, state }) => `The pooler on ${name} is in the state '${state}': see 'guacamole pooler show'.`,
      ),
    ...members
      .filter(({ kind, version }) => kind === "data" && version === null)
      .map(
        ({ name }) =>
          `${name} is not responding. If it has a pooler, that is missing from this connection string.`,
      ),
    ...(named.length === 1
      ? [
          `This connection string names only the pooler on ${one.name}, and stops working if that host fails. docs/pooler.md shows how to put one address in front of all poolers.`,
        ]
      : []),
  ];
  return { poolers: named.map((each) => each.address), notes };
}

/**
 * Returns the pool mode that a connection string has to suit. Without a role, the string has to suit all
 * roles, and what works with transaction pooling also works with session pooling.
 */
export function poolModeOf({ settings }: PoolerDocument, role: string | undefined): PoolMode {
  const own = new Map(Object.entries(settings.roles ?? {}).map(([name, { mode }]) => [name, mode]));
  if (role !== undefined) return own.get(role) ?? settings.mode;
  return [...own.values()].includes("transaction") ? "transaction" : settings.mode;
}
