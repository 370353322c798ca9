/**
 * Has PostgreSQL parse and normalize a declared row filter, as a role without any privileges.
 *
 * Parsing can run code. For example, the literal in `'{1}'::d[]` is checked by the domain `d`. So the filter
 * is parsed only inside a SECURITY DEFINER function of the unprivileged role, where PostgreSQL refuses `SET
 * ROLE` and `SET SESSION AUTHORIZATION`. The role publishes an empty table with the columns of the real
 * table, and PostgreSQL refuses everything in the filter that is not built in. The role and the table are
 * never committed, and the session is closed after the call. So nothing that the code leaves behind can
 * affect a superuser's statement.
 */
import { randomBytes } from "node:crypto";
import type postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withDeadlineOr } from "../../base/within.ts";
import type { RowFilter } from "../../cluster/replication/publications.ts";
import { isServerAnswer } from "../driver.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";

/** A row filter to check, with everything that PostgreSQL's answer depends on. */
export interface RowFilterToCheck {
  /** The table's name, without its schema. The filter may refer to the table by this name. */
  readonly table: string;
  /** The table's column definitions, as in `CREATE TABLE`. */
  readonly columns: string;
  /** The values of the settings that affect how PostgreSQL parses and prints literals. */
  readonly settings: string;
  readonly where: string;
}

type Verdict = Result<RowFilter, string>;

interface CachedAnswer {
  readonly verdict: Verdict;
  /** The time at which the cached answer expires, and PostgreSQL is asked again. */
  readonly untilMs: number;
}

/**
 * Checks all row filters of one reading of a database, and returns the verdicts in the same order. Rejects if
 * a connection was lost.
 */
export type CheckRowFilters = (questions: readonly RowFilterToCheck[]) => Promise<readonly Verdict[]>;

/**
 * Must run in each session in which PostgreSQL prints a row filter. With a lower `extra_float_digits`,
 * PostgreSQL rounds the filter's numbers.
 */
export const SET_EXACT_FLOATS = "SET extra_float_digits = 1";

/**
 * An SQL expression for the columns that the filter of a `pg_publication_rel` row reads, or null if the row
 * has no filter. The columns come from the stored expression tree, which needs no lock on the table.
 */
export const FILTERED_COLUMNS = `CASE WHEN prqual IS NOT NULL THEN (
  SELECT coalesce(json_agg(attname), '[]') FROM pg_attribute WHERE attrelid = prrelid
    AND attnum IN (SELECT hit[1]::int FROM regexp_matches(prqual::text, ':varattno ([0-9]+)', 'g') AS hit)) END`;

/**
 * The time after which the session that parses a filter is terminated. `statement_timeout` is not enough,
 * because a domain's check can run forever and catch the timeout's error.
 */
const PARSE_MS_MAX = 5_000;
/**
 * The wait before a filter that timed out is checked again. Without the wait, each reading of the database
 * would be delayed by that filter. The timeout is not final, because the host may have been busy.
 */
const RETRY_AFTER_TIMEOUT_MS = 300_000;
/**
 * The SQLSTATE classes of errors that would recur for the same filter: feature not supported, invalid data,
 * failed constraint, syntax error, and errors raised by PL/pgSQL.
 */
const PERMANENT_SQLSTATES = /^(?:0A|22|23|42|P0)/;
const MESSAGE_CHARACTERS_MAX = 1_000;

/**
 * Checks row filters, and caches the answers. A check writes WAL, and a reading of a database in which
 * nothing has changed must write none.
 */
export class RowFilterChecker {
  readonly #connect: (database: string) => postgres.Sql;
  readonly #clock: Clock;
  /**
   * For each database, PostgreSQL's answers for the row filters of its last reading. The inner key is the
   * `RowFilterToCheck` as JSON.
   */
  readonly #answersByDatabase = new Map<string, Map<string, CachedAnswer>>();

  /** @param connect opens a new superuser session in a database. */
  constructor(connect: (database: string) => postgres.Sql, clock: Clock) {
    this.#connect = connect;
    this.#clock = clock;
  }

  /**
   * Returns a function that checks row filters in this database.
   * @param sql a superuser session, which terminates checks that take too long.
   * @param shouldCache false for filters that are not declared yet. Their answers must not replace the cached
   * answers for the declared filters.
   */
  checkerFor(database: string, sql: postgres.Sql, shouldCache = true): CheckRowFilters {
    return async (questions) => {
      const questionKeys = new Set(questions.map((each) => JSON.stringify(each)));
      const nowMs = this.#clock.nowMs();
      const earlierAnswers = [...(this.#answersByDatabase.get(database) ?? [])];
      const cachedAnswers = new Map(
        earlierAnswers.filter(([key, { untilMs }]) => questionKeys.has(key) && nowMs < untilMs),
      );
      if (shouldCache) this.#answersByDatabase.set(database, cachedAnswers);
      const verdicts: Verdict[] = [];
      for (const question of questions) {
        const key = JSON.stringify(question);
        const answer = cachedAnswers.get(key) ?? (await this.#checkFilter(database, sql, question));
        cachedAnswers.set(key, answer);
        verdicts.push(answer.verdict);
      }
      return verdicts;
    };
  }

  async #checkFilter(database: string, sql: postgres.Sql, question: RowFilterToCheck): Promise<CachedAnswer> {
    // The name is random, so that nobody can create an object of that name beforehand.
    const name = `guacamole_trial_${randomBytes(8).toString("hex")}`;
    const session = this.#connect(database);
    try {
      const [backend] = await session.unsafe<{ pid: number }[]>("SELECT pg_backend_pid() AS pid");
      await session.unsafe(sandboxSql(name, question)).simple();
      const judging = session.unsafe<RowFilter[]>(`SELECT * FROM ${name}.judge($1)`, [question.where]);
      const rows = await withDeadlineOr(judging, PARSE_MS_MAX, this.#clock, () => null);
      if (rows === null) {
        await sql.unsafe("SELECT pg_terminate_backend($1::int, $2::bigint)", [
          backend?.pid ?? null,
          PARSE_MS_MAX,
        ]);
        return {
          verdict: err(`PostgreSQL has not parsed it within ${PARSE_MS_MAX / 1_000} s`),
          untilMs: this.#clock.nowMs() + RETRY_AFTER_TIMEOUT_MS,
        };
      }
      const [row] = rows;
      if (row === undefined) throw new Error("the trial of a row filter answers with no row");
      return {
        verdict: ok(row),
        untilMs: Number.POSITIVE_INFINITY,
      };
    } catch (error) {
      if (!isServerAnswer(error)) throw error;
      const message = [error.message, error.detail].filter((each) => each !== undefined).join(". ");
      return {
        verdict: err(message.replace(/\.$/, "").slice(0, MESSAGE_CHARACTERS_MAX)),
        untilMs: PERMANENT_SQLSTATES.test(error.code) ? Number.POSITIVE_INFINITY : 0,
      };
    } finally {
      await session.end({ timeout: 0 });
    }
  }
}

/**
 * Returns the SQL that opens a transaction, and creates a role, a schema and a publication of this name, a
 * copy of the table, and the function `judge`.
 *
 * The function parses the filter twice: between square brackets in a single statement that is never executed,
 * and then between parentheses. Only an expression is valid in both positions. The line break after the
 * filter ends any SQL comment in it. Each block ends by raising an error, which rolls back everything that
 * was done in the block, including changes of settings.
 */
function sandboxSql(name: string, { table, columns }: RowFilterToCheck): string {
  const tableCopy = `${name}.${quoteSqlIdentifier(table)}`;
  const body = `
    DECLARE
      unread refcursor;
      given text := $1;
    BEGIN
      FOR round IN 1..2 LOOP
        rewritten := NULL;
        BEGIN
          OPEN unread FOR EXECUTE ${quoteSqlLiteral(`SELECT FROM ${tableCopy} WHERE false AND ARRAY[`)} || given || E'\\n] IS NULL';
          CLOSE unread;
          RAISE SQLSTATE 'GT000';
        EXCEPTION WHEN SQLSTATE 'GT000' THEN
        END;
        BEGIN
          EXECUTE ${quoteSqlLiteral(`ALTER PUBLICATION ${name} ADD TABLE ${tableCopy} WHERE (`)} || given || E'\\n)';
          SET LOCAL search_path = pg_catalog, pg_temp;
          SELECT pg_get_expr(prqual, prrelid), ${FILTERED_COLUMNS} INTO rewritten, filtered
            FROM pg_publication_rel JOIN pg_publication ON pg_publication.oid = prpubid WHERE pubname = '${name}';
          RAISE SQLSTATE 'GT000';
        EXCEPTION WHEN SQLSTATE 'GT000' THEN
        END;
        IF rewritten IS NULL THEN RAISE 'it is not an expression'; END IF;
        written := coalesce(written, rewritten);
        given := written;
      END LOOP;
    END`;
  return `
    BEGIN;
    ${SET_EXACT_FLOATS};
    -- People's event triggers have nothing to learn here.
    SET session_replication_role = replica;
    CREATE ROLE ${name};
    CREATE SCHEMA ${name};
    GRANT USAGE ON SCHEMA ${name} TO ${name};
    CREATE TABLE ${tableCopy} (${columns});
    ALTER TABLE ${tableCopy} OWNER TO ${name};
    CREATE PUBLICATION ${name};
    ALTER PUBLICATION ${name} OWNER TO ${name};
    CREATE FUNCTION ${name}.judge(text, OUT written text, OUT rewritten text, OUT filtered json)
      LANGUAGE plpgsql SECURITY DEFINER AS ${quoteSqlLiteral(body)};
    ALTER FUNCTION ${name}.judge(text) OWNER TO ${name}`;
}
