/**
 * Tests what applications need in each database of the local PostgreSQL: a session, the libraries of its
 * functions, and its collations.
 */
import postgres from "postgres";
import type { ChecksumFailure } from "../../cluster/member.ts";
import { POOLER_DATABASE } from "../../cluster/pooler/pooler-access.ts";
import type { DatabaseList, DatabaseProblem } from "../../cluster/status/database-problems.ts";
import { openSession } from "../local-session.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { byDeadline, ignoreClosed, type ProbeTarget } from "../probe-session.ts";
import { quoteSqlIdentifier } from "../quote-sql.ts";
import { refusalOf } from "./refusals.ts";

/**
 * Lists the databases to test, the collation versions of the templates, and the latest checksum failure.
 *
 * Templates are not tested, because a session in a template blocks `CREATE DATABASE`. That statement fails if
 * the template's collation has another version, which can be seen without a session in the template. A
 * connection limit of -2 means that a `DROP DATABASE` was interrupted. The row of `pg_stat_database` without
 * a name is that of the shared catalogs.
 */
export const DATABASES_QUERY = `
  SELECT
    (SELECT json_agg(datname ORDER BY oid DESC) FROM pg_database
      WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 AND datname <> '${POOLER_DATABASE}') AS names,
    (SELECT json_agg(json_build_object(
        'database', datname, 'recorded', datcollversion, 'actual', pg_database_collation_actual_version(oid)))
      FROM pg_database WHERE datistemplate AND datcollversion IS NOT NULL) AS templates,
    (SELECT json_build_object('database', datname, 'atMs', floor(extract(epoch FROM checksum_last_failure) * 1000))
      FROM pg_stat_database WHERE checksum_failures > 0 ORDER BY checksum_last_failure DESC LIMIT 1) AS failure`;

/** The one row of `DATABASES_QUERY`. */
export interface DatabasesRow {
  readonly names: readonly string[] | null;
  readonly templates:
    | readonly { readonly database: string; readonly recorded: string; readonly actual: string | null }[]
    | null;
  readonly failure: ChecksumFailure | null;
}

export function parseDatabases(row: DatabasesRow | undefined): DatabaseList {
  const templateProblems = (row?.templates ?? []).flatMap(({ database, recorded, actual }) =>
    versionMismatch("", recorded, actual).map((finding) => ({ database, ...finding })),
  );
  return {
    names: row?.names ?? [],
    templateTroubles: templateProblems,
    checksumFailure: row?.failure ?? null,
  };
}

/** Objects with a lower OID are built into PostgreSQL, and need no library. */
const FIRST_UNPINNED_OID = 12_000;

/**
 * Lists the libraries that a database needs and the host lacks. The query searches for the files where
 * PostgreSQL would (`expand_dynamic_library_name`), but does not load them: code that no application runs
 * must not get the chance to crash the server. Since PostgreSQL 18, a name in `$libdir` is searched in all of
 * `dynamic_library_path`.
 */
const MISSING_LIBRARIES_QUERY = `
  WITH preloaded AS (
    SELECT substr(line, strpos(line, '=') + 1) AS list FROM pg_db_role_setting, unnest(setconfig) AS line
    WHERE starts_with(line, 'session_preload_libraries=')
      AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    UNION ALL
    SELECT setting FROM pg_file_settings WHERE lower(name) = 'session_preload_libraries' AND applied
  ), needed AS (
    SELECT probin AS name FROM pg_proc WHERE oid >= ${FIRST_UNPINNED_OID} AND probin IS NOT NULL
    UNION
    SELECT btrim(item, ' "') FROM preloaded, string_to_table(list, ',') AS item
  ), libdir AS MATERIALIZED (
    SELECT setting AS path FROM pg_config WHERE name = 'PKGLIBDIR'
  )
  SELECT name FROM needed WHERE name <> '' AND NOT EXISTS (
    SELECT FROM libdir, unnest(ARRAY['', '.so']) AS suffix, LATERAL (
      SELECT name AS place
      UNION ALL
      SELECT directory || '/' || regexp_replace(name, '^[$]libdir/', '')
      FROM string_to_table(current_setting('dynamic_library_path'), ':') AS directory
    ) AS places
    WHERE NOT (pg_stat_file(replace(place, '$libdir', path) || suffix, true)).isdir
  )`;

/**
 * Lists the collations that objects depend on, each with the version that was recorded at its creation. Few
 * of the collations that `initdb` imports are used.
 */
const COLLATIONS_QUERY = `
  SELECT collation_.oid::text AS id, nspname AS schema, collname AS name, collversion AS recorded
  FROM pg_collation AS collation_ JOIN pg_namespace ON pg_namespace.oid = collnamespace
  WHERE collation_.oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)`;

const DEFAULT_COLLATION_QUERY = `
  SELECT datcollversion AS recorded, pg_database_collation_actual_version(oid) AS actual
  FROM pg_database WHERE datname = current_database()`;

interface CollationRow {
  readonly id: string;
  readonly schema: string;
  readonly name: string;
  readonly recorded: string | null;
}

type Finding = Omit<DatabaseProblem, "database">;

const DATABASES_TESTED_MAX = 3;

/** Checks whether each of the first few application databases refuses a login with the cause `fault`. */
export async function doSampledDatabasesAllFailLogin(
  address: ProbeTarget,
  databases: readonly string[],
  untilMs: number,
): Promise<boolean> {
  for (const database of databases.filter((name) => name !== "postgres").slice(0, DATABASES_TESTED_MAX)) {
    const sql = openSession({ ...address, user: SUPERUSER, database }, { idleTimeout: 5 });
    const refusal = await byDeadline(address.clock, untilMs, sql.unsafe("SELECT")).then(
      () => null,
      refusalOf,
    );
    sql.end({ timeout: 0 }).catch(ignoreClosed);
    if (refusal?.cause !== "fault") return false;
  }
  return true;
}

/**
 * Returns the problems of the session's database. Rejects if the session cannot be opened, or is terminated.
 */
export async function findDatabaseProblems(sql: postgres.Sql): Promise<readonly Finding[]> {
  const missingLibraries = await sql.unsafe<{ name: string }[]>(MISSING_LIBRARIES_QUERY);
  const findings = missingLibraries.map(({ name }): Finding => {
    return { kind: "library", name, why: `the library ${name} is not installed` };
  });
  const [defaultCollation] =
    await sql.unsafe<{ recorded: string | null; actual: string | null }[]>(DEFAULT_COLLATION_QUERY);
  findings.push(...versionMismatch("", defaultCollation?.recorded ?? null, defaultCollation?.actual ?? null));
  for (const collation of await sql.unsafe<CollationRow[]>(COLLATIONS_QUERY))
    findings.push(...(await testCollation(sql, collation)));
  return findings;
}

/**
 * Tests one collation by comparing two strings with it. Asking for its version is not enough, because the C
 * library reports a version even for a locale that it lacks.
 */
async function testCollation(
  sql: postgres.Sql,
  { id, schema, name, recorded }: CollationRow,
): Promise<readonly Finding[]> {
  const query = `SELECT 'a' < 'b' COLLATE ${quoteSqlIdentifier(schema)}.${quoteSqlIdentifier(name)}, pg_collation_actual_version($1::oid) AS actual`;
  try {
    const [row] = await sql.unsafe<{ actual: string | null }[]>(query, [id]);
    return versionMismatch(name, recorded, row?.actual ?? null);
  } catch (error) {
    if (!(error instanceof postgres.PostgresError)) throw error;
    // The collation was dropped meanwhile, or is for another encoding.
    if (error.code === "42704" || error.code === "3F000") return [];
    if (!["22023", "0A000", "XX000"].includes(error.code)) throw error;
    return [{ kind: "collation", name, why: `the collation ${name} does not work: ${error.message}` }];
  }
}

function versionMismatch(name: string, recorded: string | null, actual: string | null): readonly Finding[] {
  if (recorded === null || actual === recorded) return [];
  const subject = name === "" ? "its collation" : `the collation ${name}`;
  return [
    {
      kind: "version",
      name,
      why: `${subject} has version ${actual ?? "none"} on this host, but the database recorded version ${recorded}`,
    },
  ];
}
