/**
 * Tracks the roles that use the pooler: which of them the pooler refuses, and which clients must be
 * disconnected after a change of their password.
 */
import type { Pool } from "../../cluster/pooler/pooler.ts";
import { PASSWORD_CHANGED, REFUSAL_REPORTED_MS, type RefusedRole } from "../../cluster/pooler/refusals.ts";
import type { RoleLogins } from "./login-watch.ts";

/** A client that has logged in. */
export interface PooledClient {
  readonly id: string;
  readonly role: string;
  readonly database: string;
  /**
   * Whether the client has a server connection, that is, whether it is in a transaction or has a pooled
   * session.
   */
  readonly isLinked: boolean;
}

/**
 * How long a pool that still has a server connection waits for a client with the new password, before its old
 * clients are disconnected. PgBouncer logs in to servers with the SCRAM keys of the pool's last client. So
 * after a change of the password the pool can open no connection until a client has logged in with the new
 * one, which also rescues all other clients.
 */
const PASSWORD_GRACE_MS = 5_000;
const ROLES_REPORTED_MAX = 20;

/** The clients that a pool had when a change of their password was detected. */
interface OutdatedClients {
  readonly ids: ReadonlySet<string>;
  readonly sinceMs: number;
}

export class AccessWatch {
  /** The password hash of each role that had clients at the last check. */
  #passwords = new Map<string, string>();
  /** The clients with an outdated password in each pool, by `poolKeyOf`. */
  #outdatedByPool = new Map<string, OutdatedClients>();
  /** The roles whose password has changed since the last call of `clientsToDisconnect`. */
  readonly #rolesWithNewPassword = new Set<string>();
  /**
   * The roles that are reported as refused, with the reason and the time of their last client or login
   * attempt.
   */
  readonly #refusedRoles = new Map<string, { readonly why: string; readonly atMs: number }>();

  get turnedAway(): readonly RefusedRole[] {
    return [...this.#refusedRoles].map(([role, { why }]) => ({ role, why }));
  }

  /** Whether `clientsToDisconnect` has work to do. */
  get isWatchingClients(): boolean {
    return this.#rolesWithNewPassword.size + this.#outdatedByPool.size > 0;
  }

  /**
   * Records changed passwords, and updates the list of refused roles.
   *
   * @param logins the primary's answer for the roles that are in `connected`, `failedRoles` or `turnedAway`.
   * @param connected the roles that have clients.
   * @param failedRoles the roles that have had a failed login.
   */
  update(
    logins: RoleLogins,
    connected: readonly string[],
    failedRoles: readonly string[],
    nowMs: number,
  ): void {
    const previousPasswords = this.#passwords;
    this.#passwords = new Map(connected.map((role) => [role, logins.get(role)?.password ?? ""]));
    for (const [role, password] of this.#passwords) {
      const previousPassword = previousPasswords.get(role) ?? password;
      // Prefixes are compared, because only the start of a refused role's hash is known.
      if (!previousPassword.startsWith(password) && !password.startsWith(previousPassword))
        this.#rolesWithNewPassword.add(role);
    }
    for (const [role, { refusal }] of logins) {
      const reported = this.#refusedRoles.get(role);
      const isActive = this.#passwords.has(role) || failedRoles.includes(role);
      if (refusal !== null && isActive) this.#recordRefusal(role, refusal, nowMs);
      else if (reported === undefined) continue;
      else if (nowMs - reported.atMs >= REFUSAL_REPORTED_MS) this.#refusedRoles.delete(role);
      else if (refusal !== null) this.#recordRefusal(role, refusal, reported.atMs);
      else if (
        reported.why !== PASSWORD_CHANGED ||
        (this.#passwords.has(role) && !previousPasswords.has(role))
      )
        this.#refusedRoles.delete(role);
    }
  }

  /**
   * Returns the ids of the clients whose next transaction may find no server connection. No client is chosen
   * while it is in a transaction or has a pooled session.
   */
  clientsToDisconnect(
    clients: readonly PooledClient[],
    pools: readonly Pool[],
    nowMs: number,
  ): readonly string[] {
    const poolsWithServers = new Set(
      pools.filter((pool) => pool.activeServers + pool.idleServers > 0).map(poolKeyOf),
    );
    const previousOutdated = this.#outdatedByPool;
    this.#outdatedByPool = new Map();
    const toDisconnect: PooledClient[] = [];
    for (const [key, poolClients] of Map.groupBy(clients, poolKeyOf)) {
      const hasNewPassword = poolClients.some(({ role }) => this.#rolesWithNewPassword.has(role));
      const outdated = hasNewPassword
        ? { ids: new Set(poolClients.map(({ id }) => id)), sinceMs: nowMs }
        : previousOutdated.get(key);
      if (outdated === undefined || poolClients.some(({ id }) => !outdated.ids.has(id))) continue;
      this.#outdatedByPool.set(key, outdated);
      if (!poolsWithServers.has(key) || nowMs - outdated.sinceMs >= PASSWORD_GRACE_MS)
        toDisconnect.push(...poolClients.filter(({ isLinked }) => !isLinked));
    }
    this.#rolesWithNewPassword.clear();
    for (const { role } of toDisconnect) this.#recordRefusal(role, PASSWORD_CHANGED, nowMs);
    return toDisconnect.map(({ id }) => id);
  }

  #recordRefusal(role: string, why: string, atMs: number): void {
    if (this.#refusedRoles.has(role) || this.#refusedRoles.size < ROLES_REPORTED_MAX)
      this.#refusedRoles.set(role, { why, atMs });
  }
}

function poolKeyOf({ role, database }: Pick<Pool, "role" | "database">): string {
  return `${role}\0${database}`;
}
