/**
 * Tracks the roles that use the pooler: which of them the pooler refuses, and which clients must be
 * disconnected after a change of their password.
 */
import type { Pool } from "../../cluster/pooler/pooler.ts";
import { PASSWORD_CHANGED, TURNED_AWAY_MS, type TurnedAway } from "../../cluster/pooler/refusals.ts";
import type { Logins } from "./login-watch.ts";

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
const GRACE_MS = 5_000;
const REPORTED_MAX = 20;

/** The clients that a pool had when a change of their password was detected. */
interface Outdated {
  readonly ids: ReadonlySet<string>;
  readonly sinceMs: number;
}

export class AccessWatch {
  /** The password hash of each role that had clients at the last check. */
  #passwords = new Map<string, string>();
  /** The clients with an outdated password in each pool, by `keyOf`. */
  #outdated = new Map<string, Outdated>();
  /** The roles whose password has changed since the last call of `clientsToEnd`. */
  readonly #changed = new Set<string>();
  /**
   * The roles that are reported as refused, with the reason and the time of their last client or login
   * attempt.
   */
  readonly #turnedAway = new Map<string, { readonly why: string; readonly atMs: number }>();

  get turnedAway(): readonly TurnedAway[] {
    return [...this.#turnedAway].map(([role, { why }]) => ({ role, why }));
  }

  /** Whether `clientsToEnd` has work to do. */
  get isWatchingClients(): boolean {
    return this.#changed.size + this.#outdated.size > 0;
  }

  /**
   * Records changed passwords, and updates the list of refused roles.
   *
   * @param logins the primary's answer for the roles that are in `connected`, `tried` or `turnedAway`.
   * @param connected the roles that have clients.
   * @param tried the roles that have had a failed login.
   */
  note(logins: Logins, connected: readonly string[], tried: readonly string[], nowMs: number): void {
    const before = this.#passwords;
    this.#passwords = new Map(connected.map((role) => [role, logins.get(role)?.password ?? ""]));
    for (const [role, password] of this.#passwords) {
      const was = before.get(role) ?? password;
      // Prefixes are compared, because only the start of a refused role's hash is known.
      if (!was.startsWith(password) && !password.startsWith(was)) this.#changed.add(role);
    }
    for (const [role, { refusal }] of logins) {
      const known = this.#turnedAway.get(role);
      const isSeen = this.#passwords.has(role) || tried.includes(role);
      if (refusal !== null && isSeen) this.#report(role, refusal, nowMs);
      else if (known === undefined) continue;
      else if (nowMs - known.atMs >= TURNED_AWAY_MS) this.#turnedAway.delete(role);
      else if (refusal !== null) this.#report(role, refusal, known.atMs);
      else if (known.why !== PASSWORD_CHANGED || (this.#passwords.has(role) && !before.has(role)))
        this.#turnedAway.delete(role);
    }
  }

  /**
   * Returns the ids of the clients whose next transaction may find no server connection. No client is chosen
   * while it is in a transaction or has a pooled session.
   */
  clientsToEnd(clients: readonly PooledClient[], pools: readonly Pool[], nowMs: number): readonly string[] {
    const served = new Set(pools.filter((pool) => pool.activeServers + pool.idleServers > 0).map(keyOf));
    const before = this.#outdated;
    this.#outdated = new Map();
    const ended: PooledClient[] = [];
    for (const [key, present] of Map.groupBy(clients, keyOf)) {
      const isNew = present.some(({ role }) => this.#changed.has(role));
      const outdated = isNew
        ? { ids: new Set(present.map(({ id }) => id)), sinceMs: nowMs }
        : before.get(key);
      if (outdated === undefined || present.some(({ id }) => !outdated.ids.has(id))) continue;
      this.#outdated.set(key, outdated);
      if (!served.has(key) || nowMs - outdated.sinceMs >= GRACE_MS)
        ended.push(...present.filter(({ isLinked }) => !isLinked));
    }
    this.#changed.clear();
    for (const { role } of ended) this.#report(role, PASSWORD_CHANGED, nowMs);
    return ended.map(({ id }) => id);
  }

  #report(role: string, why: string, atMs: number): void {
    if (this.#turnedAway.has(role) || this.#turnedAway.size < REPORTED_MAX)
      this.#turnedAway.set(role, { why, atMs });
  }
}

function keyOf({ role, database }: Pick<Pool, "role" | "database">): string {
  return `${role}\0${database}`;
}
