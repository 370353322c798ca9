/** Sessions of an application on one server, and whether they are still the same ones afterwards. */
import postgres from "postgres";
import type { Clock } from "../../../../src/base/clock.ts";
import { within } from "../../../../src/base/within.ts";
import type { RivalServer } from "../rival.ts";
import { connect } from "../writers.ts";

/** Far longer than a sound session needs, once the mishap is over. */
const ANSWER_MS_MAX = 10_000;
const TOO_MANY_CONNECTIONS = "53300";

export class Sessions {
  readonly #server: RivalServer;
  readonly #password: string;
  readonly #clock: Clock;
  readonly #open: postgres.Sql[] = [];

  constructor(server: RivalServer, password: string, clock: Clock) {
    this.#server = server;
    this.#password = password;
    this.#clock = clock;
  }

  get count(): number {
    return this.#open.length;
  }

  /** Tries to open one more. `late`: a busy machine did not let it in within the clients' time for a login. */
  async add(): Promise<"opened" | "full" | "late"> {
    const sql = connect(this.#server, this.#password);
    try {
      // The driver replaces a broken connection without a word; the new one lacks this mark.
      await sql`set bench.mark = 'kept'`;
      this.#open.push(sql);
      return "opened";
    } catch (error) {
      await sql.end({ timeout: 0 });
      if (error instanceof postgres.PostgresError && error.code === TOO_MANY_CONNECTIONS) return "full";
      if (error instanceof Error && "code" in error && error.code === "CONNECT_TIMEOUT") return "late";
      throw error;
    }
  }

  async countEnded(): Promise<number> {
    const areKept = await Promise.all(this.#open.map((sql) => this.#isKept(sql)));
    return areKept.filter((isKept) => !isKept).length;
  }

  async close(): Promise<void> {
    await Promise.all(this.#open.splice(0).map((sql) => sql.end({ timeout: 0 })));
  }

  async #isKept(sql: postgres.Sql): Promise<boolean> {
    try {
      const asked = sql<{ mark: string | null }[]>`select current_setting('bench.mark', true) as mark`;
      const [row] = await within(asked, ANSWER_MS_MAX, { clock: this.#clock, what: "the session's mark" });
      return row?.mark === "kept";
    } catch {
      // A session that fails or does not answer has ended for its application: that is counted.
      return false;
    }
  }
}
