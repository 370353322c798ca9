/**
 * A minimal client for PgBouncer's Unix socket, for sessions on its admin console or through it to a server.
 * The supervisor loads no SQL driver (invariant A5), and needs only simple queries and logins without a
 * password.
 */
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/within.ts";

export type Row = Readonly<Record<string, string>>;

export interface PoolerSessionTarget {
  readonly socketPath: string;
  readonly user: string;
  readonly database: string;
  /** Further startup parameters for the login. */
  readonly settings?: Readonly<Record<string, string>>;
}

/** A query or login whose response is not complete yet. */
interface PendingQuery extends PromiseWithResolvers<readonly Row[]> {
  readonly rows: Row[];
  columns: readonly string[];
  error: string | null;
}

const PROTOCOL_VERSION = 3 << 16;

/** A session that connects at its first query, and connects again at the first query after an error. */
export class PoolerSession {
  readonly #target: PoolerSessionTarget;
  readonly #clock: Clock;
  readonly #onLost: () => void;
  #connection: Promise<Connection> | null = null;

  /** @param onLost is called when PgBouncer has closed the connection. */
  constructor(target: PoolerSessionTarget, clock: Clock, onLost: () => void = ignore) {
    this.#onLost = onLost;
    this.#target = target;
    this.#clock = clock;
  }

  /**
   * Runs a simple query. NULL is returned as the empty string.
   * @throws {Error} with PgBouncer's or PostgreSQL's message.
   */
  async query(sql: string, deadlineMs: number): Promise<readonly Row[]> {
    const connection: Promise<Connection> =
      this.#connection ??
      Connection.open(this.#target, () => {
        if (this.#connection !== connection) return;
        this.#connection = null;
        this.#onLost();
      });
    this.#connection = connection;
    try {
      const answer = connection.then((opened) => opened.query(sql));
      return await within(answer, deadlineMs, { clock: this.#clock, what: "PgBouncer" });
    } catch (error) {
      if (this.#connection === connection) this.close();
      throw error;
    }
  }

  close(): void {
    // A failure to connect can be ignored, because the query that opened the connection has already been
    // rejected with it.
    this.#connection?.then((opened) => opened.end(), ignore);
    this.#connection = null;
  }
}

class Connection {
  #socket: Bun.Socket | null = null;
  #unread = Buffer.alloc(0);
  readonly #pendingQueries: PendingQuery[] = [];
  #login: Promise<unknown> = Promise.resolve();
  #whyClosed: string | null = null;

  static async open(
    { socketPath, user, database, settings }: PoolerSessionTarget,
    onClose: () => void,
  ): Promise<Connection> {
    const connection = new Connection();
    const close = () => {
      connection.#close("PgBouncer has closed the connection");
      onClose();
    };
    connection.#socket = await Bun.connect({
      unix: socketPath,
      socket: { data: (_socket, chunk) => connection.#onData(chunk), close, error: close },
    });
    const parameters = Object.entries({ user, database, application_name: "guacamole", ...settings });
    const body = Buffer.from(`\0\0\0\0${parameters.flat().join("\0")}\0\0`);
    body.writeInt32BE(PROTOCOL_VERSION);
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
    const pending = { ...Promise.withResolvers<readonly Row[]>(), rows: [], columns: [], error: null };
    this.#pendingQueries.push(pending);
    this.#socket?.write(frame(type, body));
    return pending.promise;
  }

  #close(why: string): void {
    this.#whyClosed ??= why;
    for (const { reject, error } of this.#pendingQueries.splice(0)) reject(new Error(error ?? why));
  }

  #onData(chunk: Buffer): void {
    let unread = Buffer.concat([this.#unread, chunk]);
    while (unread.length >= 5 && unread.length > unread.readInt32BE(1)) {
      const end = 1 + unread.readInt32BE(1);
      this.#handleMessage(String.fromCharCode(unread[0] ?? 0), unread.subarray(5, end));
      unread = unread.subarray(end);
    }
    this.#unread = unread;
  }

  #handleMessage(type: string, body: Buffer): void {
    const [pending] = this.#pendingQueries;
    if (pending === undefined) return;
    if (type === "T") pending.columns = columnsOf(body);
    else if (type === "D") pending.rows.push(rowOf(body, pending.columns));
    else if (type === "E") pending.error = /(?:^|\0)M([^\0]*)/.exec(body.toString())?.[1] ?? "an error";
    else if (type === "R" && body.readInt32BE() !== 0) this.#close("PgBouncer asks for a password");
    else if (type === "Z") {
      this.#pendingQueries.shift();
      if (pending.error === null) pending.resolve(pending.rows);
      else pending.reject(new Error(pending.error));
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
const COLUMN_FIELDS_BYTES = 18;

function columnsOf(body: Buffer): readonly string[] {
  const columns: string[] = [];
  for (let offset = 2; offset < body.length;) {
    const end = body.indexOf(0, offset);
    columns.push(body.toString("utf8", offset, end));
    offset = end + 1 + COLUMN_FIELDS_BYTES;
  }
  return columns;
}

function rowOf(body: Buffer, columns: readonly string[]): Row {
  let offset = 2;
  return Object.fromEntries(
    columns.map((column) => {
      const from = offset + 4;
      offset = from + Math.max(0, body.readInt32BE(offset));
      return [column, body.toString("utf8", from, offset)];
    }),
  );
}
