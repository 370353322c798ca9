/**
 * Creates, repairs and drops the role with which the other site streams (`LINK_ROLE`), on the local server.
 */
import type postgres from "postgres";
import { within } from "../../base/within.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { REWIND_FUNCTIONS } from "../../cluster/site/source-facts.ts";
import { openAsSuperuser, type SuperuserAccess } from "../local-session.ts";

const DEADLINE_MS = 10_000;
/** Commits do not wait for standbys, because the next primary repeats any change that a failover loses. */
const SESSION_SETTINGS = { synchronous_commit: "local", lock_timeout: "5s" };
const GRANTED_FUNCTIONS = [...REWIND_FUNCTIONS, "pg_ls_waldir()"];
/** Terminates the role's sessions. A session survives when its role is dropped, and then has no `usename`. */
const TERMINATE_SESSIONS_QUERY = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE usename = '${LINK_ROLE}' OR (usename IS NULL AND usesysid IS NOT NULL AND backend_type = 'walsender')`;

/** Checks the role's password and privileges. It returns no row if the role does not exist. */
const ROLE_QUERY = `
  SELECT rolpassword IS NOT DISTINCT FROM $1 AS has_password,
    rolcanlogin AND rolreplication AND NOT (rolsuper OR rolcreaterole OR rolcreatedb OR rolbypassrls) AND rolconnlimit = -1
      AND coalesce(rolvaliduntil, 'infinity') = 'infinity' AND has_database_privilege(oid, current_database(), 'connect')
      AND ${GRANTED_FUNCTIONS.map((signature) => `has_function_privilege(oid, '${signature}', 'execute')`).join(" AND ")} AS has_rights
  FROM pg_authid WHERE rolname = '${LINK_ROLE}'`;

const OWNED_OBJECTS_QUERY = `SELECT FROM pg_shdepend WHERE refobjid = '${LINK_ROLE}'::regrole AND deptype = 'o' LIMIT 1`;

/** Manages the link's role. Each method rejects if it fails. */
export class LinkRole {
  readonly #options: SuperuserAccess;
  #sql: postgres.Sql | null = null;

  constructor(options: SuperuserAccess) {
    this.#options = options;
  }

  /**
   * Creates the role, or restores its password and privileges.
   * @returns whether anything had to be changed.
   */
  ensure(verifier: string): Promise<boolean> {
    return this.#inSession(async (sql) => {
      const [role] = await sql.unsafe<{ has_password: boolean; has_rights: boolean }[]>(ROLE_QUERY, [
        verifier,
      ]);
      if (role?.has_password === true && role.has_rights) return false;
      // The statements of one query message run in one transaction.
      await sql.unsafe(`${role === undefined ? `CREATE ROLE ${LINK_ROLE};` : ""}
        ALTER ROLE ${LINK_ROLE} LOGIN REPLICATION NOSUPERUSER NOCREATEDB NOCREATEROLE NOBYPASSRLS
          CONNECTION LIMIT -1 PASSWORD '${verifier}' VALID UNTIL 'infinity';
        GRANT EXECUTE ON FUNCTION ${GRANTED_FUNCTIONS.join(", ")} TO ${LINK_ROLE};
        DO $$ BEGIN EXECUTE format('GRANT CONNECT ON DATABASE %I TO ${LINK_ROLE}', current_database()); END $$`);
      // Sessions that logged in with another password belong to an earlier link.
      if (role?.has_password === false) await sql.unsafe(TERMINATE_SESSIONS_QUERY);
      return true;
    });
  }

  /**
   * Drops the role. Its login is disabled first, because an object that it owns, or a grant in another
   * database, prevents the drop.
   * @returns whether the role existed.
   */
  drop(): Promise<boolean> {
    return this.#inSession(async (sql) => {
      if ((await sql.unsafe(`SELECT FROM pg_authid WHERE rolname = '${LINK_ROLE}'`)).length === 0)
        return false;
      await sql.unsafe(`ALTER ROLE ${LINK_ROLE} NOLOGIN NOREPLICATION PASSWORD NULL`);
      await sql.unsafe(TERMINATE_SESSIONS_QUERY);
      // `DROP OWNED` is only meant to revoke the role's grants, but would drop its tables too, so it is
      // skipped if the role owns anything.
      const isOwner = (await sql.unsafe(OWNED_OBJECTS_QUERY)).length > 0;
      await sql.unsafe(`${isOwner ? "" : `DROP OWNED BY ${LINK_ROLE}; `}DROP ROLE ${LINK_ROLE}`);
      return true;
    });
  }

  /** Terminates the role's sessions, which also works on a standby. @returns whether there were any. */
  terminateSessions(): Promise<boolean> {
    return this.#inSession(async (sql) => (await sql.unsafe(TERMINATE_SESSIONS_QUERY)).length > 0);
  }

  /** Closes the connection, which aborts any work in progress. */
  async close(): Promise<void> {
    await this.#sql?.end({ timeout: 0 });
  }

  async #inSession<T>(work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const { home, clock } = this.#options;
    const sql = openAsSuperuser(this.#options, home(), { idleTimeout: 5, settings: SESSION_SETTINGS });
    this.#sql = sql;
    try {
      return await within(work(sql), DEADLINE_MS, { clock, what: "PostgreSQL" });
    } finally {
      this.#sql = null;
      await sql.end({ timeout: 0 });
    }
  }
}
