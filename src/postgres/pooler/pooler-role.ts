/** The poolers' role, database and function on the local primary. */
import postgres from "postgres";
import { hashJson } from "../../base/json-hash.ts";
import { within } from "../../base/within.ts";
import { POOLER_DATABASE, POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { openAsSuperuser, type SuperuserAccess } from "../own-session.ts";
import { literal } from "../quote-sql.ts";
import { superuserSession } from "../session-settings.ts";
import { CENSUS_SIGNATURE, CREATE_CENSUS_FUNCTION } from "./census-function.ts";
import {
  ADMISSIONS,
  admittedOid,
  CREATE_LOGIN_FUNCTION,
  CREATE_STANDING_FUNCTION,
  hexOf,
  LOGIN_FUNCTION,
  STANDING_SIGNATURE,
} from "./login-function.ts";

const DEADLINE_MS = 30_000;
/** What is lost in a failover is made again by the next primary. */
const SESSION = { synchronous_commit: "local", lock_timeout: "5s" };
/** The database is missing, or closed. */
const NO_ENTRY: ReadonlySet<string> = new Set(["3D000", "55000"]);
/** The pooler's check has to see a primary that is read-only. The other two cannot be set for a role. */
const NOT_FOR_ROLE: ReadonlySet<string> = new Set(["default_transaction_read_only", "role", "options"]);

const SIGNATURE = `${LOGIN_FUNCTION}(text, text)`;
const FUNCTION_ID = `to_regprocedure('${SIGNATURE}')`;
const ROLE_ID = `to_regrole('${POOLER_ROLE}')`;

/** Changes with anything that `statementsFor` sets. The function's comment has it, so that a new primary sees that all is in place. */
const FINGERPRINT = `encode(sha256(textsend(concat_ws('|',
  (SELECT r::text FROM pg_authid AS r WHERE oid = ${ROLE_ID}),
  (SELECT array_agg(roleid ORDER BY roleid) FROM pg_auth_members WHERE member = ${ROLE_ID}),
  (SELECT array_agg(s::text ORDER BY setdatabase) FROM pg_db_role_setting AS s WHERE setrole = ${ROLE_ID}),
  (SELECT (datdba, datconnlimit, datacl)::text FROM pg_database WHERE datname = current_database()),
  (SELECT (nspowner, nspacl)::text FROM pg_namespace WHERE nspname = 'public'),
  (SELECT array_agg((proowner, proacl, pg_get_functiondef(oid))::text ORDER BY proname) FROM pg_proc
    WHERE oid IN (${FUNCTION_ID}, to_regprocedure('${STANDING_SIGNATURE}'), to_regprocedure('${CENSUS_SIGNATURE}')))))), 'hex')`;

const NAMES = "json_array_elements_text($1::text::json) AS name";

/** An admission is for the first role that has the name, and stays with its oid. */
const WANTED_ADMISSIONS = `SELECT string_agg(${hexOf("name")} || ':' || coalesce(${admittedOid("name")}, oid::text), ' ' ORDER BY name) AS wanted
  FROM ${NAMES} LEFT JOIN pg_authid ON rolname = name`;

/** No row: they are not as they are to be. */
const IS_KEPT = `SELECT wanted, wanted IS NOT DISTINCT FROM ${ADMISSIONS} AS has_admissions FROM (${WANTED_ADMISSIONS}) AS admissions
  WHERE obj_description(${FUNCTION_ID}, 'pg_proc') = $2 || ${FINGERPRINT}`;

const READ_ADMISSIONS = `SELECT name, ${admittedOid("name")} = oid::text AS is_own FROM ${NAMES} JOIN pg_authid ON rolname = name`;

export class PoolerRole {
  readonly #options: SuperuserAccess;
  /** In the poolers' database. It stands, because each connection may be a line in the log. */
  #sql: postgres.Sql | null = null;

  constructor(options: SuperuserAccess) {
    this.#options = options;
  }

  /**
   * Makes them, or makes them what they are to be.
   *
   * @param admitted the names that may come although they are powerful.
   * @param shownRules as `shownRulesOf` words them.
   * @returns whether anything had to be done. Rejects if it cannot be.
   */
  async keep(verifier: string, admitted: readonly string[] = [], shownRules = ""): Promise<boolean> {
    try {
      return await this.#inTime(this.#keep(verifier, JSON.stringify(admitted), shownRules));
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** For each of these names that has a role and an admission: whether that is for this role. Rejects if it cannot be read. */
  async admissions(names: readonly string[]): Promise<ReadonlyMap<string, boolean>> {
    if (names.length === 0) return new Map();
    const rows = await this.#in(POOLER_DATABASE, (sql) =>
      sql.unsafe<{ name: string; is_own: boolean | null }[]>(READ_ADMISSIONS, [JSON.stringify(names)]),
    );
    return new Map(rows.flatMap(({ name, is_own }) => (is_own === null ? [] : [[name, is_own] as const])));
  }

  /** Rejects if it cannot be done. */
  async drop(): Promise<void> {
    await this.close();
    await this.#in(POOLER_DATABASE, requireNoData).catch((error: unknown) => {
      if (!(error instanceof postgres.PostgresError && error.code === "3D000")) throw error;
    });
    await this.#atHome(async (sql) => {
      await sql.unsafe(`DROP DATABASE IF EXISTS ${POOLER_DATABASE} WITH (FORCE)`);
      await sql.unsafe(`DROP ROLE IF EXISTS ${POOLER_ROLE}`);
    });
  }

  async close(): Promise<void> {
    const sql = this.#sql;
    this.#sql = null;
    await sql?.end({ timeout: 0 });
  }

  async #keep(verifier: string, admitted: string, shownRules: string): Promise<boolean> {
    const statements = [
      ...statementsFor(verifier, this.#options.home().major),
      // Where the poolers' check reads it.
      `COMMENT ON SCHEMA public IS ${literal(shownRules)}`,
    ];
    const version = `${hashJson(statements).slice(0, 16)} `;
    this.#sql ??= this.#open(POOLER_DATABASE);
    const sql = this.#sql;
    try {
      const [kept] = await sql.unsafe(IS_KEPT, [admitted, version]);
      if (kept?.["has_admissions"] === true) return false;
      if (kept !== undefined) return await sql.unsafe(noteAdmissions(kept["wanted"])).then(() => true);
    } catch (error) {
      if (!(error instanceof postgres.PostgresError && NO_ENTRY.has(error.code))) throw error;
      // The limit keeps poolers out until the role has its settings: a session takes them only at its start.
      const remedy =
        error.code === "3D000"
          ? `CREATE DATABASE ${POOLER_DATABASE} TEMPLATE template0 CONNECTION LIMIT 0`
          : `ALTER DATABASE ${POOLER_DATABASE} ALLOW_CONNECTIONS true`;
      await this.#atHome((home) => home.unsafe(remedy));
    }
    await requireNoData(sql);
    const others = await sql.unsafe(`SELECT FROM pg_authid WHERE oid = ${ROLE_ID} AND rolpassword <> $1`, [
      verifier,
    ]);
    await sql.begin(async (transaction) => {
      for (const statement of statements) await transaction.unsafe(statement);
      const [admissions] = await transaction.unsafe(WANTED_ADMISSIONS, [admitted]);
      await transaction.unsafe(noteAdmissions(admissions?.["wanted"] ?? null));
      await transaction.unsafe(`DO $$ BEGIN
        EXECUTE format('COMMENT ON FUNCTION ${SIGNATURE} IS %L', '${version}' || ${FINGERPRINT});
      END $$`);
    });
    // The pooler of a removed member would go on asking for hashes. The others log in again.
    if (others.length > 0)
      await sql.unsafe(
        `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '${POOLER_ROLE}'`,
      );
    return true;
  }

  #atHome(work: (sql: postgres.Sql) => Promise<unknown>): Promise<unknown> {
    return this.#in(this.#options.home().database, work);
  }

  async #in<T>(database: string, work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const sql = this.#open(database);
    try {
      return await this.#inTime(work(sql));
    } finally {
      await sql.end({ timeout: 0 });
    }
  }

  #inTime<T>(work: Promise<T>): Promise<T> {
    return within(work, DEADLINE_MS, { clock: this.#options.clock, what: "PostgreSQL" });
  }

  #open(database: string): postgres.Sql {
    const home = { ...this.#options.home(), database };
    return openAsSuperuser(this.#options, home, { idleTimeout: 0, settings: SESSION });
  }
}

/** @param wanted has only digits, hex digits, colons and blanks. */
function noteAdmissions(wanted: string | null): string {
  return `COMMENT ON FUNCTION ${STANDING_SIGNATURE} IS '${wanted ?? ""}'`;
}

/** Somebody may have had a database of that name before there were poolers. It is neither taken nor dropped. */
async function requireNoData(sql: postgres.Sql): Promise<void> {
  const found = await sql.unsafe(`SELECT FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
    UNION ALL SELECT FROM pg_largeobject_metadata LIMIT 1`);
  if (found.length > 0)
    throw new Error(
      `the database ${POOLER_DATABASE} contains data that guacamole did not create, and the poolers need that name: give it another name`,
    );
}

/** The role's settings keep a check each second out of the logs, and people's timeouts away from the pooler's sessions. */
function statementsFor(verifier: string, major: number | null): readonly string[] {
  const settings = Object.entries(superuserSession(major)).filter(([name]) => !NOT_FOR_ROLE.has(name));
  const inDatabase = `ALTER ROLE ${POOLER_ROLE} IN DATABASE ${POOLER_DATABASE}`;
  return [
    `DO $$ DECLARE held record; BEGIN
      IF ${ROLE_ID} IS NULL THEN CREATE ROLE ${POOLER_ROLE}; END IF;
      FOR held IN SELECT roleid::regrole, grantor::regrole FROM pg_auth_members WHERE member = ${ROLE_ID} LOOP
        EXECUTE format('REVOKE %s FROM ${POOLER_ROLE} GRANTED BY %s CASCADE', held.roleid, held.grantor);
      END LOOP;
    END $$`,
    `ALTER ROLE ${POOLER_ROLE} LOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE NOREPLICATION NOBYPASSRLS
      CONNECTION LIMIT -1 PASSWORD '${verifier}' VALID UNTIL 'infinity'`,
    `ALTER ROLE ${POOLER_ROLE} RESET ALL`,
    `${inDatabase} RESET ALL`,
    ...settings.map(([name, value]) => `${inDatabase} SET ${name} = '${value}'`),
    `ALTER DATABASE ${POOLER_DATABASE} OWNER TO ${SUPERUSER}`,
    `ALTER DATABASE ${POOLER_DATABASE} CONNECTION LIMIT -1`,
    `REVOKE ALL ON DATABASE ${POOLER_DATABASE} FROM PUBLIC, ${POOLER_ROLE}`,
    `GRANT CONNECT ON DATABASE ${POOLER_DATABASE} TO ${POOLER_ROLE}`,
    "CREATE SCHEMA IF NOT EXISTS public",
    `ALTER SCHEMA public OWNER TO ${SUPERUSER}`,
    "REVOKE ALL ON SCHEMA public FROM PUBLIC",
    `GRANT USAGE ON SCHEMA public TO ${POOLER_ROLE}`,
    CREATE_STANDING_FUNCTION,
    CREATE_LOGIN_FUNCTION,
    CREATE_CENSUS_FUNCTION,
    ...[STANDING_SIGNATURE, CENSUS_SIGNATURE, SIGNATURE].flatMap((signature) => [
      `ALTER FUNCTION ${signature} OWNER TO ${SUPERUSER}`,
      `REVOKE ALL ON FUNCTION ${signature} FROM PUBLIC`,
      `GRANT EXECUTE ON FUNCTION ${signature} TO ${POOLER_ROLE}`,
    ]),
  ];
}
