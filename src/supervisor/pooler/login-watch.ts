/**
 * Finds the roles whose clients must be disconnected from the pooler. Terminating a role's sessions on
 * PostgreSQL is not enough, because a pooled client's next transaction gets another server connection.
 */

import type { Pool } from "../../cluster/pooler/pooler.ts";
import { groundOf } from "../../cluster/pooler/refusals.ts";
import { UNKNOWN_ROLE } from "../../postgres/pooler/login-function.ts";

/** What the primary's login function reports about one role. */
export interface Login {
  readonly oid: string;
  /** Why the role is refused, in the form that `groundOf` accepts. Null if the role may log in. */
  readonly refusal: string | null;
  /** The role's password hash, or only the start of the hash if the role is refused. */
  readonly password: string;
}

/** The login state of some roles, by role name. */
export type Logins = ReadonlyMap<string, Login>;

/**
 * Checks whether the primary can be asked about this role. That is impossible for a name that is not UTF-8,
 * and for `UNKNOWN_ROLE`, which stands for all nonexistent roles.
 */
export function canBeAskedFor(role: string): boolean {
  return !role.includes("\ufffd") && role !== UNKNOWN_ROLE;
}

export class LoginWatch {
  /** The roles that had clients at the last check, and whose clients were allowed to stay. */
  #before: Logins = new Map();

  /** Returns the roles that have clients. */
  rolesOf(pools: readonly Pool[]): readonly string[] {
    const used = pools.filter((pool) => pool.activeClients + pool.waitingClients > 0);
    return [...new Set(used.map(({ role }) => role))].filter(canBeAskedFor);
  }

  /**
   * Records the result of a check.
   * @returns the roles that are locked out, and the names that belong to another role than at the last check.
   */
  note(logins: Logins, connected: readonly string[]): ReadonlySet<string> {
    const kept = new Map(
      [...logins].filter(
        ([role, { oid, refusal }]) =>
          (refusal === null || groundOf(refusal).keepsClients === true) &&
          (this.#before.get(role)?.oid ?? oid) === oid,
      ),
    );
    this.#before = new Map([...kept].filter(([role]) => connected.includes(role)));
    return new Set([...logins.keys()].filter((role) => !kept.has(role)));
  }
}
