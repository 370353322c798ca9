/**
 * Finds the roles whose clients must be disconnected from the pooler. Terminating a role's sessions on
 * PostgreSQL is not enough, because a pooled client's next transaction gets another server connection.
 */

import type { Pool } from "../../cluster/pooler/pooler.ts";
import { refusalRuleOf } from "../../cluster/pooler/refusals.ts";
import { UNKNOWN_ROLE } from "../../postgres/pooler/login-function.ts";

/** What the primary's login function reports about one role. */
export interface RoleLogin {
  readonly oid: string;
  /** Why the role is refused, in the form that `refusalRuleOf` accepts. Null if the role may log in. */
  readonly refusal: string | null;
  /** The role's password hash, or only the start of the hash if the role is refused. */
  readonly password: string;
}

/** The login state of some roles, by role name. */
export type RoleLogins = ReadonlyMap<string, RoleLogin>;

/**
 * Checks whether the primary can be asked about this role. That is impossible for a name that is not UTF-8,
 * and for `UNKNOWN_ROLE`, which stands for all nonexistent roles.
 */
export function canBeLookedUp(role: string): boolean {
  return !role.includes("\ufffd") && role !== UNKNOWN_ROLE;
}

export class LoginWatch {
  /** The roles that had clients at the last check, and whose clients were allowed to stay. */
  #previousLogins: RoleLogins = new Map();

  /** Returns the roles that have clients. */
  connectedRolesOf(pools: readonly Pool[]): readonly string[] {
    const poolsWithClients = pools.filter((pool) => pool.activeClients + pool.waitingClients > 0);
    return [...new Set(poolsWithClients.map(({ role }) => role))].filter(canBeLookedUp);
  }

  /**
   * Records the result of a check.
   * @returns the roles that are locked out, and the names that belong to another role than at the last check.
   */
  update(logins: RoleLogins, connected: readonly string[]): ReadonlySet<string> {
    const allowedLogins = new Map(
      [...logins].filter(
        ([role, { oid, refusal }]) =>
          (refusal === null || refusalRuleOf(refusal).keepsClients === true) &&
          (this.#previousLogins.get(role)?.oid ?? oid) === oid,
      ),
    );
    const connectedRoles = new Set(connected);
    this.#previousLogins = new Map([...allowedLogins].filter(([role]) => connectedRoles.has(role)));
    return new Set([...logins.keys()].filter((role) => !allowedLogins.has(role)));
  }
}
