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
  /** By role: the connections that this host's pools had then. */
  readonly own: ReadonlyMap<string, number>;
}

export class ServerCount {
  /** A server that does not answer may be overloaded, so its last count stays. Null: there is none, or an older release is primary. */
  last: Counted | null = null;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  readonly #log: Log;
  /** Names the state of things at the last count. */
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

  /** Never rejects. @param sign nothing is asked while it stays the same. */
  async count(own: Counted["own"], sign: string): Promise<void> {
    if (this.#isUnderWay || sign === this.#sign || this.#clock.nowMs() < this.#retryAtMs) return;
    this.#isUnderWay = true;
    try {
      // Calling a function that is missing would fill the server's log.
      this.#hasFunction ||= (await this.#ask(`to_regprocedure('${CENSUS_SIGNATURE}')`)) !== "";
      // Only guacamole's function writes it.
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
