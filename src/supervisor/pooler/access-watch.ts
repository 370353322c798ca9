/** Follows what becomes of the roles that use the pooler: whom it turns away, and whose clients cannot go on after a change of the password. */
import type { Pool } from "../../cluster/pooler/pooler.ts";
import { PASSWORD_CHANGED, TURNED_AWAY_MS, type TurnedAway } from "../../cluster/pooler/refusals.ts";
import type { Logins } from "./login-watch.ts";

/** A client that has logged in. */
export interface PooledClient {
  readonly id: string;
  readonly role: string;
  readonly database: string;
  /** It has a server connection: it is in a transaction, or in a session. */
  readonly isLinked: boolean;
}

/**
 * PgBouncer logs in to servers with the keys of the pool's last client, so after a change of the password it opens no connection until a
 * client has come with the new one. That saves all others, and is waited for so long, if the pool has a server connection meanwhile.
 */
const GRACE_MS = 5_000;
const REPORTED_MAX = 20;

/** The clients that a pool had when their password was seen to change. */
interface Outdated {
  readonly ids: ReadonlySet<string>;
  readonly sinceMs: number;
}

export class AccessWatch {
  /** Of the roles that had clients at the last look. */
  #passwords = new Map<string, string>();
  /** By `keyOf`. */
  #outdated = new Map<string, Outdated>();
  readonly #changed = new Set<string>();
  readonly #turnedAway = new Map<string, { readonly why: string; readonly atMs: number }>();

  get turnedAway(): readonly TurnedAway[] {
    return [...this.#turnedAway].map(([role, { why }]) => ({ role, why }));
  }

  /** Then `clientsToEnd` has work. */
  get isWatchingClients(): boolean {
    return this.#changed.size + this.#outdated.size > 0;
  }

  /** @param logins of the roles that are `connected`, have `tried`, or are in `turnedAway`. */
  note(logins: Logins, connected: readonly string[], tried: readonly string[], nowMs: number): void {
    const before = this.#passwords;
    this.#passwords = new Map(connected.map((role) => [role, logins.get(role)?.password ?? ""]));
    for (const [role, password] of this.#passwords) {
      const was = before.get(role) ?? password;
      // Of a role that is refused only the beginning is known.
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

  /** The ids of the clients whose next transaction may find no server connection. No transaction and no session is cut. */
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
