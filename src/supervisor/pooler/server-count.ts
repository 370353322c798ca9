/** Asks the primary, through the pooler, how many connections it has. */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import type { Census } from "../../cluster/pooler/census.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { CENSUS_SIGNATURE } from "../../postgres/pooler/census-function.ts";
import { PoolerSession } from "../../postgres/pooler/pooler-session.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";

const ANSWER_MS = 3_000;
const RETRY_MS = 1_000;

export interface Counted {
  readonly census: Census;
  /** The number of connections that this host's pools had at the time of the count, by role. */
  readonly own: ReadonlyMap<string, number>;
}

export class ServerCount {
  /**
   * The last count. It is retained if the server does not answer, because the server may be overloaded. Null
   * if there is no count yet, or if the primary runs an older release without the census function.
   */
  last: Counted | null = null;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  readonly #log: Log;
  /** The change key of the last successful count. */
  #sign: string | null = null;
  #isUnderWay = false;
  #hasFunction = false;
  #retryAtMs = 0;
  #problem: string | null = null;

  constructor(socketPath: string, clock: Clock, log: Log) {
    this.#session = new PoolerSession({ socketPath, user: POOLER_ROLE, database: OWN_NAMES.primary }, clock);
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Counts the primary's connections. Never rejects.
   * @param sign summarizes the state that affects the count. The primary is not asked again while this value
   * stays the same.
   */
  async count(own: Counted["own"], sign: string): Promise<void> {
    if (this.#isUnderWay || sign === this.#sign || this.#clock.nowMs() < this.#retryAtMs) return;
    this.#isUnderWay = true;
    try {
      // The function is looked up first, because calls of a missing function would fill the server's log.
      this.#hasFunction ||= (await this.#ask(`to_regprocedure('${CENSUS_SIGNATURE}')`)) !== "";
      // The JSON is not validated, because only guacamole's own function produces it.
      this.last = this.#hasFunction
        ? { own, census: parseJson(await this.#ask(CENSUS_SIGNATURE)) as Census }
        : null;
      if (this.#hasFunction) this.#sign = sign;
      else this.#retryAtMs = this.#clock.nowMs() + RETRY_MS;
      this.#problem = null;
    } catch (error) {
      const problem = messageOf(error);
      if (problem !== this.#problem) this.#log.info("supervisor.pooler.not-counted", { problem });
      [this.#problem, this.#sign, this.#hasFunction] = [problem, null, false];
      this.#retryAtMs = this.#clock.nowMs() + RETRY_MS;
    } finally {
      this.#isUnderWay = false;
    }
  }

  close(): void {
    this.#session.close();
  }

  async #ask(value: string): Promise<string> {
    const [row] = await this.#session.query(`SELECT ${value} AS value`, ANSWER_MS);
    return row?.["value"] ?? "";
  }
}
