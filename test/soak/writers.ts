/**
 * The application. Each host has a writer that stays with it, and writes whenever PostgreSQL there lets it: a second primary would
 * acknowledge to it. Times are the machine's, which every host shares.
 */
import type postgres from "postgres";
import { within } from "../../src/base/within.ts";
import { connect, TIMELINE } from "../faults/recorder.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { untilTrue } from "../support/until.ts";
import type { Host } from "./host.ts";

export const LOGIN = { username: "ledger", password: "kept-nowhere-but-here", database: "ledger" };

/** A row that was acknowledged. */
export interface Entry {
  readonly id: number;
  readonly host: string;
  readonly timeline: number;
  readonly sentMs: number;
  readonly answeredMs: number;
}

const WRITE_PAUSE_MS = 60;
const LOOK_PAUSE_MS = 200;
const ANSWER_MS_MAX = 8_000;
/** The second table is updated in place, so that pages change that a standby already has. */
const WRITE = `with counted as (update counts set n = n + 1 where id = $1::int % 200)
  insert into ledger values ($1) returning ${TIMELINE} as timeline`;

/** The tables, in the database `ledger`. */
export function tables(tablespace: string): readonly string[] {
  return [
    "create table ledger (id int primary key)",
    `create table counts (id int primary key, n int) tablespace ${tablespace}`,
    "create index on counts (n)",
    "insert into counts select generate_series(0, 199), 0",
    "grant all on ledger, counts to ledger",
    "create extension amcheck",
  ];
}

export class Writers {
  readonly entries: Entry[] = [];
  isPaused = false;
  readonly #isTwoPhase: boolean;
  readonly #loops: Promise<void>[] = [];
  #isOver = false;
  #busy = 0;
  #lastId = 0;

  constructor(isTwoPhase: boolean) {
    this.#isTwoPhase = isTwoPhase;
  }

  /** Since then a row was sent, and acknowledged. */
  hasWrittenSince(sinceMs: number): boolean {
    return (this.entries.at(-1)?.sentMs ?? 0) > sinceMs;
  }

  start(hosts: readonly Host[]): void {
    this.#loops.push(...hosts.map((host) => this.#stayWith(host)));
  }

  /** Nothing is written while `look` runs. */
  async paused<T>(look: () => Promise<T>): Promise<T> {
    this.isPaused = true;
    try {
      await untilTrue("the writers rest", () => this.#busy === 0);
      return await look();
    } finally {
      this.isPaused = false;
    }
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #stayWith(host: Host): Promise<void> {
    while (!this.#isOver) {
      if (host.isOn) {
        const sql = connect({ name: host.name, host: host.link.address, port: 5432 }, LOGIN, 3);
        // A refusal, a broken connection or silence: nobody has promised anything, and it connects anew.
        await this.#use(sql, host).catch(() => sql.end({ timeout: 0 }));
      }
      await Bun.sleep(LOOK_PAUSE_MS);
    }
  }

  async #use(sql: postgres.Sql, host: Host): Promise<void> {
    const ask = (text: string, ...values: number[]) =>
      within(sql.unsafe(text, values), ANSWER_MS_MAX, { clock: realClock, what: "an answer" });
    while (!this.#isOver && (await ask("select pg_is_in_recovery() as standby"))[0]?.["standby"] === true)
      await Bun.sleep(LOOK_PAUSE_MS);
    let isNew = true;
    for (; !this.#isOver; await Bun.sleep(WRITE_PAUSE_MS)) {
      if (this.isPaused) continue;
      this.#busy += 1;
      try {
        // The sessions that prepared these are gone, and their locks stay.
        if (isNew)
          for (const { gid } of await ask("select gid from pg_prepared_xacts"))
            await ask(`rollback prepared '${gid}'`);
        isNew = false;
        const [id, sentMs] = [++this.#lastId, Date.now()];
        const isTwoPhase = this.#isTwoPhase && id % 3 === 0;
        if (isTwoPhase) await ask("begin");
        const [row] = await ask(WRITE, id);
        if (isTwoPhase)
          for (const end of ["prepare transaction", "commit prepared"]) await ask(`${end} '${id}'`);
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
