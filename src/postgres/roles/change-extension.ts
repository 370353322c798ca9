/**
 * Runs an extension's script as the superuser, but without the database's `search_path`, which the database's
 * owner controls.
 *
 * PostGIS's scripts abandon the path that PostgreSQL sets for them. They continue with the path that the
 * session started with, or with the path that is stored for the database, and they store that path with their
 * own schema added. So while a script runs, both paths contain only the schemas of the required extensions,
 * which PostgreSQL puts on every script's path anyway. Afterwards the database gets its previous path back,
 * with any schemas that the script has added.
 */
import type postgres from "postgres";
import { namesInSetting } from "../../cluster/parameters/setting-list.ts";
import type { CatalogStatement } from "../../cluster/roles/catalog.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";
import { renderCatalogStatement } from "./catalog-sql.ts";

/**
 * Runs `work` in a superuser session in the statement's database. The session starts with `path` as its
 * `search_path`, or with the database's if `path` is empty.
 */
type RunWithSearchPath = <T>(path: string, work: (sql: postgres.Sql) => Promise<T>) => Promise<T>;

const SET_SAFE_SEARCH_PATH = "SET LOCAL search_path = pg_catalog";

const DEFAULT_SEARCH_PATH_QUERY =
  "SELECT pg_catalog.current_schema() AS first, pg_catalog.current_setting('search_path') AS usual";

const REQUIRED_SCHEMAS_QUERY = `
  SELECT DISTINCT nspname AS schema FROM pg_extension JOIN pg_namespace ON pg_namespace.oid = extnamespace
  WHERE nspname <> 'pg_catalog' AND extname IN (SELECT unnest(requires) FROM pg_available_extension_versions WHERE name = $1) ORDER BY 1`;

const STORED_SEARCH_PATH_QUERY = `
  SELECT substr(setting, length('search_path=') + 1) AS path FROM pg_db_role_setting JOIN pg_database ON oid = setdatabase, unnest(setconfig) AS setting
  WHERE setrole = 0 AND datname = current_database() AND starts_with(setting, 'search_path=')`;

/** Creates, updates, moves or drops an extension. Rejects with PostgreSQL's message. */
export async function changeExtension(
  statement: Extract<CatalogStatement, { readonly extension: string }>,
  inSession: RunWithSearchPath,
): Promise<void> {
  const { first, usual, required } = await inSession("", async (sql) => {
    const [row] = await sql.unsafe<{ first: string | null; usual: string }[]>(DEFAULT_SEARCH_PATH_QUERY);
    await sql.unsafe("SET search_path = pg_catalog");
    const rows = await sql.unsafe<{ schema: string }[]>(REQUIRED_SCHEMAS_QUERY, [statement.extension]);
    return { first: row?.first ?? "", usual: row?.usual ?? "", required: rows.map(({ schema }) => schema) };
  });
  const restrictedPath = required.length === 0 ? "pg_catalog" : required.map(quoteSqlIdentifier).join(", ");
  // A new extension without a declared schema goes where a manual `CREATE EXTENSION` would put it. That
  // schema is set as the path instead of a `SCHEMA` clause, so that an extension with a fixed schema still
  // goes to its fixed one.
  const targetSchema =
    statement.kind === "create-extension" && statement.schema === null ? first : "pg_catalog";
  const alter = `ALTER DATABASE ${quoteSqlIdentifier(statement.inside)}`;
  const storePathSql = (path: string | undefined) =>
    path === undefined
      ? `${alter} RESET search_path`
      : `SELECT set_config('search_path', ${quoteSqlLiteral(path)}, true); ${alter} SET search_path FROM CURRENT`;
  await inSession(restrictedPath, (session) =>
    session.begin(async (sql) => {
      const run = (text: string) =>
        sql.unsafe(`${SET_SAFE_SEARCH_PATH}; ${text}; ${SET_SAFE_SEARCH_PATH}`).simple();
      const readStoredPath = async () =>
        (await sql.unsafe<{ path: string }[]>(STORED_SEARCH_PATH_QUERY))[0]?.path;
      await sql.unsafe(SET_SAFE_SEARCH_PATH);
      const storedBefore = await readStoredPath();
      await run(storePathSql(restrictedPath));
      // `SET` takes each string literal as one schema name, whatever characters it contains.
      await run(
        `SET LOCAL search_path = ${quoteSqlLiteral(targetSchema)}; ${renderCatalogStatement(statement)}`,
      );
      const basePath = storedBefore ?? usual;
      const knownSchemas = [...schemasIn(restrictedPath), ...schemasIn(basePath)];
      const addedSchemas = schemasIn((await readStoredPath()) ?? "").filter(
        (name) => !knownSchemas.includes(name),
      );
      const names = [...schemasIn(basePath), ...addedSchemas].map(quoteSqlLiteral).join(", ");
      await run(
        addedSchemas.length === 0 ? storePathSql(storedBefore) : `${alter} SET search_path = ${names}`,
      );
    }),
  );
}

function schemasIn(path: string): readonly string[] {
  return namesInSetting("search_path", path) ?? [];
}
