/**
 * Monitors the applications' transactions on this host's PostgreSQL, so that a shutdown of the host can let
 * them finish.
 */
import type { Clock } from "../../base/clock.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import type { ListenSettings } from "../../cluster/managed-settings.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { PoolerSession, type Row } from "../../postgres/pooler/pooler-session.ts";
import { superuserSessionSettings } from "../../postgres/session-settings.ts";

const QUERY_TIMEOUT_MS = 3_000;
/**
 * A commit that has waited for synchronous standbys for this time is considered stuck. It will not be
 * acknowledged, and other transactions wait for its locks.
 */
const COMMIT_STUCK_AFTER_MS = 2_000;
/**
 * The databases that are tried in alternation for the connection, because either one may have been dropped.
 */
const DATABASES = ["postgres", "template1"];

/**
 * guacamole's own sessions on the Unix socket do not track their activity, so these queries see them as
 * neither idle nor in a transaction.
 */
const FROM_CLIENT_SESSIONS = `FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename NOT IN ('${POOLER_ROLE}', '${REPLICATION_ROLE}')`;
const TRANSACTIONS_QUERY = `SELECT pid || ' ' || xact_start AS id, wait_event, 1000 * extract(epoch FROM clock_timestamp() - xact_start) AS ms
  ${FROM_CLIENT_SESSIONS} AND xact_start IS NOT NULL`;
/**
 * Terminates the idle sessions. A statement sees `pg_stat_activity` as it was at the statement's first read,
 * and each backend that it terminates takes CPU time from it. So the statement reads a session's state again
 * just before each signal. With thousands of sessions these reads take long, so after one second the
 * statement leaves the rest to the next statement.
 */
const TERMINATE_IDLE_QUERY = `SELECT count(*) AS sessions, count(CASE
    WHEN state <> 'idle' OR clock_timestamp() > statement_timestamp() + interval '1 s' THEN NULL
    WHEN pg_stat_clear_snapshot() IS NOT NULL
    THEN (SELECT pg_terminate_backend(again.pid) FROM pg_stat_get_activity(pg_stat_activity.pid) again WHERE again.state = 'idle') END)
  ${FROM_CLIENT_SESSIONS} AND (state IN ('idle', 'active') OR xact_start IS NOT NULL)`;

export class RunningTransactions {
  /**
   * True if, at the last query, a commit had waited for synchronous standbys for `COMMIT_STUCK_AFTER_MS` or
   * longer.
   */
  isStuck = false;
  readonly #listenSettings: ListenSettings;
  readonly #clock: Clock;
  #session: PoolerSession | null = null;
  #failures = 0;
  /** For each commit that waits for synchronous standbys, the time at which it was first seen waiting. */
  #syncRepWaitSinceMs = new Map<string | undefined, number>();

  constructor(listenSettings: ListenSettings, clock: Clock) {
    this.#listenSettings = listenSettings;
    this.#clock = clock;
  }

  /**
   * @returns the age of each running transaction, in milliseconds. The list is empty if commits are stuck,
   * because the transactions cannot finish then.
   * @throws {Error} if the query fails.
   */
  async queryAgesMs(): Promise<readonly number[]> {
    const rows = await this.#query(TRANSACTIONS_QUERY);
    const nowMs = this.#clock.nowMs();
    const commits = rows.filter((row) => row["wait_event"] === "SyncRep");
    this.#syncRepWaitSinceMs = new Map(
      commits.map(({ id }) => [id, this.#syncRepWaitSinceMs.get(id) ?? nowMs]),
    );
    this.isStuck = [...this.#syncRepWaitSinceMs.values()].some(
      (sinceMs) => nowMs - sinceMs >= COMMIT_STUCK_AFTER_MS,
    );
    return this.isStuck ? [] : rows.map(({ ms }) => Number(ms));
  }

  /**
   * Terminates the sessions that are between two transactions.
   * @returns the number of sessions that were found, idle or not.
   * @throws {Error} if the query fails.
   */
  async terminateIdleSessions(): Promise<number> {
    return Number((await this.#query(TERMINATE_IDLE_QUERY))[0]?.["sessions"]);
  }

  close(): void {
    this.#session?.close();
  }

  async #query(sql: string): Promise<readonly Row[]> {
    const { socketDirectory, port } = this.#listenSettings;
    this.#session ??= new PoolerSession(
      {
        socketPath: `${socketDirectory}/.s.PGSQL.${port}`,
        user: "postgres",
        database: DATABASES[this.#failures % DATABASES.length] ?? "",
        settings: superuserSessionSettings(null),
      },
      this.#clock,
    );
    try {
      return await this.#session.query(sql, QUERY_TIMEOUT_MS);
    } catch (error) {
      [this.#session, this.#failures] = [null, this.#failures + 1];
      throw error;
    }
  }
}
