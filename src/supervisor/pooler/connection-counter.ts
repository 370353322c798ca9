/** Asks the primary, through the pooler, how many connections it has. */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import type { ConnectionCensus } from "../../cluster/pooler/census.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { CENSUS_SIGNATURE } from "../../postgres/pooler/census-function.ts";
import { PoolerSession } from "../../postgres/pooler/pooler-session.ts";
import { INTERNAL_NAMES } from "../../postgres/pooler/render-pooler.ts";

const QUERY_DEADLINE_MS = 3_000;
const RETRY_MS = 1_000;

export interface ConnectionCount {
  readonly census: ConnectionCensus;
  /** The number of connections that this host's pools had at the time of the count, by role. */
  readonly own: ReadonlyMap<string, number>;
}

export class ConnectionCounter {
  /**
   * The last count. It is retained if the server does not answer, because the server may be overloaded. Null
   * if there is no count yet, or if the primary has no census function yet.
   */
  last: ConnectionCount | null = null;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  readonly #log: Log;
  /**
   * The `changeKey` argument of the last successful `count`. The primary is not asked again while the
   * argument stays the same.
   */
  #changeKey: string | null = null;
  #isCounting = false;
  #hasCensusFunction = false;
  #retryAtMs = 0;
  #problem: string | null = null;

  constructor(socketPath: string, clock: Clock, log: Log) {
    this.#session = new PoolerSession(
      { socketPath, user: POOLER_ROLE, database: INTERNAL_NAMES.primary },
      clock,
    );
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Counts the primary's connections. Never rejects.
   * @param changeKey summarizes the state that affects the count. The primary is not asked again while this
   * value stays the same.
   */
  async count(own: ConnectionCount["own"], changeKey: string): Promise<void> {
    if (this.#isCounting || changeKey === this.#changeKey || this.#clock.nowMs() < this.#retryAtMs) return;
    this.#isCounting = true;
    try {
      // The function is looked up first, because calls of a missing function would fill the server's log.
      this.#hasCensusFunction ||= (await this.#selectValue(`to_regprocedure('${CENSUS_SIGNATURE}')`)) !== "";
      // The JSON is not validated, because only guacamole's own function produces it.
      this.last = this.#hasCensusFunction
        ? { own, census: parseJson(await this.#selectValue(CENSUS_SIGNATURE)) as ConnectionCensus }
        : null;
      if (this.#hasCensusFunction) this.#changeKey = changeKey;
      else this.#retryAtMs = this.#clock.nowMs() + RETRY_MS;
      this.#problem = null;
    } catch (error) {
      const problem = messageOf(error);
      if (problem !== this.#problem) this.#log.info("supervisor.pooler.not-counted", { problem });
      [this.#problem, this.#changeKey, this.#hasCensusFunction] = [problem, null, false];
      this.#retryAtMs = this.#clock.nowMs() + RETRY_MS;
    } finally {
      this.#isCounting = false;
    }
  }

  close(): void {
    this.#session.close();
  }

  async #selectValue(expression: string): Promise<string> {
    const [row] = await this.#session.query(`SELECT ${expression} AS value`, QUERY_DEADLINE_MS);
    return row?.["value"] ?? "";
  }
}
