/**
 * The application. Each host has a writer that stays with it, and writes whenever PostgreSQL there lets it: a second primary would
 * acknowledge to it. With `clients=balanced` it first waits while `/primary` refuses there.
 * It cancels a write that takes long, and books a success that follows.
 * Each pooler has a writer and a reader. Times are the machine's, which every host shares.
 */
import type postgres from "postgres";
import { messageOf } from "../../src/base/message-of.ts";
import { within } from "../../src/base/within.ts";
import { READ_SUFFIX } from "../../src/cluster/pooler/pooler.ts";
import { connect, type RecordedServer, TIMELINE } from "../faults/recorder.ts";
import { cancelAfter } from "../support/cancel-request.ts";
import { LOAD_SCHEMA } from "../support/load/schema.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { untilTrue } from "../support/until.ts";
import type { Host } from "./host.ts";
import type { Shape } from "./shape.ts";

export const LOGIN = { username: "ledger", password: "kept-nowhere-but-here", database: "ledger" };

/** A row that was acknowledged. */
export interface Entry {
  readonly id: number;
  readonly host: string;
  readonly timeline: number;
  readonly sentMs: number;
  readonly answeredMs: number;
}

/** What a client of one pooler has seen. */
export interface PooledClient {
  readonly host: Host;
  readonly isReader: boolean;
  /** Of its last query that was answered. Null: none was. */
  last: { readonly sentMs: number; readonly by: string } | null;
  readonly errors: { readonly atMs: number; readonly message: string }[];
}

export const POOLER_PORT = 6432;

const WRITE_PAUSE_MS = 60;
const LOOK_PAUSE_MS = 200;
const ANSWER_MS_MAX = 8_000;
/** This is far shorter than any heartbeat timeout, so the cancel reaches a primary that is not fenced yet. */
const CANCEL_AFTER_MS = 300;
/** Longer than any pause. */
const POOLED_MS_MAX = 45_000;
/** The second table is updated in place, so that pages change that a standby already has. */
const WRITE = `with counted as (update counts set n = n + 1 where id = $1::int % 200)
  insert into ledger values ($1) returning ${TIMELINE} as timeline`;

/** They take a moment, so that a pause finds some of them running. */
const POOLED_READ = "select host(inet_server_addr()) as address from pg_sleep(0.02)";
const POOLED_WRITE = `insert into ledger select $1::int from pg_sleep(0.02)
  returning host(inet_server_addr()) as address, ${TIMELINE} as timeline`;

/** The tables, also those of the loads, in the database `ledger`. */
export function tables(tablespace: string): readonly string[] {
  return [
    "create table ledger (id int primary key)",
    `create table counts (id int primary key, n int) tablespace ${tablespace}`,
    "create index on counts (n)",
    "insert into counts select generate_series(0, 199), 0",
    "grant all on ledger, counts to ledger",
    "create extension amcheck",
    ...LOAD_SCHEMA,
  ];
}

const serverOf = ({ name, link }: Host): RecordedServer => ({ name, host: link.address, port: 5432 });

export class Writers {
  readonly entries: Entry[] = [];
  readonly pooled: PooledClient[] = [];
  /** Loads that are running, and that keep the writers out by a lock or by taking all connections. */
  hindrances = 0;
  readonly #isTwoPhase: boolean;
  readonly #isBalanced: boolean;
  readonly #isCancelling: boolean;
  /** The hosts whose writer `/primary` turns away at present. */
  readonly #refusing = new Set<Host>();
  readonly #loops: Promise<void>[] = [];
  #isOver = false;
  #pauses = 0;
  #busy = 0;
  #lastId = 0;

  constructor(shape: Shape) {
    this.#isTwoPhase = shape["two-phase"] === "yes";
    this.#isBalanced = shape.clients === "balanced";
    // A server that was adopted, or started by an earlier release, may lose cancelled commits until its next restart.
    this.#isCancelling = shape.origin === "init";
  }

  get isPaused(): boolean {
    return this.#pauses > 0;
  }

  /** Whether other clients may open a session there. */
  isOffered(host: Host): boolean {
    return !this.#refusing.has(host);
  }

  /** Since then a row was sent, and acknowledged. */
  hasWrittenSince(sinceMs: number): boolean {
    return (this.entries.at(-1)?.sentMs ?? 0) > sinceMs;
  }

  start(hosts: readonly Host[]): void {
    this.#loops.push(...hosts.map((host) => this.#stayWith(host)));
  }

  /** @param hasPooler asked before each connection. */
  startPooled(hosts: readonly Host[], hasPooler: (host: Host) => boolean): void {
    const nameOf = (address: string) => hosts.find(({ link }) => link.address === address)?.name ?? address;
    for (const host of hosts)
      for (const isReader of [false, true]) {
        const client: PooledClient = { host, isReader, last: null, errors: [] };
        this.pooled.push(client);
        this.#loops.push(this.#stayWithPooler(client, () => host.isOn && hasPooler(host), nameOf));
      }
  }

  /** Nothing is written while `look` runs. */
  async paused<T>(look: () => Promise<T>): Promise<T> {
    this.#pauses += 1;
    try {
      await untilTrue("the writers rest", () => this.#busy === 0);
      return await look();
    } finally {
      this.#pauses -= 1;
    }
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #stayWith(host: Host): Promise<void> {
    while (!this.#isOver) {
      if (host.isOn) {
        const sql = connect(serverOf(host), LOGIN, 3);
        // A refusal, a broken connection or silence: nobody has promised anything, and it connects anew.
        await this.#use(sql, host).catch(() => sql.end({ timeout: 0 }));
      }
      await Bun.sleep(LOOK_PAUSE_MS);
    }
  }

  async #stayWithPooler(
    client: PooledClient,
    isThere: () => boolean,
    nameOf: (address: string) => string,
  ): Promise<void> {
    const { host, isReader } = client;
    const login = { ...LOGIN, database: `${LOGIN.database}${isReader ? READ_SUFFIX : ""}` };
    for (; !this.#isOver; await Bun.sleep(LOOK_PAUSE_MS)) {
      if (!isThere()) continue;
      const sql = connect({ name: host.name, host: host.link.address, port: POOLER_PORT }, login, 3);
      try {
        for (; !this.#isOver; await Bun.sleep(2 * WRITE_PAUSE_MS))
          if (!this.isPaused) await this.#usePooler(sql, client, nameOf);
      } catch (error) {
        client.errors.push({ atMs: Date.now(), message: messageOf(error) });
      }
      await sql.end({ timeout: 0 });
    }
  }

  /** A row counts for the server that has taken it, as if it had been sent there. */
  async #usePooler(
    sql: postgres.Sql,
    client: PooledClient,
    nameOf: (address: string) => string,
  ): Promise<void> {
    const [id, sentMs] = [++this.#lastId, Date.now()];
    this.#busy += 1;
    try {
      const asked = client.isReader ? sql.unsafe(POOLED_READ) : sql.unsafe(POOLED_WRITE, [id]);
      const [row] = await within(asked, POOLED_MS_MAX, { clock: realClock, what: "an answer" });
      const host = nameOf(row?.["address"]);
      client.last = { sentMs, by: host };
      if (!client.isReader)
        this.entries.push({ id, host, timeline: row?.["timeline"], sentMs, answeredMs: Date.now() });
    } finally {
      this.#busy -= 1;
    }
  }

  async #use(sql: postgres.Sql, host: Host): Promise<void> {
    const answerOf = <T>(query: Promise<T>) =>
      within(query, ANSWER_MS_MAX, { clock: realClock, what: "an answer" });
    const ask = (text: string, ...values: number[]) => answerOf(sql.unsafe(text, values));
    const askOrCancel = (text: string, ...values: number[]) =>
      answerOf(cancelAfter(sql.unsafe(text, values), serverOf(host), CANCEL_AFTER_MS));
    for (; !this.#isOver; await Bun.sleep(LOOK_PAUSE_MS)) {
      const isStandby = (await ask("select pg_is_in_recovery() as standby"))[0]?.["standby"] === true;
      const isRefused = !isStandby && this.#isBalanced && (await host.health()) === "refusing";
      if (isRefused) this.#refusing.add(host);
      else this.#refusing.delete(host);
      if (!isStandby && !isRefused) break;
    }
    let isNew = true;
    for (; !this.#isOver; await Bun.sleep(WRITE_PAUSE_MS)) {
      if (this.isPaused) continue;
      this.#busy += 1;
      try {
        // The sessions that prepared these are gone, and their locks stay.
        if (isNew)
          for (const { gid } of await ask("select gid from pg_prepared_xacts where owner = current_user"))
            await ask(`rollback prepared '${gid}'`);
        // A session's first row is not cancelled, so that a slow server still takes some.
        const write = this.#isCancelling && !isNew ? askOrCancel : ask;
        isNew = false;
        const [id, sentMs] = [++this.#lastId, Date.now()];
        const isTwoPhase = this.#isTwoPhase && id % 3 === 0;
        if (isTwoPhase) await ask("begin");
        const [row] = await write(WRITE, id);
        if (isTwoPhase)
          for (const end of ["prepare transaction", "commit prepared"]) await write(`${end} '${id}'`);
        this.entries.push({
          id,
          host: host.name,
          timeline: row?.["timeline"],
          sentMs,
          answeredMs: Date.now(),
        });
      } finally {
        this.#busy -= 1;
      }
    }
    await sql.end({ timeout: 0 });
  }
}
