/**
 * Asks PostgreSQL what it makes of a declared row filter, with the rights of a role that has none.
 *
 * Parsing runs code: the literal in `'{1}'::d[]` is checked by the domain `d`. So the text is parsed only inside a SECURITY DEFINER
 * function of such a role, where PostgreSQL refuses `SET ROLE` and `SET SESSION AUTHORIZATION`. The role publishes an empty table with
 * the columns of the real one, and PostgreSQL refuses all that is not built in. Role and table are never committed, and the session
 * ends with the call: nothing that the code leaves behind meets a superuser's statement.
 */
import { randomBytes } from "node:crypto";
import postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withinOr } from "../../base/within.ts";
import type { RowFilter } from "../../cluster/replication/publications.ts";
import { identifier, literal } from "../quote-sql.ts";

/** All that the answer depends on. */
export interface FilterQuestion {
  /** Without its schema. A filter may name it. */
  readonly table: string;
  /** As in CREATE TABLE. */
  readonly columns: string;
  /** The settings by which PostgreSQL reads and writes literals. */
  readonly settings: string;
  readonly where: string;
}

type Verdict = Result<RowFilter, string>;

interface Answer {
  readonly verdict: Verdict;
  /** From then on PostgreSQL is asked again. */
  readonly untilMs: number;
}

/** Answers the questions of one look at a database, in their order. Rejects if a connection was lost. */
export type JudgeFilters = (questions: readonly FilterQuestion[]) => Promise<readonly Verdict[]>;

/** For each session that has a filter written: with fewer digits, PostgreSQL rounds numbers. */
export const EXACT_NUMBERS = "SET extra_float_digits = 1";

/** Of a row of `pg_publication_rel`: the columns that its filter reads, or null. From the stored tree, which needs no lock on the table. */
export const FILTERED_COLUMNS = `CASE WHEN prqual IS NOT NULL THEN (
  SELECT coalesce(json_agg(attname), '[]') FROM pg_attribute WHERE attrelid = prrelid
    AND attnum IN (SELECT hit[1]::int FROM regexp_matches(prqual::text, ':varattno ([0-9]+)', 'g') AS hit)) END`;

/** A domain's check can run for ever, and catch the error of `statement_timeout`. */
const TRIAL_MS = 5_000;
/** Each look would wait for such a filter. It is not given up, since the host may have been busy. */
const SLOW_AGAIN_MS = 300_000;
/** Classes of SQLSTATE that come again for the same question: not supported, bad data, a failed check, bad syntax, raised. */
const LASTING = /^(?:0A|22|23|42|P0)/;
const MESSAGE_MAX = 1_000;

/** Remembers the answers: a trial writes WAL, and a look that finds nothing changed shall write none. */
export class RowFilterTrials {
  readonly #connect: (database: string) => postgres.Sql;
  readonly #clock: Clock;
  /** By database, for the questions of its last look. */
  readonly #known = new Map<string, Map<string, Answer>>();

  /** @param connect opens a new session of the superuser. */
  constructor(connect: (database: string) => postgres.Sql, clock: Clock) {
    this.#connect = connect;
    this.#clock = clock;
  }

  /**
   * @param sql a session of the superuser, which ends trials that take too long.
   * @param isLook false: the filters are not declared yet, so their answers do not replace those of the last look.
   */
  judgeIn(database: string, sql: postgres.Sql, isLook = true): JudgeFilters {
    return async (questions) => {
      const asked = new Set(questions.map((each) => JSON.stringify(each)));
      const nowMs = this.#clock.nowMs();
      const before = [...(this.#known.get(database) ?? [])];
      const known = new Map(before.filter(([key, { untilMs }]) => asked.has(key) && nowMs < untilMs));
      if (isLook) this.#known.set(database, known);
      const verdicts: Verdict[] = [];
      for (const question of questions) {
        const key = JSON.stringify(question);
        const answer = known.get(key) ?? (await this.#try(database, sql, question));
        known.set(key, answer);
        verdicts.push(answer.verdict);
      }
      return verdicts;
    };
  }

  async #try(database: string, sql: postgres.Sql, question: FilterQuestion): Promise<Answer> {
    // Nobody can take a name beforehand that is not known.
    const name = `guacamole_trial_${randomBytes(8).toString("hex")}`;
    const session = this.#connect(database);
    try {
      const [own] = await session.unsafe<{ pid: number }[]>("SELECT pg_backend_pid() AS pid");
      await session.unsafe(stageSql(name, question)).simple();
      const judging = session.unsafe<RowFilter[]>(`SELECT * FROM ${name}.judge($1)`, [question.where]);
      const rows = await withinOr(judging, TRIAL_MS, this.#clock, () => null);
      if (rows === null) {
        await sql.unsafe("SELECT pg_terminate_backend($1::int, $2::bigint)", [own?.pid ?? null, TRIAL_MS]);
        return {
          verdict: err(`PostgreSQL has not parsed it within ${TRIAL_MS / 1_000} s`),
          untilMs: this.#clock.nowMs() + SLOW_AGAIN_MS,
        };
      }
      const [row] = rows;
      if (row === undefined) throw new Error("the trial of a row filter answers with no row");
      return {
        verdict: ok(row),
        untilMs: Number.POSITIVE_INFINITY,
      };
    } catch (error) {
      if (!(error instanceof postgres.PostgresError)) throw error;
      const said = [error.message, error.detail].filter((each) => each !== undefined).join(". ");
      return {
        verdict: err(said.replace(/\.$/, "").slice(0, MESSAGE_MAX)),
        untilMs: LASTING.test(error.code) ? Number.POSITIVE_INFINITY : 0,
      };
    } finally {
      await session.end({ timeout: 0 });
    }
  }
}

/**
 * Begins a transaction, with a role, a schema and a publication of this name.
 *
 * The function reads the text between brackets, as one statement that is never run, and then between parentheses: only an expression
 * is right in both places. The line breaks end a comment. Each block ends with an error of its own, which takes back what was done in
 * it, settings too.
 */
function stageSql(name: string, { table, columns }: FilterQuestion): string {
  const copy = `${name}.${identifier(table)}`;
  const body = `
    DECLARE
      unread refcursor;
      given text := $1;
    BEGIN
      FOR round IN 1..2 LOOP
        rewritten := NULL;
        BEGIN
          OPEN unread FOR EXECUTE ${literal(`SELECT FROM ${copy} WHERE false AND ARRAY[`)} || given || E'\\n] IS NULL';
          CLOSE unread;
          RAISE SQLSTATE 'GT000';
        EXCEPTION WHEN SQLSTATE 'GT000' THEN
        END;
        BEGIN
          EXECUTE ${literal(`ALTER PUBLICATION ${name} ADD TABLE ${copy} WHERE (`)} || given || E'\\n)';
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
    ${EXACT_NUMBERS};
    -- People's event triggers have nothing to learn here.
    SET session_replication_role = replica;
    CREATE ROLE ${name};
    CREATE SCHEMA ${name};
    GRANT USAGE ON SCHEMA ${name} TO ${name};
    CREATE TABLE ${copy} (${columns});
    ALTER TABLE ${copy} OWNER TO ${name};
    CREATE PUBLICATION ${name};
    ALTER PUBLICATION ${name} OWNER TO ${name};
    CREATE FUNCTION ${name}.judge(text, OUT written text, OUT rewritten text, OUT filtered json)
      LANGUAGE plpgsql SECURITY DEFINER AS ${literal(body)};
    ALTER FUNCTION ${name}.judge(text) OWNER TO ${name}`;
}
