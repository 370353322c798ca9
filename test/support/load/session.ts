/** One connection of a load. It is node-postgres, which unlike postgres.js never connects anew behind its user's back. */
import { messageOf } from "../../../src/base/message-of.ts";

/** It has no types. */
const pg = import.meta.require("pg");

export interface Server {
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

export interface Login {
  readonly user: string;
  readonly password: string;
  readonly database: string;
  readonly replication?: "true" | "database";
  /** Parameters, as in `PGOPTIONS`. */
  readonly options?: string;
}

type Row = Readonly<Record<string, string>>;

/** The server or the line has failed a statement or a login. */
export class SessionError extends Error {
  override readonly name = "SessionError";
  /** Null: the server has sent no error. */
  readonly sqlState: string | null;

  constructor(what: string, cause: unknown) {
    const sqlState = sqlStateOf(cause);
    super(`${what.slice(0, 120)}: ${messageOf(cause)}${sqlState === null ? "" : ` (${sqlState})`}`);
    this.sqlState = sqlState;
  }
}

const sqlStateOf = (error: unknown): string | null =>
  error instanceof pg.DatabaseError ? (error as { code: string }).code : null;

const CONNECT_MS_MAX = 4_000;
/** Longer than the server's own timeouts, and than any pause of a pooler. */
const ANSWER_MS_MAX = 45_000;
/** The last is PgBouncer's word for a server connection that has closed. */
const ENDED = /\(57P0[12]\)$|server conn crashed/;
const STATUS_EVERY_MS = 1_000;

export class Session {
  readonly server: Server;
  /** Why the connection is gone. Null: it is not, or we have closed it. */
  failure: SessionError | null = null;
  notifications = 0;
  readonly #client;
  readonly #onEnded: (why: string) => void;
  #isOpen = false;

  /** @param onEnded called if the server ends the session, unless for a conflict with recovery or a timeout of ours. */
  constructor(server: Server, login: Login, onEnded: (why: string) => void) {
    this.server = server;
    this.#onEnded = onEnded;
    this.#client = new pg.Client({
      ...login,
      host: server.host,
      port: server.port,
      ssl: { rejectUnauthorized: false },
      application_name: "load",
      connectionTimeoutMillis: CONNECT_MS_MAX,
    });
    this.#client.on("error", (error: unknown) => this.#lose(error));
    this.#client.on("notification", () => {
      this.notifications += 1;
    });
    this.#client.connection.on("errorMessage", (error: { severity: string }) => {
      if (error.severity === "FATAL") this.#lose(error);
    });
  }

  async connect(): Promise<void> {
    await this.#answer(`a login on ${this.server.name}`, this.#client.connect());
    this.#isOpen = true;
  }

  /** Each by itself. @returns the rows of the last. */
  async ask(...statements: readonly string[]): Promise<readonly Row[]> {
    let rows: readonly Row[] = [];
    for (const text of statements)
      rows = (await this.#answer<{ rows?: Row[] }>(text, this.#client.query(text))).rows ?? [];
    return rows;
  }

  /** @param statement a `COPY … FROM STDIN`. */
  async copy(statement: string, chunk: Buffer, times: number): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const query = new pg.Query(statement, (error: unknown) => (error ? reject(error) : resolve()));
    query.handleCopyInResponse = () => {
      for (let sent = 0; sent < times; sent += 1) this.#client.connection.sendCopyFromChunk(chunk);
      this.#client.connection.endCopyFrom();
    };
    this.#client.query(query);
    await this.#answer(statement, promise);
  }

  /** Receives WAL and confirms all of it, for as long as the session lasts. @param statement a `START_REPLICATION`. */
  async stream(statement: string, onMessage: () => void): Promise<void> {
    const { connection } = this.#client;
    let position = 0n;
    const confirm = (): void => {
      const status = Buffer.alloc(34);
      status.write("r");
      for (const offset of [1, 9, 17]) status.writeBigUInt64BE(position, offset);
      // Asks for an answer, so that a consumer of an idle server receives something too.
      status[33] = 1;
      connection.sendCopyFromChunk(status);
    };
    let timer: Timer | undefined;
    connection.once("replicationStart", () => {
      timer = setInterval(confirm, STATUS_EVERY_MS);
    });
    connection.on("copyData", ({ chunk }: { chunk: Buffer }) => {
      const isKeepalive = chunk.toString("latin1", 0, 1) === "k";
      const end = chunk.readBigUInt64BE(isKeepalive ? 1 : 9);
      if (end > position) position = end;
      // A server that shuts down waits for this.
      if (isKeepalive && chunk[17] === 1) confirm();
      onMessage();
    });
    try {
      await this.#client.query(statement);
    } catch (error) {
      throw new SessionError(statement, error);
    } finally {
      clearInterval(timer);
    }
  }

  /** At once, also if the host is silent. A statement that is under way fails. */
  close(): void {
    const { connection } = this.#client;
    if (this.#isOpen) connection.end();
    this.#isOpen = false;
    connection.stream.destroy();
  }

  async #answer<T>(what: string, asked: Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.close(), ANSWER_MS_MAX);
    try {
      return await asked;
    } catch (error) {
      throw new SessionError(what, error);
    } finally {
      clearTimeout(timer);
    }
  }

  #lose(error: unknown): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.failure = new SessionError(`a session on ${this.server.name}`, error);
    if (this.failure.sqlState === null || ENDED.test(this.failure.message))
      this.#onEnded(this.failure.message);
  }
}
