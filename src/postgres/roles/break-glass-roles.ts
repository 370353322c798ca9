import postgres from "postgres";
import { parseJson } from "../../base/nesting.ts";
import { nullOnError } from "../../base/on-error.ts";
import {
  BREAK_GLASS_GROUP,
  BREAK_GLASS_PREFIX,
  type BreakGlassRole,
} from "../../cluster/roles/break-glass.ts";
import { openAsSuperuser, type SuperuserLoginInfo } from "../local-session.ts";
import { quoteSqlIdentifier } from "../quote-sql.ts";

export interface BreakGlassRolesOptions {
  readonly socketDirectory: string;
  readonly port: number;
  /** Returns the database that the superuser connects to, and what is known about the server. */
  readonly home: () => SuperuserLoginInfo;
}

/**
 * The settings for a session that changes a role. Its commits must not wait for synchronous standbys, because
 * too few of them may remain.
 */
const SESSION_SETUP: readonly string[] = [
  "SET synchronous_commit = local",
  "SET lock_timeout = '5s'",
  "SET statement_timeout = '30s'",
  "SET idle_in_transaction_session_timeout = 0",
];
const LIST_ROLES_QUERY = `SELECT rolname AS name, rolcanlogin AND rolsuper AS "isOpen",
    (extract(epoch FROM rolvaliduntil) * 1000)::float8 AS "validUntilMs"
  FROM pg_roles WHERE starts_with(rolname, $1) ORDER BY rolname`;

/**
 * Manages the roles of break-glass access on the local primary, over the Unix socket. Each call opens a new
 * connection, because calls are rare. guacamole generates the role names and verifiers from characters that
 * need no quoting. Any text that could be arbitrary is quoted.
 */
export class BreakGlassRoles {
  readonly #options: BreakGlassRolesOptions;

  constructor(options: BreakGlassRolesOptions) {
    this.#options = options;
  }

  get database(): string {
    return this.#options.home().database;
  }

  /** Returns every role whose name has the break-glass prefix. Rejects if PostgreSQL does not answer. */
  list(): Promise<readonly BreakGlassRole[]> {
    return this.#withSession(this.database, async (sql) => {
      await sql.unsafe("SET statement_timeout = '5s'");
      return [...(await sql.unsafe<BreakGlassRole[]>(LIST_ROLES_QUERY, [BREAK_GLASS_PREFIX]))];
    });
  }

  /** Creates the role if it is missing, and makes it a superuser that can log in until `validUntilMs`. */
  open(role: string, verifier: string, validUntilMs: number): Promise<void> {
    return this.#withSession(this.database, async (sql) => {
      for (const statement of SESSION_SETUP) await sql.unsafe(statement);
      const name = quoteSqlIdentifier(role);
      await sql.begin(async (transaction) => {
        const isMissing = async (each: string) =>
          (await transaction.unsafe("SELECT FROM pg_roles WHERE rolname = $1", [each])).length === 0;
        if (await isMissing(BREAK_GLASS_GROUP)) await transaction.unsafe(`CREATE ROLE ${BREAK_GLASS_GROUP}`);
        if (await isMissing(role)) {
          await transaction.unsafe(`CREATE ROLE ${name} NOLOGIN IN ROLE ${BREAK_GLASS_GROUP}`);
          const privilegedBefore = JSON.stringify(await readPrivilegedRoles(transaction));
          await transaction.unsafe(
            `COMMENT ON ROLE ${name} IS ${literal(`${ROLE_COMMENT_PREFIX}${privilegedBefore}`)}`,
          );
        }
        const until = literal(new Date(validUntilMs).toISOString());
        await transaction.unsafe(
          `ALTER ROLE ${name} LOGIN SUPERUSER PASSWORD ${literal(verifier)} VALID UNTIL ${until}`,
        );
        await transaction.unsafe(`ALTER ROLE ${name} SET log_statement = 'all'`);
        // The role must be able to write even on an isolated primary, where sessions are read-only by
        // default.
        await transaction.unsafe(`ALTER ROLE ${name} SET default_transaction_read_only = off`);
        // A missing library that is set for all roles would refuse the login. The value names a library that
        // every installation has, because PostgreSQL takes '' for the name of a file.
        await transaction.unsafe(`ALTER ROLE ${name} SET session_preload_libraries = plpgsql`);
      });
    });
  }

  /**
   * Removes the role:
   * 1. The role loses its login, its password and its privileged attributes.
   * 2. Its sessions are terminated.
   * 3. If objects depend on the role, in each database the superuser gets what the role owns, and the role's
   *    privileges are revoked.
   * 4. The role is dropped.
   *
   * Rejects with the error that prevents the drop.
   *
   * @param onNewlyPrivileged is called with the roles that have gained the rights of a superuser since this role
   * was created, if there are any.
   */
  async close(role: string, onNewlyPrivileged: (names: readonly string[]) => void): Promise<void> {
    const name = quoteSqlIdentifier(role);
    const databases = await this.#withSession(this.database, async (sql) => {
      for (const statement of SESSION_SETUP) await sql.unsafe(statement);
      const newlyPrivileged = await readNewlyPrivilegedRoles(sql, role);
      if (newlyPrivileged.length > 0) onNewlyPrivileged(newlyPrivileged);
      await sql.unsafe(
        `ALTER ROLE ${name} NOLOGIN NOSUPERUSER NOCREATEROLE NOCREATEDB NOREPLICATION NOBYPASSRLS PASSWORD NULL`,
      );
      await sql.unsafe("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", [role]);
      if (await tryDropRole(sql, name)) return [];
      const rows = await sql.unsafe<{ datname: string }[]>(
        "SELECT datname FROM pg_database WHERE datallowconn ORDER BY datname",
      );
      return rows.map(({ datname }) => datname);
    });
    if (databases.length === 0) return;
    for (const database of databases) {
      await this.#withSession(database, async (sql) => {
        for (const statement of SESSION_SETUP) await sql.unsafe(statement);
        await sql.unsafe(`REASSIGN OWNED BY ${name} TO postgres`);
        await sql.unsafe(`DROP OWNED BY ${name}`);
      });
    }
    await this.#withSession(this.database, async (sql) => {
      for (const statement of SESSION_SETUP) await sql.unsafe(statement);
      await sql.unsafe(`DROP ROLE IF EXISTS ${name}`);
    });
  }

  async #withSession<T>(database: string, work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const sql = openAsSuperuser(this.#options, { ...this.#options.home(), database }, { idleTimeout: 0 });
    try {
      return await work(sql);
    } finally {
      await sql.end({ timeout: 1 });
    }
  }
}

/**
 * The start of a break-glass role's SQL comment. The list of the roles that were privileged at its creation
 * follows. The comment is replicated with the role, so it reaches whichever server has to remove the role.
 */
const ROLE_COMMENT_PREFIX = "break-glass access; as powerful as a superuser before it: ";

async function readPrivilegedRoles(sql: Pick<postgres.Sql, "unsafe">): Promise<readonly string[]> {
  const rows = await sql.unsafe<{ name: string }[]>(
    `SELECT rolname AS name FROM pg_roles
      WHERE (rolsuper OR rolcreaterole OR rolreplication OR rolbypassrls) AND NOT starts_with(rolname, $1) ORDER BY rolname`,
    [BREAK_GLASS_PREFIX],
  );
  return rows.map(({ name }) => name);
}

/**
 * Returns the roles that have become privileged since the break-glass role was created. Returns none if the
 * role's SQL comment lacks guacamole's prefix, because somebody created the role or changed the comment by
 * hand.
 */
async function readNewlyPrivilegedRoles(sql: postgres.Sql, role: string): Promise<readonly string[]> {
  const [found] = await sql.unsafe<{ comment: string | null }[]>(
    "SELECT shobj_description(oid, 'pg_authid') AS comment FROM pg_roles WHERE rolname = $1",
    [role],
  );
  const comment = found?.comment ?? "";
  if (!comment.startsWith(ROLE_COMMENT_PREFIX)) return [];
  const privilegedBefore = new Set(parseNames(comment.slice(ROLE_COMMENT_PREFIX.length)));
  return (await readPrivilegedRoles(sql)).filter((name) => !privilegedBefore.has(name));
}

function parseNames(text: string): readonly unknown[] {
  const names = nullOnError(() => parseJson(text));
  return Array.isArray(names) ? names : [];
}

/** Drops the role. @returns false if an object depends on the role. */
async function tryDropRole(sql: postgres.Sql, name: string): Promise<boolean> {
  try {
    await sql.unsafe(`DROP ROLE IF EXISTS ${name}`);
    return true;
  } catch (error) {
    const isDependedOn = error instanceof postgres.PostgresError && error.code === "2BP01";
    if (isDependedOn) return false;
    throw error;
  }
}

function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}
