/** Creates, repairs and drops the poolers' role, database and functions on the local primary. */
import postgres from "postgres";
import { hashJson } from "../../base/json-hash.ts";
import { within } from "../../base/within.ts";
import { POOLER_DATABASE, POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { openAsSuperuser, type SuperuserAccess } from "../local-session.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import { superuserSessionSettings } from "../session-settings.ts";
import { CENSUS_SIGNATURE, CREATE_CENSUS_FUNCTION } from "./census-function.ts";
import {
  ADMISSIONS_SQL,
  admittedOidSql,
  CREATE_LOGIN_FUNCTION,
  CREATE_REFUSAL_FUNCTION,
  hexOf,
  LOGIN_FUNCTION,
  REFUSAL_FUNCTION_SIGNATURE,
} from "./login-function.ts";

const DEADLINE_MS = 30_000;
/**
 * The settings of this class's sessions. Commits do not wait for standbys, because the next primary creates
 * again whatever a failover loses.
 */
const SESSION_SETTINGS = { synchronous_commit: "local", lock_timeout: "5s" };
/** The SQLSTATEs which mean that the database does not exist, or does not allow connections. */
const DATABASE_UNAVAILABLE_CODES: ReadonlySet<string> = new Set(["3D000", "55000"]);
/**
 * The settings of guacamole's superuser sessions that the poolers' role does not get.
 * `default_transaction_read_only` would hide from the pooler's health check whether a primary is read-only.
 * `role` and `options` cannot be set for a role.
 */
const SETTINGS_NOT_FOR_ROLE: ReadonlySet<string> = new Set([
  "default_transaction_read_only",
  "role",
  "options",
]);

const LOGIN_SIGNATURE = `${LOGIN_FUNCTION}(text, text)`;
const LOGIN_FUNCTION_OID = `to_regprocedure('${LOGIN_SIGNATURE}')`;
const ROLE_OID = `to_regrole('${POOLER_ROLE}')`;

/**
 * SQL for a hash that changes with anything that `poolerRoleSetupStatements` sets. The hash is stored in the
 * login function's comment, so that a new primary can see that everything is in place.
 */
const FINGERPRINT = `encode(sha256(textsend(concat_ws('|',
  (SELECT r::text FROM pg_authid AS r WHERE oid = ${ROLE_OID}),
  (SELECT array_agg(roleid ORDER BY roleid) FROM pg_auth_members WHERE member = ${ROLE_OID}),
  (SELECT array_agg(s::text ORDER BY setdatabase) FROM pg_db_role_setting AS s WHERE setrole = ${ROLE_OID}),
  (SELECT (datdba, datconnlimit, datacl)::text FROM pg_database WHERE datname = current_database()),
  (SELECT (nspowner, nspacl)::text FROM pg_namespace WHERE nspname = 'public'),
  (SELECT array_agg((proowner, proacl, pg_get_functiondef(oid))::text ORDER BY proname) FROM pg_proc
    WHERE oid IN (${LOGIN_FUNCTION_OID}, to_regprocedure('${REFUSAL_FUNCTION_SIGNATURE}'), to_regprocedure('${CENSUS_SIGNATURE}')))))), 'hex')`;

const NAMES_FROM_PARAMETER = "json_array_elements_text($1::text::json) AS name";

/**
 * The query for the desired list of admissions, that is, of the privileged roles that may log in through the
 * poolers. An admission is bound to the oid of the first role that has the name, and stays bound to that oid.
 */
const DESIRED_ADMISSIONS_QUERY = `SELECT string_agg(${hexOf("name")} || ':' || coalesce(${admittedOidSql("name")}, oid::text), ' ' ORDER BY name) AS wanted
  FROM ${NAMES_FROM_PARAMETER} LEFT JOIN pg_authid ON rolname = name`;

/**
 * The query that compares the stored admissions with the desired ones. It returns no row if the role, the
 * database or the functions differ from what they should be.
 */
const UP_TO_DATE_QUERY = `SELECT wanted, wanted IS NOT DISTINCT FROM ${ADMISSIONS_SQL} AS has_admissions FROM (${DESIRED_ADMISSIONS_QUERY}) AS admissions
  WHERE obj_description(${LOGIN_FUNCTION_OID}, 'pg_proc') = $2 || ${FINGERPRINT}`;

const ADMISSIONS_QUERY = `SELECT name, ${admittedOidSql("name")} = oid::text AS is_own FROM ${NAMES_FROM_PARAMETER} JOIN pg_authid ON rolname = name`;

export class PoolerRole {
  readonly #options: SuperuserAccess;
  /**
   * The connection to the poolers' database. It stays open, because each new connection may add a line to
   * PostgreSQL's log.
   */
  #sql: postgres.Sql | null = null;

  constructor(options: SuperuserAccess) {
    this.#options = options;
  }

  /**
   * Creates the role, the database and the functions, or corrects them.
   *
   * @param admitted the names of the privileged roles that may log in through the poolers.
   * @param shownRules the revision of the `pg_hba.conf` rules, as `publishedRulesTextOf` formats it.
   * @returns whether anything had to be changed. Rejects if the change fails.
   */
  async ensure(verifier: string, admitted: readonly string[] = [], shownRules = ""): Promise<boolean> {
    try {
      return await this.#withDeadline(this.#ensure(verifier, JSON.stringify(admitted), shownRules));
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /**
   * Returns, for each of these names that has both a role and an admission (the permission to log in through
   * the poolers), whether the admission is for that role and not for an earlier role of the same name.
   * Rejects if the admissions cannot be read.
   */
  async admissions(names: readonly string[]): Promise<ReadonlyMap<string, boolean>> {
    if (names.length === 0) return new Map();
    const rows = await this.#inDatabase(POOLER_DATABASE, (sql) =>
      sql.unsafe<{ name: string; is_own: boolean | null }[]>(ADMISSIONS_QUERY, [JSON.stringify(names)]),
    );
    return new Map(rows.flatMap(({ name, is_own }) => (is_own === null ? [] : [[name, is_own] as const])));
  }

  /** Drops the poolers' database and role. Rejects if that fails. */
  async drop(): Promise<void> {
    await this.close();
    await this.#inDatabase(POOLER_DATABASE, requireNoData).catch((error: unknown) => {
      if (!(error instanceof postgres.PostgresError && error.code === "3D000")) throw error;
    });
    await this.#inSuperuserDatabase(async (sql) => {
      await sql.unsafe(`DROP DATABASE IF EXISTS ${POOLER_DATABASE} WITH (FORCE)`);
      await sql.unsafe(`DROP ROLE IF EXISTS ${POOLER_ROLE}`);
    });
  }

  async close(): Promise<void> {
    const sql = this.#sql;
    this.#sql = null;
    await sql?.end({ timeout: 0 });
  }

  async #ensure(verifier: string, admitted: string, shownRules: string): Promise<boolean> {
    const statements = [
      ...poolerRoleSetupStatements(verifier, this.#options.home().major),
      // The poolers' check reads the revision of the rules from this comment.
      `COMMENT ON SCHEMA public IS ${quoteSqlLiteral(shownRules)}`,
    ];
    const version = `${hashJson(statements).slice(0, 16)} `;
    this.#sql ??= this.#open(POOLER_DATABASE);
    const sql = this.#sql;
    try {
      const [current] = await sql.unsafe(UP_TO_DATE_QUERY, [admitted, version]);
      if (current?.["has_admissions"] === true) return false;
      if (current !== undefined)
        return await sql.unsafe(storeAdmissionsSql(current["wanted"])).then(() => true);
    } catch (error) {
      if (!(error instanceof postgres.PostgresError && DATABASE_UNAVAILABLE_CODES.has(error.code)))
        throw error;
      // The connection limit keeps poolers out until the role has its settings, because a session reads the
      // role's settings only when it starts.
      const remedy =
        error.code === "3D000"
          ? `CREATE DATABASE ${POOLER_DATABASE} TEMPLATE template0 CONNECTION LIMIT 0`
          : `ALTER DATABASE ${POOLER_DATABASE} ALLOW_CONNECTIONS true`;
      await this.#inSuperuserDatabase((superuserSql) => superuserSql.unsafe(remedy));
    }
    await requireNoData(sql);
    const withOldPassword = await sql.unsafe(
      `SELECT FROM pg_authid WHERE oid = ${ROLE_OID} AND rolpassword <> $1`,
      [verifier],
    );
    await sql.begin(async (transaction) => {
      for (const statement of statements) await transaction.unsafe(statement);
      const [admissions] = await transaction.unsafe(DESIRED_ADMISSIONS_QUERY, [admitted]);
      await transaction.unsafe(storeAdmissionsSql(admissions?.["wanted"] ?? null));
      await transaction.unsafe(`DO $$ BEGIN
        EXECUTE format('COMMENT ON FUNCTION ${LOGIN_SIGNATURE} IS %L', '${version}' || ${FINGERPRINT});
      END $$`);
    });
    // After a change of the password, the pooler of a removed member could go on asking for hashes through
    // its open sessions. So all sessions of the role are terminated, and the other poolers log in again.
    if (withOldPassword.length > 0)
      await sql.unsafe(
        `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '${POOLER_ROLE}'`,
      );
    return true;
  }

  #inSuperuserDatabase(work: (sql: postgres.Sql) => Promise<unknown>): Promise<unknown> {
    return this.#inDatabase(this.#options.home().database, work);
  }

  async #inDatabase<T>(database: string, work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const sql = this.#open(database);
    try {
      return await this.#withDeadline(work(sql));
    } finally {
      await sql.end({ timeout: 0 });
    }
  }

  #withDeadline<T>(work: Promise<T>): Promise<T> {
    return within(work, DEADLINE_MS, { clock: this.#options.clock, what: "PostgreSQL" });
  }

  #open(database: string): postgres.Sql {
    const loginInfo = { ...this.#options.home(), database };
    return openAsSuperuser(this.#options, loginInfo, { idleTimeout: 0, settings: SESSION_SETTINGS });
  }
}

/**
 * Returns the statement that stores the list of admissions.
 *
 * @param wanted needs no quoting, because it has only digits, hex digits, colons and blanks.
 */
function storeAdmissionsSql(wanted: string | null): string {
  return `COMMENT ON FUNCTION ${REFUSAL_FUNCTION_SIGNATURE} IS '${wanted ?? ""}'`;
}

/**
 * Throws if the database contains tables or other data. A user may have had a database of that name before
 * there were poolers, and such a database is neither reused nor dropped.
 */
async function requireNoData(sql: postgres.Sql): Promise<void> {
  const userObjects = await sql.unsafe(`SELECT FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
    UNION ALL SELECT FROM pg_largeobject_metadata LIMIT 1`);
  if (userObjects.length > 0)
    throw new Error(
      `the database ${POOLER_DATABASE} contains data that guacamole did not create, and the poolers need that name: give it another name`,
    );
}

/**
 * Returns the statements that bring the role, the database and the functions into the desired state. The
 * role's settings keep the pooler's health check, which runs every second, out of the logs. They also keep
 * users' timeouts from applying to the pooler's sessions.
 */
function poolerRoleSetupStatements(verifier: string, major: number | null): readonly string[] {
  const settings = Object.entries(superuserSessionSettings(major)).filter(
    ([name]) => !SETTINGS_NOT_FOR_ROLE.has(name),
  );
  const inDatabase = `ALTER ROLE ${POOLER_ROLE} IN DATABASE ${POOLER_DATABASE}`;
  return [
    `DO $$ DECLARE held record; BEGIN
      IF ${ROLE_OID} IS NULL THEN CREATE ROLE ${POOLER_ROLE}; END IF;
      FOR held IN SELECT roleid::regrole, grantor::regrole FROM pg_auth_members WHERE member = ${ROLE_OID} LOOP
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
    CREATE_REFUSAL_FUNCTION,
    CREATE_LOGIN_FUNCTION,
    CREATE_CENSUS_FUNCTION,
    ...[REFUSAL_FUNCTION_SIGNATURE, CENSUS_SIGNATURE, LOGIN_SIGNATURE].flatMap((signature) => [
      `ALTER FUNCTION ${signature} OWNER TO ${SUPERUSER}`,
      `REVOKE ALL ON FUNCTION ${signature} FROM PUBLIC`,
      `GRANT EXECUTE ON FUNCTION ${signature} TO ${POOLER_ROLE}`,
    ]),
  ];
}
