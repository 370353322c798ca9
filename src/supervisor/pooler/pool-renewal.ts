/**
 * Makes PgBouncer replace (renew) the server connections of a database name: when nobody uses the name, when
 * its role or database has changed, and on request. A short `server_lifetime` would not be enough, because a
 * pool also keeps some settings of its first login until `RECONNECT`.
 */
import type { Clock } from "../../base/clock.ts";
import type { Pool } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import {
  changedLogins,
  DISCONNECT_WAIT_MS_MAX,
  type DisconnectResult,
  findUnusedNames,
  hasClients,
  hasServers,
  type IdleCounters,
  includesLogin,
  type Login,
  namesWithoutClients,
} from "../../cluster/pooler/renewal.ts";
import { PoolerSession, type Row } from "../../postgres/pooler/pooler-session.ts";
import { INTERNAL_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { factsQuery, parseFacts, type ServerFacts } from "../../postgres/pooler/session-facts.ts";
import { type PoolerConsole, quoteForConsole } from "./pooler-console.ts";

export interface RenewalOptions {
  readonly socketPath: string;
  readonly console: PoolerConsole;
  readonly askPrimary: (sql: string) => Promise<readonly Row[]>;
  /** Returns the names that are routed to the standby, each with its database. */
  readonly readers: () => ReadonlyMap<string, string>;
  readonly disconnectClients: (ids: readonly string[], why: string) => Promise<void>;
  /** Asks for another step of `PoolerController` as soon as possible. */
  readonly wake: () => void;
  readonly clock: Clock;
}

/**
 * What the last check of one server has found. A change reaches a standby later than the primary, so each
 * server is asked separately about the pools that are routed to it.
 */
interface ServerObservation {
  known: ServerFacts | null;
  refused: { readonly logins: readonly Login[]; readonly atMs: number };
  /** Whether a query to this server is in progress. */
  isAsked: boolean;
}

const QUERY_DEADLINE_MS = 3_000;
const POLL_MS = 50;
/**
 * How long the first check of a server is delayed after a period in which no pool was in use. That check
 * finds all changes of roles and databases from the idle period, and so also replaces connections that were
 * opened after those changes. The delay gives the member time to ask which role such a connection belongs to,
 * because PostgreSQL's log of an application's first failed `DEALLOCATE` names only the process.
 */
const FIRST_CHECK_DELAY_MS = 2_500;
/**
 * How long `CONNECT` must be missing before clients are disconnected. A script may revoke the privilege from
 * all roles, and then grant it to some.
 */
const CONNECT_GRACE_MS = 900;

export class PoolRenewal {
  readonly #options: RenewalOptions;
  readonly #standbySession: PoolerSession;
  readonly #primary: ServerObservation = { known: null, refused: { logins: [], atMs: 0 }, isAsked: false };
  readonly #standby: ServerObservation = { known: null, refused: { logins: [], atMs: 0 }, isAsked: false };
  /** The database names whose server connections are to be replaced. */
  readonly #dueNames = new Set<string>();
  /** The names that have had server connections since their last renewal (see `namesWithoutClients`). */
  #namesWithServers: ReadonlySet<string> = new Set();
  #idleNames: IdleCounters = new Map();
  /** The last time at which no pool was in use. */
  #lastIdleAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: RenewalOptions) {
    const { socketPath, clock } = options;
    this.#options = options;
    const target = { socketPath, user: POOLER_ROLE, database: INTERNAL_NAMES.standby };
    this.#standbySession = new PoolerSession(target, clock);
  }

  /** Whether the server connections of some database names are waiting to be replaced by `renewDue`. */
  get isDue(): boolean {
    return this.#dueNames.size > 0;
  }

  close(): void {
    this.#standbySession.close();
  }

  /**
   * Replaces the server connections of the names that are due. This aborts server logins that are in
   * progress: see `PoolerConsole.finishLogins`.
   */
  async renewDue(): Promise<void> {
    const names = [...this.#dueNames];
    // The set is cleared first, because a change that is detected during the `RECONNECT` needs a renewal of
    // its own.
    this.#dueNames.clear();
    await this.#options.console.reconnect(names).catch((error: unknown) => {
      for (const name of names) this.#dueNames.add(name);
      throw error;
    });
  }

  /**
   * Closes the server connections of the names that nobody uses. Otherwise `min_pool_size` would keep a
   * pool's last connection even after its clients have disconnected.
   * @param pools the current pools.
   */
  async closeUnused(pools: readonly Pool[]): Promise<void> {
    const { console, clock } = this.#options;
    const deserted = new Set(namesWithoutClients(pools, this.#namesWithServers));
    const uses = deserted.size === 0 ? [] : [...(await console.assignmentCounts())];
    const desertedUses = new Map(uses.filter(([name]) => deserted.has(name)));
    const { rests, unused } = findUnusedNames(this.#idleNames, desertedUses, clock.nowMs());
    this.#idleNames = rests;
    // Names without clients have no server login in progress, so they can be renewed at once. A name that the
    // console does not accept can only be renewed together with all others, which may have logins in
    // progress.
    await console.reconnect(unused.filter((name) => quoteForConsole(name) !== null));
    for (const name of unused) if (quoteForConsole(name) === null) this.#dueNames.add(name);
    const servedPools = pools.filter((pool) => hasServers(pool) || this.#namesWithServers.has(pool.database));
    this.#namesWithServers = new Set(servedPools.map(({ database }) => database)).difference(new Set(unused));
  }

  /**
   * Checks the servers for changes of roles and databases. The primary is asked once at the start. After that
   * a server is asked only while applications use it.
   */
  async checkServers(pools: readonly Pool[]): Promise<void> {
    const readers = this.#options.readers();
    const readerPools = pools.filter(({ database }) => readers.has(database));
    const writerPools = pools.filter(({ database }) => !readers.has(database));
    const isInUse = (pool: Pool) => hasClients(pool) || hasServers(pool);
    const nowMs = this.#options.clock.nowMs();
    if (!pools.some(isInUse)) this.#lastIdleAtMs = nowMs;
    const needsCheck = (serverPools: readonly Pool[]) =>
      nowMs - this.#lastIdleAtMs > FIRST_CHECK_DELAY_MS && serverPools.some(isInUse);
    if (this.#primary.known === null || needsCheck(writerPools))
      await this.#checkServer(this.#primary, writerPools, this.#options.askPrimary);
    this.#standby.known ??= this.#primary.known;
    if (needsCheck(readerPools))
      await this.#checkServer(this.#standby, readerPools, (sql) =>
        this.#standbySession.query(sql, QUERY_DEADLINE_MS),
      );
    else if (!this.#standby.isAsked) this.#standbySession.close();
  }

  /**
   * Replaces server connections for `guacamole pooler reconnect`. The connections that are counted as `left`
   * serve a transaction or a session, and close when that ends.
   *
   * @param database null for all databases.
   * @throws {Error} if PgBouncer could still reuse one of the old connections.
   */
  async reconnect(database: string | null): Promise<DisconnectResult> {
    const { console, clock, wake, readers } = this.#options;
    const allNames = (await console.pools()).map((pool) => pool.database);
    const databaseOfReader = readers();
    const names = new Set(
      allNames.filter((name) => database === null || [name, databaseOfReader.get(name)].includes(database)),
    );
    const oldServers = (await console.servers()).filter((server) => names.has(server.database));
    const ids = new Set(oldServers.map(({ id }) => id));
    for (const name of names) this.#dueNames.add(name);
    wake();
    for (
      const untilMs = clock.nowMs() + DISCONNECT_WAIT_MS_MAX;
      clock.nowMs() < untilMs;
      await clock.sleep(POLL_MS)
    ) {
      const remaining = (await console.servers()).filter(({ id }) => ids.has(id));
      if (!this.isDue && remaining.every(({ isClosing, isLinked }) => isClosing && isLinked))
        return { ended: ids.size - remaining.length, left: remaining.length };
    }
    throw new Error("PgBouncer has not closed its server connections yet: it may be paused");
  }

  /** Disconnects the clients of these roles, for `guacamole role disconnect`. */
  async disconnect(roles: readonly string[]): Promise<DisconnectResult> {
    const { console, disconnectClients } = this.#options;
    const clients = () => console.clientsWhere((role) => roles.includes(role));
    const ids = new Set(await clients());
    await disconnectClients([...ids], "their role is disconnected on request");
    const remaining = (await clients()).filter((id) => ids.has(id)).length;
    return { ended: ids.size - remaining, left: remaining };
  }

  /**
   * Asks one server for changes, marks the affected names as due, and disconnects the clients that have lost
   * `CONNECT`.
   */
  async #checkServer(
    observed: ServerObservation,
    pools: readonly Pool[],
    ask: RenewalOptions["askPrimary"],
  ): Promise<void> {
    const { console, disconnectClients, wake, clock } = this.#options;
    const readers = this.#options.readers();
    const loginOf = ({ role, database }: Login) => ({ role, database: readers.get(database) ?? database });
    if (observed.isAsked) return;
    observed.isAsked = true;
    const rows = await ask(factsQuery(observed.known, pools.filter(hasClients).map(loginOf))).finally(() => {
      observed.isAsked = false;
    });
    const { changed, refused } = parseFacts(rows);
    const logins =
      changed === null ? [] : changedLogins(observed.known?.facts ?? changed.facts, changed.facts);
    for (const pool of pools) if (includesLogin(logins, loginOf(pool))) this.#dueNames.add(pool.database);
    observed.known = changed ?? observed.known;
    if (this.isDue) wake();
    if (clock.nowMs() - observed.refused.atMs < CONNECT_GRACE_MS) return;
    const stillRefused = refused.filter((login) => includesLogin(observed.refused.logins, login));
    observed.refused = { logins: refused, atMs: clock.nowMs() };
    if (stillRefused.length === 0) return;
    const ids = await console.clientsWhere((role, database) =>
      includesLogin(stillRefused, loginOf({ role, database })),
    );
    await disconnectClients(ids, "their role may not connect to the database");
  }
}
