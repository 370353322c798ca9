/**
 * A writer for tests: it inserts one row after the other, remembers every acknowledged one, and continues on whichever server accepts
 * writes. No remembered row may ever be lost.
 *
 * It keeps a connection to every server and asks standbys whether they were promoted, like a client with several hosts. So it measures
 * the silence of the cluster, not the time for new connections.
 */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/within.ts";

export interface LedgerServer {
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

export interface LedgerOptions {
  readonly servers: readonly LedgerServer[];
  readonly username: string;
  readonly password: string;
  readonly database: string;
  /** Parallel writers. */
  readonly writers: number;
  /** The pause between two rows of a writer. 0: none. */
  readonly pauseMs: number;
  readonly clock: Clock;
}

/** An acknowledged commit. */
export interface Acknowledged {
  readonly row: number;
  readonly atMs: number;
}

type Sql = postgres.Sql;

/** The limit includes a login, which takes seconds on a busy host and would take as long at each new attempt. */
const ANSWER_DEADLINE_MS = 5_000;
const FIND_DEADLINE_MS = 30_000;
const RETRY_MS = 3;
const RECONNECT_MS = 20;

export class LedgerWriter {
  readonly #options: LedgerOptions;
  readonly #connections: readonly { readonly server: LedgerServer; sql: Sql }[];
  readonly #acknowledged: Acknowledged[] = [];
  readonly #abort = new AbortController();
  #nextRow = 1;
  #unknown = 0;
  #failed = 0;
  #longestInsertMs = 0;
  #running: Promise<unknown> = Promise.resolve();
  #primary = 0;

  constructor(options: LedgerOptions) {
    this.#options = options;
    this.#connections = options.servers.map((server) => ({ server, sql: connect(options, server) }));
  }

  /** All acknowledged rows, in order. */
  get acknowledged(): readonly Acknowledged[] {
    return this.#acknowledged;
  }

  /** Rows with an unknown result: the connection broke before the answer. */
  get unknownCount(): number {
    return this.#unknown;
  }

  /** Inserts that got an error of any kind. */
  get errorCount(): number {
    return this.#failed;
  }

  /** The longest time that one insert has waited for its answer. */
  get longestInsertMs(): number {
    return this.#longestInsertMs;
  }

  /** Creates the table for the rows. */
  async prepare(): Promise<void> {
    const { sql } = await this.#findPrimary();
    await sql`create table if not exists ledger (row bigint primary key, written_at timestamptz not null default now())`;
  }

  start(): void {
    const writers = Array.from({ length: this.#options.writers }, () => this.#write());
    this.#running = Promise.all(writers);
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#running;
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map(({ sql }) => sql.end({ timeout: 0 })));
  }

  /** The acknowledged rows that are missing on the present primary. There must be none. */
  async missing(): Promise<readonly number[]> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + FIND_DEADLINE_MS;
    // Taken before the rows are read: later acknowledged rows may not be among them.
    const acknowledged = this.#acknowledged.map(({ row }) => row);
    for (;;) {
      const { server } = await this.#findPrimary();
      try {
        const stored = await this.#rowsOn(server);
        return acknowledged.filter((row) => !stored.has(row));
      } catch (error) {
        // For some seconds a load balancer may still lead to the old primary.
        if (clock.nowMs() >= deadlineMs) throw error;
        await clock.sleep(RECONNECT_MS);
      }
    }
  }

  /** Over a connection of its own: writers drop theirs when it is slow. */
  async #rowsOn(server: LedgerServer): Promise<ReadonlySet<number>> {
    const own = connect(this.#options, server);
    try {
      const [found] = await own<{ standby: boolean; rows: string | null }[]>`
        select pg_is_in_recovery() as standby, string_agg(row::text, ',') as rows from ledger`;
      if (found?.standby !== false) throw new Error(`${server.name} leads to a standby`);
      return new Set(found.rows?.split(",").map(Number));
    } finally {
      await own.end({ timeout: 1 });
    }
  }

  /** The longest time between two acknowledgements in a period, of all writers together. */
  longestSilenceMs(fromMs: number, toMs: number): number {
    const times = this.#acknowledged.map(({ atMs }) => atMs).filter((atMs) => atMs >= fromMs && atMs <= toMs);
    const edges = [...times, toMs];
    return edges.reduce((longest, atMs, index) => {
      const previous = index === 0 ? fromMs : (edges[index - 1] ?? fromMs);
      return Math.max(longest, atMs - previous);
    }, 0);
  }

  async #write(): Promise<void> {
    const { clock, pauseMs } = this.#options;
    while (!this.#abort.signal.aborted) {
      const row = this.#nextRow++;
      const sentAtMs = clock.nowMs();
      const isAcknowledged = await this.#insert(row);
      this.#longestInsertMs = Math.max(this.#longestInsertMs, clock.nowMs() - sentAtMs);
      if (isAcknowledged) this.#acknowledged.push({ row, atMs: clock.nowMs() });
      else await this.#findNext();
      if (pauseMs > 0) await clock.sleep(pauseMs);
    }
  }

  async #insert(row: number): Promise<boolean> {
    const index = this.#primary;
    const sql = this.#connections[index]?.sql;
    if (sql === undefined) return false;
    try {
      const insert = sql`insert into ledger (row) values (${row})`;
      await within(insert, ANSWER_DEADLINE_MS, { clock: this.#options.clock, what: "insert" });
      return true;
    } catch (error) {
      this.#failed += 1;
      // Read-only: certainly not written. After any other error it is unknown.
      if (isReadOnly(error)) return false;
      this.#unknown += 1;
      this.#renew(index, sql);
      return false;
    }
  }

  async #findNext(): Promise<void> {
    const found = await this.#firstPrimary(() => this.#abort.signal.aborted);
    if (found !== null) this.#primary = found;
  }

  async #findPrimary(): Promise<{ readonly server: LedgerServer; readonly sql: Sql }> {
    const deadlineMs = this.#options.clock.nowMs() + FIND_DEADLINE_MS;
    const found = await this.#firstPrimary(() => this.#options.clock.nowMs() >= deadlineMs);
    const connection = found === null ? undefined : this.#connections[found];
    if (connection === undefined || found === null) throw new Error("no server takes writes");
    this.#primary = found;
    return connection;
  }

  /** Asks every server independently, so that one that hangs does not delay the others. Null: given up. */
  async #firstPrimary(isGivenUp: () => boolean): Promise<number | null> {
    let isFound = false;
    const searches = this.#connections.map(async (_, index) => {
      while (!isFound && !isGivenUp()) {
        const answer = await this.#ask(index);
        if (answer === "primary") {
          isFound = true;
          return index;
        }
        await this.#options.clock.sleep(answer === "standby" ? RETRY_MS : RECONNECT_MS);
      }
      throw new Error("the search is over");
    });
    try {
      return await Promise.any(searches);
    } catch (error) {
      if (error instanceof AggregateError) return null;
      throw error;
    }
  }

  async #ask(index: number): Promise<"primary" | "standby" | "silent"> {
    const sql = this.#connections[index]?.sql;
    if (sql === undefined) return "silent";
    try {
      const asked = sql<{ standby: boolean }[]>`select pg_is_in_recovery() as standby`;
      const [row] = await within(asked, ANSWER_DEADLINE_MS, { clock: this.#options.clock, what: "role" });
      return row?.standby === false ? "primary" : "standby";
    } catch {
      // It does not answer, so it is asked again over another connection.
      this.#renew(index, sql);
      return "silent";
    }
  }

  /**
   * The driver keeps queries of a broken connection and repeats them for seconds before any new one. So a failed connection is dropped,
   * unless another writer has done that.
   */
  #renew(index: number, failed: Sql): void {
    const connection = this.#connections[index];
    if (connection === undefined || connection.sql !== failed) return;
    connection.sql = connect(this.#options, connection.server);
    failed.end({ timeout: 0 }).catch(() => {
      // The connection was dropped, and its result does not matter.
    });
  }
}

/** Creates the role and the database of a ledger writer, over the primary's Unix socket as its superuser. */
export async function createLedgerDatabase(place: {
  readonly socketDirectory: string;
  readonly port: number;
  readonly username: string;
  readonly password: string;
}): Promise<void> {
  const sql = postgres({
    host: place.socketDirectory,
    port: place.port,
    username: "postgres",
    database: "postgres",
    max: 1,
  });
  try {
    const name = sql(place.username);
    await sql`create role ${name} login`;
    // A utility statement has no parameters. This process has created the password, which needs no quoting.
    await sql.unsafe(`alter role "${place.username}" password '${place.password}'`);
    await sql`create database ${name} owner ${name}`;
  } finally {
    await sql.end({ timeout: 1 });
  }
}

function isReadOnly(error: unknown): boolean {
  return error instanceof postgres.PostgresError && error.code === "25006";
}

function connect(options: LedgerOptions, server: LedgerServer): Sql {
  return postgres({
    host: server.host,
    port: server.port,
    username: options.username,
    password: options.password,
    database: options.database,
    max: options.writers,
    // Clients on other hosts need it.
    ssl: "prefer",
    connect_timeout: ANSWER_DEADLINE_MS / 1_000,
    backoff: () => 0.01,
    idle_timeout: 0,
    max_lifetime: null,
    fetch_types: false,
    onnotice: () => {},
  });
}
