/**
 * Four writers that keep books, the same for every rival: each inserts one row after the other, remembers what was
 * acknowledged and by whom, and goes on at whichever server takes writes.
 *
 * Each keeps a connection to every server, as a multi-host client with a pool does. While an insert stands still for
 * longer than its patience, the others are asked whether they were promoted: so the silence that is measured is the
 * cluster's, and not a client's time-out. As *ordinary* clients they do what libpq does with several hosts and
 * `target_session_attrs=read-write`: one connection, no end to their patience, and then one host after the other.
 */
import postgres from "postgres";
import type { Clock } from "../../../src/base/clock.ts";
import { DeadlineExceeded, within } from "../../../src/base/within.ts";
import type { RivalServer } from "./rival.ts";

export const WRITER_COUNT = 4;
export const BENCH_USER = "bench";
const PATIENCE_MS = 100;
export const STALL_MS = 100;
const ASK_MS_MAX = 1_000;

/** How long a writer sleeps after a row, after a standby's answer, and after a server that did not answer. */
export interface Pace {
  readonly pauseMs: number;
  readonly retryMs: number;
  readonly reconnectMs: number;
}

/** The writers together insert about 500 rows a second, and find a new primary within milliseconds. */
export const FAST: Pace = { pauseMs: 5, retryMs: 3, reconnectMs: 20 };
/** This pace is exact to a tenth of a second, and leaves the cores to other clusters. */
export const SLOW: Pace = { pauseMs: 50, retryMs: 50, reconnectMs: 100 };

export type Habit = "watchful" | "ordinary";

interface Acknowledged {
  readonly row: number;
  readonly atMs: number;
  readonly writer: number;
  /** Which server, and over which connection: a new one after a restart. */
  readonly server: number;
  readonly connection: number;
}

/** A time in which no writer got an acknowledgement. */
export interface Stall {
  /** Its beginning, counted from the failure. */
  readonly afterMs: number;
  readonly forMs: number;
}

export interface Silence {
  /** The longest of all, and every other one of at least `COMMIT_STALL_MS`, in their order. */
  readonly stalls: readonly Stall[];
  /** The longest time in which no writer got an acknowledgement. */
  readonly allMs: number;
  /** The longest time of any one writer. */
  readonly worstMs: number;
}

export interface WritersOptions {
  readonly servers: readonly RivalServer[];
  readonly password: string;
  readonly clock: Clock;
  readonly pace: Pace;
}

export class Writers {
  readonly #options: WritersOptions;
  readonly #acknowledged: Acknowledged[] = [];
  readonly #latest: (Acknowledged | null)[] = Array.from({ length: WRITER_COUNT }, () => null);
  readonly #abort = new AbortController();
  readonly #connections: readonly WriterConnections[];
  #running: Promise<unknown> = Promise.resolve();
  #nextRow = 1;
  #connectionsMade = 0;
  #unknown = 0;

  constructor(options: WritersOptions) {
    this.#options = options;
    this.#connections = this.#latest.map(() => new WriterConnections(options, () => ++this.#connectionsMade));
  }

  /** Before a failure: each writer has the connections that it should have by this habit. */
  async prepare(habit: Habit): Promise<void> {
    await Promise.all(this.#connections.map((connections) => connections.prepare(habit)));
  }

  /** The server's host has booted: its answer to a keepalive would end the connections from before. */
  forget(server: number): void {
    for (const connections of this.#connections) connections.forget(server);
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.length;
  }

  /** Rows of which nobody can say whether they were written: the connection broke before the answer came. */
  get unknownCount(): number {
    return this.#unknown;
  }

  start(): void {
    this.#running = Promise.all(this.#connections.map((own, writer) => this.#write(writer, own)));
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    // An ordinary client's insert ends only with its connection.
    await Promise.all(this.#connections.map((connections) => connections.close()));
    await this.#running;
  }

  /** Every writer was acknowledged after `sinceMs`. */
  allWriteSince(sinceMs: number): boolean {
    return this.#latest.every((latest) => latest !== null && latest.atMs > sinceMs);
  }

  /** Every writer's latest acknowledgement is from another server than this one. */
  allLeft(server: number): boolean {
    return this.#latest.every((latest) => latest !== null && latest.server !== server);
  }

  /** Some writer's latest acknowledgement is from another server than this one. */
  anyLeft(server: number): boolean {
    return this.#latest.some((latest) => latest !== null && latest.server !== server);
  }

  /** Every writer's latest acknowledgement came over a connection that is newer than this. */
  allReconnectedSince(connection: number): boolean {
    return this.#latest.every((latest) => latest !== null && latest.connection > connection);
  }

  get newestConnection(): number {
    return this.#connectionsMade;
  }

  silence(fromMs: number, toMs: number): Silence {
    const seen = this.#acknowledged.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs);
    const between = (rows: readonly Acknowledged[]): readonly Stall[] =>
      [...rows.map(({ atMs }) => atMs), toMs].map((atMs, index) => {
        const previousMs = rows[index - 1]?.atMs ?? fromMs;
        return { afterMs: previousMs - fromMs, forMs: atMs - previousMs };
      });
    const longest = (stalls: readonly Stall[]): number =>
      stalls.reduce((most, { forMs }) => Math.max(most, forMs), 0);
    const worst = this.#latest.map((_, writer) =>
      longest(between(seen.filter((each) => each.writer === writer))),
    );
    const all = between(seen);
    const allMs = longest(all);
    const stalls = all.filter(({ forMs }) => forMs >= Math.min(STALL_MS, allMs));
    return { stalls, allMs, worstMs: Math.max(...worst) };
  }

  /** Rows acknowledged since then that this server does not have: it should be the primary. */
  async missing(server: RivalServer, fromMs: number): Promise<number> {
    // Taken before the rows are read: what is acknowledged while they are being read cannot be among them.
    const rows = this.#acknowledged.filter(({ atMs }) => atMs >= fromMs).map(({ row }) => row);
    const least = rows.reduce((found, row) => Math.min(found, row), Number.POSITIVE_INFINITY);
    if (rows.length === 0) return 0;
    const sql = connect(server, this.#options.password);
    try {
      const stored = await sql<{ row: string }[]>`select row::text from ledger where row >= ${least}`;
      const found = new Set(stored.map(({ row }) => Number(row)));
      return rows.filter((row) => !found.has(row)).length;
    } finally {
      await sql.end({ timeout: 1 });
    }
  }

  async #write(writer: number, connections: WriterConnections): Promise<void> {
    const { clock, pace } = this.#options;
    try {
      while (!this.#abort.signal.aborted) {
        const row = this.#nextRow++;
        const { serial, server } = connections.current;
        const end = await connections.insert(row, this.#abort.signal);
        if (end === "acknowledged") {
          const acknowledged = { row, atMs: clock.nowMs(), writer, server, connection: serial };
          this.#acknowledged.push(acknowledged);
          this.#latest[writer] = acknowledged;
        } else {
          if (end !== "refused") this.#unknown += 1;
          if (end !== "moved") await connections.findPrimary(this.#abort.signal);
        }
        await clock.sleep(pace.pauseMs);
      }
    } finally {
      await connections.close();
    }
  }
}

/**
 * `refused`: surely not written. `unknown`: it may have been. `moved`: that too; it stood still, and another server takes
 * writes.
 */
type InsertEnd = "acknowledged" | "refused" | "unknown" | "moved";

interface Connection {
  readonly server: number;
  readonly serial: number;
  readonly sql: postgres.Sql;
}

/** One writer's connections, one to each server. */
class WriterConnections {
  readonly #servers: readonly RivalServer[];
  readonly #password: string;
  readonly #clock: Clock;
  readonly #pace: Pace;
  readonly #nextSerial: () => number;
  readonly #connections: Connection[];
  #chosen = 0;
  #habit: Habit = "watchful";

  constructor({ servers, password, clock, pace }: WritersOptions, nextSerial: () => number) {
    this.#servers = servers;
    this.#password = password;
    this.#clock = clock;
    this.#pace = pace;
    this.#nextSerial = nextSerial;
    this.#connections = servers.map((_, server) => this.#open(server));
  }

  get current(): Connection {
    return this.#at(this.#chosen);
  }

  async prepare(habit: Habit): Promise<void> {
    this.#habit = habit;
    for (const connection of this.#connections.filter(({ server }) => server !== this.#chosen)) {
      // The driver connects at the first question.
      this.#renew(connection);
      if (habit === "watchful") await this.#ask(connection.server);
    }
  }

  forget(server: number): void {
    this.#renew(this.#at(server));
  }

  async insert(row: number, signal: AbortSignal): Promise<InsertEnd> {
    const connection = this.current;
    const inserted = connection.sql`insert into ledger (row) values (${row})`.then(
      (): InsertEnd => "acknowledged",
      (error: unknown): InsertEnd => (isReadOnly(error) ? "refused" : "unknown"),
    );
    const inTime = await (this.#habit === "ordinary" ? inserted : this.#waitFor(inserted, PATIENCE_MS));
    const end = inTime ?? (await this.#insertedOrElsewhere(inserted, connection, signal));
    if (end === "unknown" || end === "moved") this.#renew(connection);
    return end;
  }

  /** Asks every server, each at its own pace: one that hangs must not hold up the news of another. */
  async findPrimary(signal: AbortSignal): Promise<void> {
    if (this.#habit === "ordinary") return this.#tryInTurn(signal);
    const found = await this.#search(
      this.#servers.map((_, server) => server),
      () => signal.aborted,
    );
    if (found !== null) this.#chosen = found;
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map(({ sql }) => sql.end({ timeout: 0 })));
  }

  /** The server that it had comes first in its list, which is the worst order. */
  async #tryInTurn(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const step of this.#servers.keys()) {
        const server = (this.#chosen + step) % this.#servers.length;
        if ((await this.#ask(server)) === "primary") {
          this.#chosen = server;
          return;
        }
        this.#renew(this.#at(server));
      }
      await this.#clock.sleep(this.#pace.reconnectMs);
    }
  }

  /** The insert's own end, or `moved` once another server takes writes. */
  async #insertedOrElsewhere(
    inserted: Promise<InsertEnd>,
    { server }: Connection,
    signal: AbortSignal,
  ): Promise<InsertEnd> {
    let isAnswered = false;
    const others = this.#servers.map((_, index) => index).filter((index) => index !== server);
    const elsewhere = this.#search(others, () => isAnswered || signal.aborted);
    const end = await Promise.race([inserted, elsewhere]);
    isAnswered = true;
    if (typeof end === "string") return end;
    if (end === null) return "unknown";
    this.#chosen = end;
    return "moved";
  }

  /** The first of these that takes writes; null: given up. */
  async #search(servers: readonly number[], isGivenUp: () => boolean): Promise<number | null> {
    let isFound = false;
    const searches = servers.map(async (server) => {
      while (!isFound && !isGivenUp()) {
        const answer = await this.#ask(server);
        if (answer === "primary") {
          isFound = true;
          return server;
        }
        await this.#clock.sleep(answer === "standby" ? this.#pace.retryMs : this.#pace.reconnectMs);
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

  async #ask(server: number): Promise<"primary" | "standby" | "silent"> {
    const connection = this.#at(server);
    try {
      const asked = connection.sql<{ standby: boolean }[]>`
        select current_setting('transaction_read_only')::boolean as standby`;
      const [row] = await within(asked, ASK_MS_MAX, { clock: this.#clock, what: "role" });
      return row?.standby === false ? "primary" : "standby";
    } catch {
      // It does not answer: it is asked again, over another connection.
      this.#renew(connection);
      return "silent";
    }
  }

  async #waitFor<T>(work: Promise<T>, deadlineMs: number): Promise<T | null> {
    try {
      return await within(work, deadlineMs, { clock: this.#clock, what: "insert" });
    } catch (error) {
      if (error instanceof DeadlineExceeded) return null;
      throw error;
    }
  }

  /** The driver asks again over a broken connection what was asked of it before: so it is thrown away. */
  #renew(failed: Connection): void {
    if (this.#connections[failed.server] !== failed) return;
    this.#connections[failed.server] = this.#open(failed.server);
    failed.sql.end({ timeout: 0 }).catch(() => {
      // Thrown away: however it ends, nobody uses it any more.
    });
  }

  #open(server: number): Connection {
    const place = this.#servers[server];
    if (place === undefined) throw new Error(`there is no server ${server}`);
    return { server, serial: this.#nextSerial(), sql: connect(place, this.#password) };
  }

  #at(server: number): Connection {
    const found = this.#connections[server];
    if (found === undefined) throw new Error(`there is no connection to server ${server}`);
    return found;
  }
}

/** The role, the database and the table of the writers. Over the primary's Unix socket, as its superuser. */
export async function createLedger(primary: RivalServer, password: string): Promise<void> {
  const sql = superuser(primary);
  try {
    await sql.unsafe(`create role ${BENCH_USER} login in role pg_monitor`);
    // A utility statement takes no parameters; the password is of this process's own making and needs no quoting.
    await sql.unsafe(`alter role ${BENCH_USER} password '${password}'`);
    await sql.unsafe(`create database ${BENCH_USER} owner ${BENCH_USER}`);
  } finally {
    await sql.end({ timeout: 1 });
  }
  const own = connect(primary, password);
  try {
    await own`create table ledger (row bigint primary key, written_at timestamptz not null default now())`;
  } finally {
    await own.end({ timeout: 1 });
  }
}

/** Over the server's Unix socket. */
export function superuser({ socketDirectory, port }: RivalServer, database = "postgres"): postgres.Sql {
  return postgres({
    host: socketDirectory,
    port,
    username: "postgres",
    database,
    max: 1,
    fetch_types: false,
  });
}

/** The first value of the answer, as the superuser in the writers' database. */
export async function ask(server: RivalServer, statement: string): Promise<unknown> {
  const sql = superuser(server, BENCH_USER);
  try {
    return (await sql.unsafe(statement).values())[0]?.[0];
  } finally {
    await sql.end({ timeout: 1 });
  }
}

export function connect(
  server: RivalServer,
  password: string,
  login = { username: BENCH_USER, database: BENCH_USER },
): postgres.Sql {
  return postgres({
    host: server.host,
    port: server.port,
    ...login,
    password,
    max: 1,
    ssl: "prefer",
    connect_timeout: 1,
    backoff: () => 0.01,
    idle_timeout: 0,
    max_lifetime: null,
    fetch_types: false,
    onnotice: () => {},
  });
}

function isReadOnly(error: unknown): boolean {
  return error instanceof postgres.PostgresError && error.code === "25006";
}
