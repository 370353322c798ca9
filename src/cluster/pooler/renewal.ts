/** Decides which of a pooler's server connections have outlived what they were made for (`roadmap/0023-pooler.md`). */
import type { Pool } from "./pooler.ts";

/** Something that a session takes from the server at its login, and keeps. */
export interface SessionFact {
  /** `identity`: the oid behind a name. `settings`: a hash of them. */
  readonly kind: "identity" | "settings";
  /** Empty: it holds for all. */
  readonly role: string;
  readonly database: string;
  readonly value: string;
}

/** A pool's role, and the database that its name leads to. */
export type Login = Pick<SessionFact, "role" | "database">;

/** The logins for which a new session may differ from an earlier one. Between two looks, even a new name may have meant two roles. */
export function changedLogins(
  before: readonly SessionFact[],
  after: readonly SessionFact[],
): readonly Login[] {
  const textOf = ({ kind, role, database, value }: SessionFact) => [kind, role, database, value].join("\0");
  const [had, has] = [new Set(before.map(textOf)), new Set(after.map(textOf))];
  return [
    ...before.filter((fact) => !has.has(textOf(fact))),
    ...after.filter((fact) => !had.has(textOf(fact))),
  ];
}

/** Whether a login is one of these, where an empty name stands for all. */
export function isAmong(logins: readonly Login[], { role, database }: Login): boolean {
  return logins.some((each) => ["", role].includes(each.role) && ["", database].includes(each.database));
}

/** Idle ones count. */
export function hasClients({ activeClients, waitingClients }: Pool): boolean {
  return activeClients + waitingClients > 0;
}

/** Connections to a server, busy or idle. */
export function hasServers({ activeServers, idleServers }: Pool): boolean {
  return activeServers + idleServers > 0;
}

/**
 * The names that have no client of any role, and are still to be renewed. Until then PgBouncer greets a client without a login to the
 * server, and answers its first query with the error of the pool's last login, however old.
 *
 * @param served the names that have had server connections since their last renewal.
 */
export function desertedNames(pools: readonly Pool[], served: ReadonlySet<string>): readonly string[] {
  const used = new Set(pools.filter(hasClients).map(({ database }) => database));
  const isOpen = (pool: Pool) => hasServers(pool) || served.has(pool.database);
  const open = new Set(pools.filter(isOpen).map(({ database }) => database));
  return [...open].filter((name) => !used.has(name));
}

/** By name: since when PgBouncer's count of its uses has stood still. */
export type Rests = ReadonlyMap<string, { readonly uses: string; readonly sinceMs: number }>;

/** With a look each second that is 2 to 3 s after the last client. PostgreSQL waits 5 s for the sessions of a database that it drops. */
const UNUSED_MS = 1_500;

/** @param uses of the `desertedNames`. They tell of clients that came and left between two looks. */
export function findUnused(
  before: Rests,
  uses: ReadonlyMap<string, string>,
  nowMs: number,
): { readonly rests: Rests; readonly unused: readonly string[] } {
  const rests = [...uses].map(([name, count]) => {
    const rest = before.get(name);
    return [name, rest?.uses === count ? rest : { uses: count, sinceMs: nowMs }] as const;
  });
  const unused = rests.filter(([, { sinceMs }]) => nowMs - sinceMs >= UNUSED_MS).map(([name]) => name);
  return { rests: new Map(rests), unused };
}

/** What came of ending some connections. */
export interface Ended {
  /** Those that are gone. */
  readonly ended: number;
  /** Those that are still there. */
  readonly left: number;
}

/** Of a pooler that does not run. */
export const NONE_ENDED: Ended = { ended: 0, left: 0 };

/** How long a host waits for connections to end before it counts them. */
export const ENDING_MS_MAX = 4_000;
