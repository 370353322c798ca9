/** The applications' transactions on this host's PostgreSQL, for an end that lets them finish. */
import type { Clock } from "../../base/clock.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import type { ServerPlace } from "../../cluster/managed-settings.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { PoolerSession, type Row } from "../../postgres/pooler/pooler-session.ts";
import { superuserSession } from "../../postgres/session-settings.ts";

const ANSWER_MS = 3_000;
/** A commit that has waited for standbys for so long will not get them, and others wait for its locks. */
const STUCK_MS = 2_000;
/** Either may have been dropped. */
const DATABASES = ["postgres", "template1"];

/** guacamole's own sessions on the socket track no activity, so they are neither idle nor in a transaction here. */
const SESSIONS = `FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename NOT IN ('${POOLER_ROLE}', '${REPLICATION_ROLE}')`;
const RUNNING = `SELECT pid || ' ' || xact_start AS id, wait_event, 1000 * extract(epoch FROM clock_timestamp() - xact_start) AS ms
  ${SESSIONS} AND xact_start IS NOT NULL`;
const END_IDLE = `SELECT count(pg_terminate_backend(pid)) ${SESSIONS} AND state = 'idle'`;

export class RunningTransactions {
  /** At the last look, commits waited for standbys in vain. */
  isStuck = false;
  readonly #place: ServerPlace;
  readonly #clock: Clock;
  #session: PoolerSession | null = null;
  #failures = 0;
  /** Since when each commit is seen to wait for standbys. */
  #waiting = new Map<string | undefined, number>();

  constructor(place: ServerPlace, clock: Clock) {
    this.#place = place;
    this.#clock = clock;
  }

  /** @returns for how many milliseconds each has run; none if they cannot commit. @throws {Error} if PostgreSQL does not say. */
  async ages(): Promise<readonly number[]> {
    const rows = await this.#ask(RUNNING);
    const nowMs = this.#clock.nowMs();
    const commits = rows.filter((row) => row["wait_event"] === "SyncRep");
    this.#waiting = new Map(commits.map(({ id }) => [id, this.#waiting.get(id) ?? nowMs]));
    this.isStuck = [...this.#waiting.values()].some((sinceMs) => nowMs - sinceMs >= STUCK_MS);
    return this.isStuck ? [] : rows.map(({ ms }) => Number(ms));
  }

  /** Ends the sessions that are between two transactions. @throws {Error} as above. */
  async endIdle(): Promise<void> {
    await this.#ask(END_IDLE);
  }

  close(): void {
    this.#session?.close();
  }

  async #ask(sql: string): Promise<readonly Row[]> {
    const { socketDirectory, port } = this.#place;
    this.#session ??= new PoolerSession(
      {
        socketPath: `${socketDirectory}/.s.PGSQL.${port}`,
        user: "postgres",
        database: DATABASES[this.#failures % DATABASES.length] ?? "",
        settings: superuserSession(null),
      },
      this.#clock,
    );
    try {
      return await this.#session.query(sql, ANSWER_MS);
    } catch (error) {
      [this.#session, this.#failures] = [null, this.#failures + 1];
      throw error;
    }
  }
}
