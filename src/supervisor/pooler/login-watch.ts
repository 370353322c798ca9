/**
 * Finds the roles whose clients have to go. Ending a role's sessions on PostgreSQL does not put out a client of the pooler: its next
 * transaction gets another server connection.
 */

import type { Pool } from "../../cluster/pooler/pooler.ts";
import { groundOf } from "../../cluster/pooler/refusals.ts";
import { UNKNOWN_ROLE } from "../../postgres/pooler/login-function.ts";

export interface Login {
  readonly oid: string;
  /** As `groundOf` takes it. Null: it may log in. */
  readonly refusal: string | null;
  /** Its hash, or only the beginning of that if it is refused. */
  readonly password: string;
}

/** By the role's name. */
export type Logins = ReadonlyMap<string, Login>;

/** A name that is not UTF-8 cannot, nor the one that stands for all that do not exist. */
export function canBeAskedFor(role: string): boolean {
  return !role.includes("\ufffd") && role !== UNKNOWN_ROLE;
}

export class LoginWatch {
  /** Of the roles that had clients at the last look, and whose clients could stay. */
  #before: Logins = new Map();

  /** Those that have clients. */
  rolesOf(pools: readonly Pool[]): readonly string[] {
    const used = pools.filter((pool) => pool.activeClients + pool.waitingClients > 0);
    return [...new Set(used.map(({ role }) => role))].filter(canBeAskedFor);
  }

  /** @returns the roles that are locked, and those whose name has gone to another role. */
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
