/**
 * Decides which of a pooler's server connections must be renewed, because their role, database or settings
 * have changed, or because they have no clients any more (`roadmap/0023-pooler.md`).
 */
import type { Pool } from "./pooler.ts";

/** A value that a session takes from the server at login, and keeps until it disconnects. */
export interface LoginTimeValue {
  /**
   * `identity` is the OID behind a role's or database's name. `settings` is a hash of the session's default
   * settings.
   */
  readonly kind: "identity" | "settings";
  /** The role and the database to which the value applies. An empty name means all roles or all databases. */
  readonly role: string;
  readonly database: string;
  readonly value: string;
}

/** A pool's role, and the database to which the pool's name leads. */
export type Login = Pick<LoginTimeValue, "role" | "database">;

/**
 * Returns the pairs of role and database for which a new session may differ from an earlier session. Values
 * that are only in `after` count too, because between two checks even a new name may have meant two different
 * roles.
 */
export function changedLogins(
  before: readonly LoginTimeValue[],
  after: readonly LoginTimeValue[],
): readonly Login[] {
  const textOf = ({ kind, role, database, value }: LoginTimeValue) =>
    [kind, role, database, value].join("\0");
  const [textsBefore, textsAfter] = [new Set(before.map(textOf)), new Set(after.map(textOf))];
  return [
    ...before.filter((fact) => !textsAfter.has(textOf(fact))),
    ...after.filter((fact) => !textsBefore.has(textOf(fact))),
  ];
}

/** Checks whether a login is in the list. An empty name in the list matches every name. */
export function includesLogin(logins: readonly Login[], { role, database }: Login): boolean {
  return logins.some((each) => ["", role].includes(each.role) && ["", database].includes(each.database));
}

/** Checks whether a pool has clients, including idle ones. */
export function hasClients({ activeClients, waitingClients }: Pool): boolean {
  return activeClients + waitingClients > 0;
}

/** Checks whether a pool has server connections, busy or idle. */
export function hasServers({ activeServers, idleServers }: Pool): boolean {
  return activeServers + idleServers > 0;
}

/**
 * Returns the database names that have no client of any role, and whose server connections have not been
 * replaced yet. Until they are, PgBouncer accepts a client without logging in to the server, and answers its
 * first query with the error of the pool's last login, however old that error is.
 *
 * @param served the names that have had server connections since the last replacement.
 */
export function namesWithoutClients(pools: readonly Pool[], served: ReadonlySet<string>): readonly string[] {
  const namesWithClients = new Set(pools.filter(hasClients).map(({ database }) => database));
  const hasHadServers = (pool: Pool) => hasServers(pool) || served.has(pool.database);
  const namesWithServers = new Set(pools.filter(hasHadServers).map(({ database }) => database));
  return [...namesWithServers].filter((name) => !namesWithClients.has(name));
}

/** For each database name, PgBouncer's usage count, and since when that count has not changed. */
export type IdleCounters = ReadonlyMap<string, { readonly uses: string; readonly sinceMs: number }>;

/**
 * How long a database name must be unused before its server connections are closed. With one check each
 * second, that happens 2 to 3 s after the last client. `DROP DATABASE` waits 5 s for the database's sessions.
 */
const NAME_UNUSED_AFTER_MS = 1_500;

/**
 * Finds the database names that have been unused for `NAME_UNUSED_AFTER_MS`.
 * @param uses PgBouncer's usage counts of the `namesWithoutClients`. They reveal clients that came and left
 * between two checks.
 */
export function findUnusedNames(
  before: IdleCounters,
  uses: ReadonlyMap<string, string>,
  nowMs: number,
): { readonly rests: IdleCounters; readonly unused: readonly string[] } {
  const rests = [...uses].map(([name, count]) => {
    const earlier = before.get(name);
    return [name, earlier?.uses === count ? earlier : { uses: count, sinceMs: nowMs }] as const;
  });
  const unused = rests
    .filter(([, { sinceMs }]) => nowMs - sinceMs >= NAME_UNUSED_AFTER_MS)
    .map(([name]) => name);
  return { rests: new Map(rests), unused };
}

/** The result of closing some connections. */
export interface DisconnectResult {
  /** The number of connections that are gone. */
  readonly ended: number;
  /** The number of connections that still exist. */
  readonly left: number;
}

/** The result for a pooler that does not run. */
export const NOTHING_DISCONNECTED: DisconnectResult = { ended: 0, left: 0 };

/** How long a host waits for connections to close before it counts them. */
export const DISCONNECT_WAIT_MS_MAX = 4_000;
