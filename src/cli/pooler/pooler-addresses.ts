import type { PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import type { PoolMode } from "../../cluster/pooler/pooler-spec.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { ConnectionRequest } from "../status/connection-string.ts";
import type { ChosenLogin } from "../status/dsn-login.ts";
import { NO_POOLER_HINT } from "./pooler-commands.ts";

/**
 * Returns the addresses for `guacamole dsn --pooler`, and the notes that the user should see about them.
 * @throws {CliError} if there is no pooler.
 */
export function poolerAddresses(
  { members, freshness }: ClusterDocument,
  { address, format }: Pick<ConnectionRequest, "format"> & { readonly address?: string },
): { readonly poolers: readonly string[]; readonly notes: readonly string[] } {
  const allPoolers = members.flatMap(({ name, pooler }) => (pooler === undefined ? [] : { name, ...pooler }));
  const [first] = allPoolers;
  if (first === undefined)
    throw new CliError(EXIT.refused, "No host is known to have a pooler.", NO_POOLER_HINT);
  if (address !== undefined) return { poolers: [address], notes: [] };
  const working = allPoolers.filter(({ state }) => ["serving", "read-only", "paused"].includes(state));
  const preferred = working.find(({ name }) => name === freshness.answeredBy) ?? working[0] ?? first;
  const listed = format === "node-postgres" ? [preferred] : allPoolers;
  const notes = [
    ...listed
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
    ...(listed.length === 1
      ? [
          `This connection string names only the pooler on ${preferred.name}, and stops working if that host fails. 'guacamole haproxy' puts one address in front of all poolers.`,
        ]
      : []),
  ];
  return { poolers: listed.map((each) => each.address), notes };
}

/**
 * Returns the pool mode that a connection string has to suit. Without a role, the string has to suit all
 * roles, and what works with transaction pooling also works with session pooling.
 */
export function poolModeOf({ settings }: PoolerDocument, user: ChosenLogin | undefined): PoolMode {
  const modesByRole = new Map(Object.entries(settings.roles ?? {}).map(([name, { mode }]) => [name, mode]));
  if (user !== undefined) return modesByRole.get(user.login) ?? modesByRole.get(user.role) ?? settings.mode;
  return [...modesByRole.values()].includes("transaction") ? "transaction" : settings.mode;
}
