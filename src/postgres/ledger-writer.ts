/**
 * A client for tests and the demo. It inserts one row after the other, remembers every acknowledged row, and
 * continues on whichever server accepts writes. No acknowledged row may ever be lost.
 *
 * Like a client with several hosts, the writer stays connected to every server, and asks the standbys whether
 * they were promoted. So it measures how long the cluster accepts no writes, and not how long new connections
 * take.
 */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/within.ts";
import { openPool, plainPool } from "./driver.ts";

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
  /** The number of writers that insert in parallel. */
  readonly writers: number;
  /** The pause between two inserts of one writer. With 0 there is no pause. */
  readonly pauseMs: number;
  readonly clock: Clock;
}

/** An acknowledged commit. */
export interface AcknowledgedCommit {
  readonly row: number;
  readonly atMs: number;
}

type Sql = postgres.Sql;

/**
 * The time limit for one query. It includes the login, which takes seconds on a busy host, and would take
 * just as long at each new attempt.
 */
const ANSWER_DEADLINE_MS = 5_000;
const FIND_PRIMARY_DEADLINE_MS = 30_000;
const RETRY_MS = 3;
const RECONNECT_MS = 20;

export class LedgerWriter {
  readonly #options: LedgerOptions;
  readonly #connections: readonly { readonly server: LedgerServer; sql: Sql }[];
  readonly #acknowledged: AcknowledgedCommit[] = [];
  readonly #abort = new AbortController();
  #nextRow = 1;
  #unknownOutcomeCount = 0;
  #errorCount = 0;
  #longestInsertMs = 0;
  #writersDone: Promise<unknown> = Promise.resolve();
  /** The index in `#connections` of the server that was last found to be the primary. */
  #primaryIndex = 0;

  constructor(options: LedgerOptions) {
    this.#options = options;
    this.#connections = options.servers.map((server) => ({ server, sql: connect(options, server) }));
  }

  /** All acknowledged rows, in order. */
  get acknowledged(): readonly AcknowledgedCommit[] {
    return this.#acknowledged;
  }

  /** The number of inserts whose outcome is unknown, as when the connection broke before the answer. */
  get unknownOutcomeCount(): number {
    return this.#unknownOutcomeCount;
  }

  /** The number of inserts that failed with an error of any kind. */
  get errorCount(): number {
    return this.#errorCount;
  }

  /** The longest time that one insert has waited for its answer. */
  get longestInsertMs(): number {
    return this.#longestInsertMs;
  }

  /** Creates the table for the rows. */
  async createTable(): Promise<void> {
    const { sql } = await this.#findPrimary();
    await sql`create table if not exists ledger (row bigint primary key, written_at timestamptz not null default now())`;
  }

  start(): void {
    const writers = Array.from({ length: this.#options.writers }, () => this.#insertUntilStopped());
    this.#writersDone = Promise.all(writers);
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#writersDone;
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map(({ sql }) => sql.end({ timeout: 0 })));
  }

  /** Returns the acknowledged rows that are missing on the current primary. There must be none. */
  async findMissingRows(): Promise<readonly number[]> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + FIND_PRIMARY_DEADLINE_MS;
    // The list is copied before the table is read, because rows that are acknowledged later may be missing
    // from that read.
    const acknowledged = this.#acknowledged.map(({ row }) => row);
    for (;;) {
      const { server } = await this.#findPrimary();
      try {
        const storedRows = await this.#rowsOn(server);
        return acknowledged.filter((row) => !storedRows.has(row));
      } catch (error) {
        // The read is retried, because a load balancer may route to the old primary for some seconds.
        if (clock.nowMs() >= deadlineMs) throw error;
        await clock.sleep(RECONNECT_MS);
      }
    }
  }

  /**
   * Reads all rows over a separate connection, because the writers drop a shared connection when it is slow.
   */
  async #rowsOn(server: LedgerServer): Promise<ReadonlySet<number>> {
    const connection = connect(this.#options, server);
    try {
      const [found] = await connection<{ standby: boolean; rows: string | null }[]>`
        select pg_is_in_recovery() as standby, string_agg(row::text, ',') as rows from ledger`;
      if (found?.standby !== false) throw new Error(`${server.name} leads to a standby`);
      return new Set(found.rows?.split(",").map(Number));
    } finally {
      await connection.end({ timeout: 1 });
    }
  }

  /** Returns the longest time within a period during which no writer had a commit acknowledged. */
  longestCommitGapMs(fromMs: number, toMs: number): number {
    const times = this.#acknowledged.map(({ atMs }) => atMs).filter((atMs) => atMs >= fromMs && atMs <= toMs);
    const edges = [...times, toMs];
    return edges.reduce((longest, atMs, index) => {
      const previous = index === 0 ? fromMs : (edges[index - 1] ?? fromMs);
      return Math.max(longest, atMs - previous);
    }, 0);
  }

  async #insertUntilStopped(): Promise<void> {
    const { clock, pauseMs } = this.#options;
    while (!this.#abort.signal.aborted) {
      const row = this.#nextRow++;
      const sentAtMs = clock.nowMs();
      const isAcknowledged = await this.#insert(row);
      this.#longestInsertMs = Math.max(this.#longestInsertMs, clock.nowMs() - sentAtMs);
      if (isAcknowledged) this.#acknowledged.push({ row, atMs: clock.nowMs() });
      else await this.#switchToPrimary();
      if (pauseMs > 0) await clock.sleep(pauseMs);
    }
  }

  async #insert(row: number): Promise<boolean> {
    const index = this.#primaryIndex;
    const sql = this.#connections[index]?.sql;
    if (sql === undefined) return false;
    try {
      const insert = sql`insert into ledger (row) values (${row})`;
      await within(insert, ANSWER_DEADLINE_MS, { clock: this.#options.clock, what: "insert" });
      return true;
    } catch (error) {
      this.#errorCount += 1;
      // After a read-only error the row was certainly not written. After any other error the outcome is
      // unknown.
      if (isReadOnly(error)) return false;
      this.#unknownOutcomeCount += 1;
      this.#reconnect(index, sql);
      return false;
    }
  }

  async #switchToPrimary(): Promise<void> {
    const found = await this.#pollForPrimary(() => this.#abort.signal.aborted);
    if (found !== null) this.#primaryIndex = found;
  }

  async #findPrimary(): Promise<{ readonly server: LedgerServer; readonly sql: Sql }> {
    const deadlineMs = this.#options.clock.nowMs() + FIND_PRIMARY_DEADLINE_MS;
    const found = await this.#pollForPrimary(() => this.#options.clock.nowMs() >= deadlineMs);
    const connection = found === null ? undefined : this.#connections[found];
    if (connection === undefined || found === null) throw new Error("no server takes writes");
    this.#primaryIndex = found;
    return connection;
  }

  /**
   * Polls the servers until one is a primary, and returns its index. Each server is polled independently, so
   * that one that hangs does not delay the others. Returns null if `shouldGiveUp` returns true first.
   */
  async #pollForPrimary(shouldGiveUp: () => boolean): Promise<number | null> {
    let isFound = false;
    const searches = this.#connections.map(async (_, index) => {
      while (!isFound && !shouldGiveUp()) {
        const answer = await this.#queryRole(index);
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

  async #queryRole(index: number): Promise<"primary" | "standby" | "silent"> {
    const sql = this.#connections[index]?.sql;
    if (sql === undefined) return "silent";
    try {
      const query = sql<{ standby: boolean }[]>`select pg_is_in_recovery() as standby`;
      const [row] = await within(query, ANSWER_DEADLINE_MS, { clock: this.#options.clock, what: "role" });
      return row?.standby === false ? "primary" : "standby";
    } catch {
      // The server does not answer, so the next query uses a new connection.
      this.#reconnect(index, sql);
      return "silent";
    }
  }

  /**
   * Replaces a failed connection, unless another writer has done so already. The driver would keep the
   * queries of a broken connection, and retry them for seconds before it runs a new one.
   */
  #reconnect(index: number, failedSql: Sql): void {
    const connection = this.#connections[index];
    if (connection === undefined || connection.sql !== failedSql) return;
    connection.sql = connect(this.#options, connection.server);
    failedSql.end({ timeout: 0 }).catch(() => {
      // The connection was discarded, so an error in closing it does not matter.
    });
  }
}

/**
 * Creates the role and the database for a ledger writer. It connects to the primary's Unix socket as the
 * superuser.
 */
export async function createLedgerDatabase(target: {
  readonly socketDirectory: string;
  readonly port: number;
  readonly username: string;
  readonly password: string;
}): Promise<void> {
  const sql = openPool({
    host: target.socketDirectory,
    port: target.port,
    username: "postgres",
    database: "postgres",
    max: 1,
  });
  try {
    const name = sql(target.username);
    await sql`create role ${name} login`;
    // A utility statement cannot take parameters. The password needs no quoting, because this process has
    // generated it.
    await sql.unsafe(`alter role "${target.username}" password '${target.password}'`);
    await sql`create database ${name} owner ${name}`;
  } finally {
    await sql.end({ timeout: 1 });
  }
}

function isReadOnly(error: unknown): boolean {
  return error instanceof postgres.PostgresError && error.code === "25006";
}

function connect(options: LedgerOptions, server: LedgerServer): Sql {
  return plainPool({
    host: server.host,
    port: server.port,
    username: options.username,
    password: options.password,
    database: options.database,
    max: options.writers,
    ssl: "prefer",
    connect_timeout: ANSWER_DEADLINE_MS / 1_000,
    backoff: () => 0.01,
    idle_timeout: 0,
    max_lifetime: null,
    fetch_types: false,
    onnotice: () => {},
  });
}
