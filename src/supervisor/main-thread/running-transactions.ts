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
/**
 * A statement sees the sessions as they were at its first look, and each one that it ends takes the processor from it. So it looks again just
 * before each signal. With thousands of sessions those looks take long, and it leaves the rest to the next statement.
 */
const END_IDLE = `SELECT count(*) AS sessions, count(CASE
    WHEN state <> 'idle' OR clock_timestamp() > statement_timestamp() + interval '1 s' THEN NULL
    WHEN pg_stat_clear_snapshot() IS NOT NULL
    THEN (SELECT pg_terminate_backend(again.pid) FROM pg_stat_get_activity(pg_stat_activity.pid) again WHERE again.state = 'idle') END)
  ${SESSIONS} AND (state IN ('idle', 'active') OR xact_start IS NOT NULL)`;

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

  /** Ends the sessions that are between two transactions. @returns how many it has found, idle or not. @throws {Error} as above. */
  async endIdle(): Promise<number> {
    return Number((await this.#ask(END_IDLE))[0]?.["sessions"]);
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
