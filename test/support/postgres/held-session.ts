/** Clients that keep one session for as long as they are let, and use it all the time. */
import { expect } from "bun:test";
import postgres from "postgres";
import { LOGIN } from "../cluster-story.ts";
import { untilTrue } from "../until.ts";

const PAUSE_MS = 50;
/** As many as are answered while HAProxy takes a server out that answers with an error, and more. */
const STATEMENTS = 180;

/** Beside the rows of the ledger's writer. */
export const WRITING =
  "insert into ledger (row) select -1 - count(*) from ledger where row < 0 returning pg_backend_pid() as pid";
export const READING =
  "select pg_backend_pid() as pid, host(inet_server_addr()) || ':' || inet_server_port() as server";

export class HeldSession {
  readonly #sql: postgres.Sql;
  readonly #statement: string;
  readonly #ended: Promise<void>;
  #isOver = false;
  /** Statements that were answered in this one session. */
  answered = 0;
  /** Why the session ended; null: it stands. */
  problem: string | null = null;
  /** Null: the statement does not ask for it. */
  server: string | null = null;

  /**
   * @param statement returns what makes the session this one, `pg_backend_pid() as pid`, and perhaps where it leads to, `… as server`.
   */
  constructor(port: number, statement: string) {
    this.#statement = statement;
    const place = { host: "127.0.0.1", port, ssl: "prefer" as const };
    this.#sql = postgres({ ...place, ...LOGIN, max: 1, onnotice: () => undefined });
    this.#ended = this.#use();
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#ended;
    await this.#sql.end({ timeout: 0 });
  }

  async #use(): Promise<void> {
    let first: number | null = null;
    while (!this.#isOver && this.problem === null) {
      try {
        const [row] = await this.#sql.unsafe<{ pid: number; server?: string }[]>(this.#statement);
        first ??= row?.pid ?? null;
        this.server ??= row?.server ?? null;
        if (row?.pid === first) this.answered += 1;
        else this.problem = "it was ended, and another one took its place";
      } catch (error) {
        this.problem = String(error);
      }
      await Bun.sleep(PAUSE_MS);
    }
  }
}

/**
 * A session for reads that leads to this server. HAProxy spreads them, and may not know yet that it is there.
 *
 * @param server `address:port`.
 */
export async function holdReader(wanted: {
  readonly port: number;
  readonly server: string;
  readonly until: (condition: () => Promise<boolean>) => Promise<void>;
}): Promise<HeldSession> {
  let found: HeldSession | null = null;
  await wanted.until(async () => {
    const session = new HeldSession(wanted.port, READING);
    await untilTrue("the session is answered", () => session.answered > 0 || session.problem !== null);
    if (session.problem === null && session.server === wanted.server) found = session;
    else await session.end();
    return found !== null;
  });
  if (found === null) throw new Error("never found");
  return found;
}

type Until = (what: string, condition: () => Promise<boolean>) => Promise<void>;

/** Sessions that all have to live through what happens. */
export class HeldSessions {
  readonly #all: readonly HeldSession[];
  readonly #until: Until;
  readonly #story: () => string;
  readonly #toldBefore: number;

  /** @param story what is shown if one ends, from now on. */
  constructor(all: readonly HeldSession[], until: Until, story: () => string) {
    this.#all = all;
    this.#until = until;
    this.#story = story;
    this.#toldBefore = story().length;
  }

  async goOn(after: string, statements = STATEMENTS): Promise<void> {
    const wanted = this.#all.map(({ answered }) => answered + statements);
    await this.#until("all sessions go on", async () =>
      this.#all.every(({ answered, problem }, at) => problem !== null || answered >= (wanted[at] ?? 0)),
    );
    const ended = this.#all.flatMap(({ problem }) => problem ?? []);
    const story = ended.length === 0 ? "" : this.#story().slice(this.#toldBefore);
    expect({ after, ended, story }).toEqual({ after, ended: [], story: "" });
  }

  async end(): Promise<void> {
    await Promise.all(this.#all.map((session) => session.end()));
  }
}
