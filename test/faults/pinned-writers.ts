/**
 * Writers that keep to one address, as behind a DNS name that follows a failover late. They ask no health check, and accept a server that is
 * read-only. A writer whose insert fails connects to the same address again, and looks its row up. What it finds there counts as acknowledged.
 */

import type postgres from "postgres";
import { realClock } from "../support/postgres/postgres-clock.ts";
import {
  connect,
  type Login,
  PATIENT_CONNECT_SECONDS,
  type RecordedServer,
  type Recorder,
} from "./recorder.ts";

export const PINNED_WRITERS = 2;
/** They have their own role, so that a fault can limit their connections alone. */
export const PINNED_LOGIN: Login = { username: "pinned", password: "kept-only-here", database: "ledger" };
export const PINNED_SCHEMA = `
  create role ${PINNED_LOGIN.username} login password '${PINNED_LOGIN.password}';
  create table pinned (id int primary key);
  grant select, insert on pinned to ${PINNED_LOGIN.username}`;

const WRITE_PAUSE_MS = 20;
const RETRY_PAUSE_MS = 100;
/** A writer waits for its commit without a limit, so only TCP can tell it that the host has lost the connection. */
const KEEP_ALIVE_SECONDS = 1;

export class PinnedWriters {
  /** By the id of each acknowledged row, how its writer learnt of it. */
  readonly acknowledged = new Map<number, "answered" | "looked up">();
  readonly #recorder: Recorder;
  readonly #sessions = new Set<postgres.Sql>();
  #lastId = 0;
  #isRunning = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(recorder: Recorder) {
    this.#recorder = recorder;
  }

  start(server: RecordedServer): void {
    this.#isRunning = true;
    this.#running = Promise.all(Array.from({ length: PINNED_WRITERS }, () => this.#write(server)));
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all([...this.#sessions].map((sql) => sql.end({ timeout: 0 })));
    await this.#running;
  }

  /** Returns a description of each acknowledged row that the server lacks. */
  async findLost(server: RecordedServer): Promise<readonly string[]> {
    const sql = connect(server, PINNED_LOGIN, PATIENT_CONNECT_SECONDS);
    try {
      const stored = new Set((await sql<{ id: number }[]>`select id from pinned`).map(({ id }) => id));
      return [...this.acknowledged].flatMap(([id, how]) => (stored.has(id) ? [] : [`${id} (${how})`]));
    } finally {
      await sql.end({ timeout: 1 });
    }
  }

  async #write(server: RecordedServer): Promise<void> {
    while (this.#isRunning) {
      let id = 0;
      await this.#inSession(server, async (sql) => {
        while (await this.#mayWorkAfter(WRITE_PAUSE_MS)) {
          this.#lastId += 1;
          id = this.#lastId;
          await sql`insert into pinned values (${id})`;
          this.acknowledged.set(id, "answered");
        }
      });
      await this.#lookUp(server, id);
      // A new session that writes could end an outage which the clients behind a load balancer are there to show.
      if (this.#recorder.isBalanced) return;
    }
  }

  /** Asks until the server answers. */
  async #lookUp(server: RecordedServer, id: number): Promise<void> {
    let isAnswered = false;
    while (!isAnswered && (await this.#mayWorkAfter(RETRY_PAUSE_MS))) {
      await this.#inSession(server, async (sql) => {
        const rows = await sql`select id from pinned where id = ${id}`;
        if (rows.length > 0) this.acknowledged.set(id, "looked up");
        isAnswered = true;
      });
    }
  }

  /** Runs the work on a new connection, until it ends or fails. */
  async #inSession(server: RecordedServer, work: (sql: postgres.Sql) => Promise<void>): Promise<void> {
    const sql = connect(server, PINNED_LOGIN, 1, { keep_alive: KEEP_ALIVE_SECONDS });
    this.#sessions.add(sql);
    await work(sql).catch(() => {
      // A fault may refuse or end any session, and an error promises nothing.
    });
    this.#sessions.delete(sql);
    await sql.end({ timeout: 0 });
  }

  /** Pauses, and also waits for the end of a quiet phase. Returns false if the writers were stopped. */
  async #mayWorkAfter(pauseMs: number): Promise<boolean> {
    do await realClock.sleep(pauseMs);
    while (this.#isRunning && this.#recorder.isQuiet);
    return this.#isRunning;
  }
}
