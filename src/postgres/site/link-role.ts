/** The role with which the other site streams, on the local server. */
import type postgres from "postgres";
import { within } from "../../base/within.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { REWIND_FUNCTIONS } from "../../cluster/site/source-facts.ts";
import { openAsSuperuser, type SuperuserAccess } from "../own-session.ts";

const DEADLINE_MS = 10_000;
/** What is lost in a failover is done again by the next primary. */
const SESSION = { synchronous_commit: "local", lock_timeout: "5s" };
const FUNCTIONS = [...REWIND_FUNCTIONS, "pg_ls_waldir()"];
/** A session outlives its role, and has no name then. */
const END_SESSIONS = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE usename = '${LINK_ROLE}' OR (usename IS NULL AND usesysid IS NOT NULL AND backend_type = 'walsender')`;

/** No row: there is no such role. */
const ROLE_QUERY = `
  SELECT rolpassword IS NOT DISTINCT FROM $1 AS has_password,
    rolcanlogin AND rolreplication AND NOT (rolsuper OR rolcreaterole OR rolcreatedb OR rolbypassrls) AND rolconnlimit = -1
      AND coalesce(rolvaliduntil, 'infinity') = 'infinity' AND has_database_privilege(oid, current_database(), 'connect')
      AND ${FUNCTIONS.map((signature) => `has_function_privilege(oid, '${signature}', 'execute')`).join(" AND ")} AS has_rights
  FROM pg_authid WHERE rolname = '${LINK_ROLE}'`;

const OWNED_QUERY = `SELECT FROM pg_shdepend WHERE refobjid = '${LINK_ROLE}'::regrole AND deptype = 'o' LIMIT 1`;

/** Each method rejects if it cannot be done. */
export class LinkRole {
  readonly #options: SuperuserAccess;
  #sql: postgres.Sql | null = null;

  constructor(options: SuperuserAccess) {
    this.#options = options;
  }

  /** Makes it, or makes it what it is to be. @returns whether anything had to be done. */
  keep(verifier: string): Promise<boolean> {
    return this.#inSession(async (sql) => {
      const [found] = await sql.unsafe<{ has_password: boolean; has_rights: boolean }[]>(ROLE_QUERY, [
        verifier,
      ]);
      if (found?.has_password === true && found.has_rights) return false;
      // The statements of one message are one transaction.
      await sql.unsafe(`${found === undefined ? `CREATE ROLE ${LINK_ROLE};` : ""}
        ALTER ROLE ${LINK_ROLE} LOGIN REPLICATION NOSUPERUSER NOCREATEDB NOCREATEROLE NOBYPASSRLS
          CONNECTION LIMIT -1 PASSWORD '${verifier}' VALID UNTIL 'infinity';
        GRANT EXECUTE ON FUNCTION ${FUNCTIONS.join(", ")} TO ${LINK_ROLE};
        DO $$ BEGIN EXECUTE format('GRANT CONNECT ON DATABASE %I TO ${LINK_ROLE}', current_database()); END $$`);
      // They are of an earlier link.
      if (found?.has_password === false) await sql.unsafe(END_SESSIONS);
      return true;
    });
  }

  /** It is closed first, since an object that it owns, or a grant in another database, keeps it from being dropped. @returns whether it was there. */
  drop(): Promise<boolean> {
    return this.#inSession(async (sql) => {
      if ((await sql.unsafe(`SELECT FROM pg_authid WHERE rolname = '${LINK_ROLE}'`)).length === 0)
        return false;
      await sql.unsafe(`ALTER ROLE ${LINK_ROLE} NOLOGIN NOREPLICATION PASSWORD NULL`);
      await sql.unsafe(END_SESSIONS);
      // DROP OWNED is meant for its grants, and would drop its tables, too.
      const isOwner = (await sql.unsafe(OWNED_QUERY)).length > 0;
      await sql.unsafe(`${isOwner ? "" : `DROP OWNED BY ${LINK_ROLE}; `}DROP ROLE ${LINK_ROLE}`);
      return true;
    });
  }

  /** Also on a standby. @returns whether it had any. */
  endSessions(): Promise<boolean> {
    return this.#inSession(async (sql) => (await sql.unsafe(END_SESSIONS)).length > 0);
  }

  /** Ends what is under way. */
  async close(): Promise<void> {
    await this.#sql?.end({ timeout: 0 });
  }

  async #inSession<T>(work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const { home, clock } = this.#options;
    const sql = openAsSuperuser(this.#options, home(), { idleTimeout: 5, settings: SESSION });
    this.#sql = sql;
    try {
      return await within(work(sql), DEADLINE_MS, { clock, what: "PostgreSQL" });
    } finally {
      this.#sql = null;
      await sql.end({ timeout: 0 });
    }
  }
}
