/**
 * Finds the roles whose clients have to go. Ending a role's sessions on PostgreSQL does not put out a client of the pooler: its next
 * transaction gets another server connection.
 */
import type { Pool } from "../../cluster/pooler/pooler.ts";

/** By name: the role's oid. Null: it may not log in. */
export type Logins = ReadonlyMap<string, string | null>;

export class LoginWatch {
  /** Of the roles that had clients at the last look, and could log in. */
  #before: Logins = new Map();

  /** Those that have clients. A name that is not UTF-8 cannot be asked for. */
  rolesOf(pools: readonly Pool[]): readonly string[] {
    const used = pools.filter((pool) => pool.activeClients + pool.waitingClients > 0);
    return [...new Set(used.map(({ role }) => role))].filter((role) => !role.includes("\ufffd"));
  }

  /** @returns the roles that may not log in, and those whose name has gone to another role. */
  note(logins: Logins): ReadonlySet<string> {
    const kept = new Map(
      [...logins].filter(([role, oid]) => oid !== null && (this.#before.get(role) ?? oid) === oid),
    );
    this.#before = kept;
    return new Set([...logins.keys()].filter((role) => !kept.has(role)));
  }
}
