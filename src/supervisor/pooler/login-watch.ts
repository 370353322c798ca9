/**
 * Finds the roles whose clients have to go. Ending a role's sessions on PostgreSQL does not put out a client of the pooler: its next
 * transaction gets another server connection.
 */
import type { Pool } from "../../cluster/pooler/pooler.ts";
import { isRefusal } from "../../postgres/pooler/login-function.ts";

export class LoginWatch {
  /** The password hash of each role that had clients at the last look. */
  #secrets: ReadonlyMap<string, string> = new Map();

  /** Those that have clients. */
  rolesOf(pools: readonly Pool[]): readonly string[] {
    const used = pools.filter((pool) => pool.activeClients + pool.waitingClients > 0);
    return [...new Set(used.map(({ role }) => role))];
  }

  /** @returns the roles that may not log in any more, or have another password. A new role of the same name has another hash. */
  note(secrets: ReadonlyMap<string, string>): ReadonlySet<string> {
    const isKept = ([role, now]: readonly [string, string]) =>
      !isRefusal(now) && (this.#secrets.get(role) ?? now) === now;
    const kept = new Map([...secrets].filter(isKept));
    this.#secrets = kept;
    return new Set([...secrets.keys()].filter((role) => !kept.has(role)));
  }
}
