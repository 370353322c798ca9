/**
 * Readers that read the whole ledger all the time, from whoever says that it takes writes, as a load balancer would lead them there.
 * With the writers' books that is the history of a set that only grows (`set-checker.ts`).
 */

import type postgres from "postgres";
import { within } from "../../src/base/within.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { keyOf, type RowName } from "./judge.ts";
import { connect, type Login, type RecordedServer, type Recorder, TIMELINE, WRITERS } from "./recorder.ts";
import type { SetHistory, WholeRead } from "./set-checker.ts";

type Sql = postgres.Sql;

const READERS = 2;
const PAUSE_MS = 50;
const ANSWER_MS_MAX = 3_000;

/** What a server showed, and which life of it did: from one start of PostgreSQL to its end, and as primary of one reign. */
interface Shown {
  readonly life: string;
  /** Null: a standby. */
  readonly timeline: number | null;
  readonly elements: string | null;
}

export class SetReaders {
  readonly #recorder: Recorder;
  readonly #servers: readonly RecordedServer[];
  readonly #login: Login;
  readonly #takesWrites: (server: string) => Promise<boolean>;
  readonly #abort = new AbortController();
  /** The set holds what was sent after these, by writer: a ledger of many faults is too long to be read all the time. */
  #floors: readonly number[] = Array.from({ length: WRITERS }, () => 0);
  #sentBefore = 0;
  #reads: WholeRead[] = [];
  #running: Promise<unknown> = Promise.resolve();

  constructor(
    recorder: Recorder,
    servers: readonly RecordedServer[],
    login: Login,
    takesWrites: (server: string) => Promise<boolean>,
  ) {
    this.#recorder = recorder;
    this.#servers = servers;
    this.#login = login;
    this.#takesWrites = takesWrites;
  }

  start(): void {
    this.#running = Promise.all(Array.from({ length: READERS }, (_, reader) => this.#read(reader)));
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await this.#running;
  }

  /** An empty set: whatever is sent from now on. */
  beginSet(): void {
    const { sent } = this.#recorder;
    this.#floors = this.#floors.map((floor, writer) => {
      return sent.findLast((each) => each.writer === writer)?.count ?? floor;
    });
    this.#sentBefore = sent.length;
    this.#reads = [];
  }

  /** Whether the set was read by anybody who asked after that moment. */
  hasReadSince(atMs: number): boolean {
    return this.#reads.some(({ calledAt }) => calledAt > atMs);
  }

  /** @param isOneReign no old primary can have answered: nobody may lack what any other took. */
  history(isOneReign: boolean): SetHistory {
    const reignOf = (timeline: number) => (isOneReign ? 0 : timeline);
    const { sent, acknowledged } = this.#recorder;
    const answers = new Map(
      acknowledged.map((each) => [
        keyOf(each),
        { at: each.answeredMs, output: { reign: reignOf(each.timeline) } },
      ]),
    );
    const additions = sent.slice(this.#sentBefore).map((each) => {
      const answer = answers.get(keyOf(each)) ?? null;
      return { input: { element: elementOf(each) }, calledAt: each.sentMs, answer };
    });
    const reads = this.#reads.map(({ answer, ...asked }) => {
      const output = answer && { ...answer.output, reign: reignOf(answer.output.reign) };
      return { ...asked, answer: answer && output && { at: answer.at, output } };
    });
    return { additions, reads };
  }

  async #read(reader: number): Promise<void> {
    let place = reader;
    let sql: Sql | null = null;
    let before: Shown | null = null;
    let last: { readonly reads: WholeRead[]; readonly read: WholeRead } | null = null;
    while (!this.#abort.signal.aborted) {
      const server = this.#servers[place % this.#servers.length];
      if (server === undefined) throw new Error("a cluster has servers");
      const reads = this.#reads;
      const floors = this.#floors;
      const isWritable = !this.#recorder.isQuiet && (await this.#takesWrites(server.name));
      if (isWritable) sql ??= connect(server, this.#login);
      const calledAt = performance.now();
      const shown = isWritable && sql !== null ? await this.#ask(sql, floors) : null;
      if (shown === null) {
        // Whoever was led there goes where the next one says so.
        await sql?.end({ timeout: 0 });
        sql = null;
        place += 1;
        last = null;
      } else if (shown.timeline !== null && shown.life === before?.life) {
        last?.reads.push(last.read);
        // Only of a server that was this primary already when its member said that it takes writes: it may have become one since.
        const { timeline: reign, elements } = shown;
        const output = {
          reign,
          elements: Uint32Array.from((elements ?? "").split(" ").filter(Boolean), Number),
        };
        const answer = { at: performance.now(), output };
        // Kept until the same server answers again: where a postmaster is killed, PostgreSQL shows commits that still wait for a standby to
        // whoever asks before its processes have noticed (`SyncRepWaitForLSN` in `syncrep.c`).
        last = { reads, read: { input: { server: server.name }, calledAt, answer } };
      } else {
        last = null;
      }
      before = shown;
      await realClock.sleep(PAUSE_MS);
    }
    await sql?.end({ timeout: 0 });
  }

  /** Null where it does not answer. */
  async #ask(sql: Sql, floors: readonly number[]): Promise<Shown | null> {
    const asked = sql.unsafe<Shown[]>(
      `select timeline, concat_ws(' ', pg_postmaster_start_time(), timeline) as life,
         (select string_agg((count * ${WRITERS} + writer)::text, ' ')
          from unnest(array[${floors.join()}]::bigint[]) with ordinality as floors(floor, place)
            join ledger on writer = place - 1 and count > floor) as elements
       from (select case when pg_is_in_recovery() then null else ${TIMELINE} end as timeline) as role`,
    );
    try {
      const [row] = await within(asked, ANSWER_MS_MAX, { clock: realClock, what: "the whole set" });
      return row ?? null;
    } catch {
      return null;
    }
  }
}

function elementOf({ writer, count }: RowName): number {
  return count * WRITERS + writer;
}

/** `2:17`, as the judge names rows. */
export function nameOf(element: number): string {
  return keyOf({ writer: element % WRITERS, count: Math.floor(element / WRITERS) });
}
