/**
 * A minimal client for PgBouncer's Unix socket, for sessions on its admin console or through it to a server.
 * The supervisor loads no SQL driver (invariant A5), and needs only simple queries and logins without a
 * password.
 */
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";

export type Row = Readonly<Record<string, string>>;

export interface SessionPlace {
  readonly socketPath: string;
  readonly user: string;
  readonly database: string;
  /** Further startup parameters for the login. */
  readonly settings?: Readonly<Record<string, string>>;
}

/** A query or login whose response is not complete yet. */
interface Awaited extends PromiseWithResolvers<readonly Row[]> {
  readonly rows: Row[];
  columns: readonly string[];
  error: string | null;
}

const PROTOCOL = 3 << 16;

/** A session that connects at its first query, and connects again at the first query after an error. */
export class PoolerSession {
  readonly #place: SessionPlace;
  readonly #clock: Clock;
  readonly #onLost: () => void;
  #connection: Promise<Connection> | null = null;

  /** @param onLost is called when PgBouncer has closed the connection. */
  constructor(place: SessionPlace, clock: Clock, onLost: () => void = ignore) {
    this.#onLost = onLost;
    this.#place = place;
    this.#clock = clock;
  }

  /**
   * Runs a simple query. NULL is returned as the empty string.
   * @throws {Error} with PgBouncer's or PostgreSQL's message.
   */
  async query(sql: string, deadlineMs: number): Promise<readonly Row[]> {
    const connection: Promise<Connection> =
      this.#connection ??
      Connection.open(this.#place, () => {
        if (this.#connection !== connection) return;
        this.#connection = null;
        this.#onLost();
      });
    this.#connection = connection;
    try {
      const answer = connection.then((open) => open.query(sql));
      return await within(answer, deadlineMs, { clock: this.#clock, what: "PgBouncer" });
    } catch (error) {
      if (this.#connection === connection) this.close();
      throw error;
    }
  }

  close(): void {
    // A failure to connect can be ignored, because the query that opened the connection has already been
    // rejected with it.
    this.#connection?.then((open) => open.end(), ignore);
    this.#connection = null;
  }
}

class Connection {
  #socket: Bun.Socket | null = null;
  #unread = Buffer.alloc(0);
  readonly #awaited: Awaited[] = [];
  #login: Promise<unknown> = Promise.resolve();
  #whyClosed: string | null = null;

  static async open(
    { socketPath, user, database, settings }: SessionPlace,
    onClose: () => void,
  ): Promise<Connection> {
    const connection = new Connection();
    const close = () => {
      connection.#close("PgBouncer has closed the connection");
      onClose();
    };
    connection.#socket = await Bun.connect({
      unix: socketPath,
      socket: { data: (_socket, chunk) => connection.#read(chunk), close, error: close },
    });
    const parameters = Object.entries({ user, database, application_name: "guacamole", ...settings });
    const body = Buffer.from(`\0\0\0\0${parameters.flat().join("\0")}\0\0`);
    body.writeInt32BE(PROTOCOL);
    connection.#login = connection.#send("", body);
    return connection;
  }

  async query(sql: string): Promise<readonly Row[]> {
    await this.#login;
    return this.#send("Q", Buffer.from(`${sql}\0`));
  }

  end(): void {
    this.#socket?.write(frame("X", Buffer.alloc(0)));
    this.#socket?.end();
  }

  #send(type: string, body: Buffer): Promise<readonly Row[]> {
    if (this.#whyClosed !== null) return Promise.reject(new Error(this.#whyClosed));
    const awaited = { ...Promise.withResolvers<readonly Row[]>(), rows: [], columns: [], error: null };
    this.#awaited.push(awaited);
    this.#socket?.write(frame(type, body));
    return awaited.promise;
  }

  #close(why: string): void {
    this.#whyClosed ??= why;
    for (const { reject, error } of this.#awaited.splice(0)) reject(new Error(error ?? why));
  }

  #read(chunk: Buffer): void {
    let unread = Buffer.concat([this.#unread, chunk]);
    while (unread.length >= 5 && unread.length > unread.readInt32BE(1)) {
      const end = 1 + unread.readInt32BE(1);
      this.#take(String.fromCharCode(unread[0] ?? 0), unread.subarray(5, end));
      unread = unread.subarray(end);
    }
    this.#unread = unread;
  }

  #take(type: string, body: Buffer): void {
    const [awaited] = this.#awaited;
    if (awaited === undefined) return;
    if (type === "T") awaited.columns = columnsOf(body);
    else if (type === "D") awaited.rows.push(rowOf(body, awaited.columns));
    else if (type === "E") awaited.error = /(?:^|\0)M([^\0]*)/.exec(body.toString())?.[1] ?? "an error";
    else if (type === "R" && body.readInt32BE() !== 0) this.#close("PgBouncer asks for a password");
    else if (type === "Z") {
      this.#awaited.shift();
      if (awaited.error === null) awaited.resolve(awaited.rows);
      else awaited.reject(new Error(awaited.error));
    }
  }
}

function ignore(): void {}

function frame(type: string, body: Buffer): Buffer {
  const length = Buffer.alloc(4);
  length.writeInt32BE(4 + body.length);
  return Buffer.concat([Buffer.from(type), length, body]);
}

/**
 * The size of the fields that follow each column name in a `RowDescription` message: table, column, type,
 * size, modifier and format.
 */
const COLUMN_BYTES = 18;

function columnsOf(body: Buffer): readonly string[] {
  const columns: string[] = [];
  for (let at = 2; at < body.length; ) {
    const end = body.indexOf(0, at);
    columns.push(body.toString("utf8", at, end));
    at = end + 1 + COLUMN_BYTES;
  }
  return columns;
}

function rowOf(body: Buffer, columns: readonly string[]): Row {
  let at = 2;
  return Object.fromEntries(
    columns.map((column) => {
      const from = at + 4;
      at = from + Math.max(0, body.readInt32BE(at));
      return [column, body.toString("utf8", from, at)];
    }),
  );
}
