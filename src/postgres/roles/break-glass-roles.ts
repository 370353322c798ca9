import postgres from "postgres";
import { parseJson } from "../../base/nesting.ts";
import { BREAK_GLASS_PREFIX, type BreakGlassRole } from "../../cluster/roles/break-glass.ts";
import { openAsSuperuser, type SuperuserHome } from "../own-session.ts";
import { identifier } from "../quote-sql.ts";

export interface BreakGlassRolesOptions {
  readonly socketDirectory: string;
  readonly port: number;
  readonly home: () => SuperuserHome;
}

/** What is changed here must not wait for standbys of which too few may be left. */
const LOCAL: readonly string[] = [
  "SET synchronous_commit = local",
  "SET lock_timeout = '5s'",
  "SET statement_timeout = '30s'",
  "SET idle_in_transaction_session_timeout = 0",
];
const LOOK = `SELECT rolname AS name, rolcanlogin AND rolsuper AS "isOpen",
    (extract(epoch FROM rolvaliduntil) * 1000)::float8 AS "validUntilMs"
  FROM pg_roles WHERE starts_with(rolname, $1) ORDER BY rolname`;

/**
 * The roles of break-glass access on the local primary, over the Unix socket. A connection for each piece of work: it is
 * seldom. Roles and verifiers are ours, made of letters that need no quoting; what could be anything is quoted.
 */
export class BreakGlassRoles {
  readonly #options: BreakGlassRolesOptions;

  constructor(options: BreakGlassRolesOptions) {
    this.#options = options;
  }

  /** Every role of our prefix. Rejects where PostgreSQL does not answer. */
  look(): Promise<readonly BreakGlassRole[]> {
    return this.#with(this.#options.home().database, async (sql) => {
      await sql.unsafe("SET statement_timeout = '5s'");
      return [...(await sql.unsafe<BreakGlassRole[]>(LOOK, [BREAK_GLASS_PREFIX]))];
    });
  }

  /** Makes the role, or makes it what it is to be. */
  open(role: string, verifier: string, validUntilMs: number): Promise<void> {
    return this.#with(this.#options.home().database, async (sql) => {
      for (const statement of LOCAL) await sql.unsafe(statement);
      const name = identifier(role);
      await sql.begin(async (transaction) => {
        const found = await transaction.unsafe("SELECT FROM pg_roles WHERE rolname = $1", [role]);
        if (found.length === 0) {
          await transaction.unsafe(`CREATE ROLE ${name} NOLOGIN`);
          const before = JSON.stringify(await powerfulRoles(transaction));
          await transaction.unsafe(`COMMENT ON ROLE ${name} IS ${literal(`${POWERFUL_BEFORE}${before}`)}`);
        }
        const until = literal(new Date(validUntilMs).toISOString());
        await transaction.unsafe(
          `ALTER ROLE ${name} LOGIN SUPERUSER PASSWORD ${literal(verifier)} VALID UNTIL ${until}`,
        );
        await transaction.unsafe(`ALTER ROLE ${name} SET log_statement = 'all'`);
        // Also on a primary that is cut off, where sessions are read-only.
        await transaction.unsafe(`ALTER ROLE ${name} SET default_transaction_read_only = off`);
      });
    });
  }

  /**
   * First it is nobody who could log in or do anything; then its sessions end, what it owns goes to the superuser, what it was
   * granted is taken back, in each database, and it is dropped. Rejects with what stands in the way of the last.
   *
   * @param onLeftBehind told of the roles that have become as powerful as a superuser since it was made, if there are any.
   */
  async close(role: string, onLeftBehind: (names: readonly string[]) => void): Promise<void> {
    const name = identifier(role);
    const databases = await this.#with(this.#options.home().database, async (sql) => {
      for (const statement of LOCAL) await sql.unsafe(statement);
      const left = await leftBehind(sql, role);
      if (left.length > 0) onLeftBehind(left);
      await sql.unsafe(
        `ALTER ROLE ${name} NOLOGIN NOSUPERUSER NOCREATEROLE NOCREATEDB NOREPLICATION NOBYPASSRLS PASSWORD NULL`,
      );
      await sql.unsafe("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", [role]);
      if (await dropped(sql, name)) return [];
      const rows = await sql.unsafe<{ datname: string }[]>(
        "SELECT datname FROM pg_database WHERE datallowconn ORDER BY datname",
      );
      return rows.map(({ datname }) => datname);
    });
    if (databases.length === 0) return;
    for (const database of databases) {
      await this.#with(database, async (sql) => {
        for (const statement of LOCAL) await sql.unsafe(statement);
        await sql.unsafe(`REASSIGN OWNED BY ${name} TO postgres`);
        await sql.unsafe(`DROP OWNED BY ${name}`);
      });
    }
    await this.#with(this.#options.home().database, async (sql) => {
      for (const statement of LOCAL) await sql.unsafe(statement);
      await sql.unsafe(`DROP ROLE IF EXISTS ${name}`);
    });
  }

  async #with<T>(database: string, work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const sql = openAsSuperuser(this.#options, { ...this.#options.home(), database }, { idleTimeout: 0 });
    try {
      return await work(sql);
    } finally {
      await sql.end({ timeout: 1 });
    }
  }
}

/** Begins the comment of a role of ours: what follows goes with the role to whichever server is to remove it. */
const POWERFUL_BEFORE = "break-glass access; as powerful as a superuser before it: ";

async function powerfulRoles(sql: Pick<postgres.Sql, "unsafe">): Promise<readonly string[]> {
  const rows = await sql.unsafe<{ name: string }[]>(
    `SELECT rolname AS name FROM pg_roles
      WHERE (rolsuper OR rolcreaterole OR rolreplication OR rolbypassrls) AND NOT starts_with(rolname, $1) ORDER BY rolname`,
    [BREAK_GLASS_PREFIX],
  );
  return rows.map(({ name }) => name);
}

/** None where its comment does not say what was there before: it was made or commented by hand. */
async function leftBehind(sql: postgres.Sql, role: string): Promise<readonly string[]> {
  const [found] = await sql.unsafe<{ comment: string | null }[]>(
    "SELECT shobj_description(oid, 'pg_authid') AS comment FROM pg_roles WHERE rolname = $1",
    [role],
  );
  const comment = found?.comment ?? "";
  if (!comment.startsWith(POWERFUL_BEFORE)) return [];
  const before = new Set(parseNames(comment.slice(POWERFUL_BEFORE.length)));
  return (await powerfulRoles(sql)).filter((name) => !before.has(name));
}

function parseNames(text: string): readonly unknown[] {
  try {
    const names = parseJson(text);
    return Array.isArray(names) ? names : [];
  } catch {
    return [];
  }
}

/** False: something depends on it. */
async function dropped(sql: postgres.Sql, name: string): Promise<boolean> {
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
