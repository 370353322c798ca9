/** Tries the databases of the local PostgreSQL as applications need them: a session, the libraries of their functions, their collations. */
import postgres from "postgres";
import type { ChecksumFailure } from "../../cluster/member.ts";
import { POOLER_DATABASE } from "../../cluster/pooler/pooler-access.ts";
import type { DatabaseList, DatabaseTrouble } from "../../cluster/status/database-troubles.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { openSession } from "../own-session.ts";
import { byDeadline, ignoreClosed, type Place } from "../probe-session.ts";
import { identifier } from "../quote-sql.ts";
import { refusalOf } from "./refusals.ts";

/**
 * Templates are not tried, because a session in one holds up `CREATE DATABASE`. That statement fails if the template's collation has
 * another version, which shows from outside. A limit of -2 marks a database whose `DROP` was cut short. The row of `pg_stat_database`
 * without a name counts for the shared catalogs.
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
  const templateTroubles = (row?.templates ?? []).flatMap(({ database, recorded, actual }) =>
    otherVersion("", recorded, actual).map((found) => ({ database, ...found })),
  );
  return { names: row?.names ?? [], templateTroubles, checksumFailure: row?.failure ?? null };
}

/** Objects below it are part of the program, not of a library. */
const FIRST_UNPINNED_OID = 12_000;

/**
 * The files are looked for where PostgreSQL would (`expand_dynamic_library_name`), and not loaded: code that no application runs must not
 * get the chance to crash the server. Since 18 a name in `$libdir` is looked for in the whole path.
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

/** A collation is compared with the version that it had when it was made. Of those that `initdb` imports, few are used. */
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

type Found = Omit<DatabaseTrouble, "database">;

const DATABASES_TRIED = 3;

/** Whether the first few of the applications' databases refuse a login for a fault. */
export async function areAllFaulty(
  place: Place,
  databases: readonly string[],
  untilMs: number,
): Promise<boolean> {
  for (const database of databases.filter((name) => name !== "postgres").slice(0, DATABASES_TRIED)) {
    const sql = openSession({ ...place, user: SUPERUSER, database }, { idleTimeout: 5 });
    const answer = await byDeadline(place.clock, untilMs, sql.unsafe("SELECT")).then(() => null, refusalOf);
    sql.end({ timeout: 0 }).catch(ignoreClosed);
    if (answer?.cause !== "fault") return false;
  }
  return true;
}

/** Rejects if the session cannot be opened, or ends. */
export async function troublesIn(sql: postgres.Sql): Promise<readonly Found[]> {
  const missing = await sql.unsafe<{ name: string }[]>(MISSING_LIBRARIES_QUERY);
  const found = missing.map(({ name }): Found => {
    return { kind: "library", name, why: `the library ${name} is not installed` };
  });
  const [own] =
    await sql.unsafe<{ recorded: string | null; actual: string | null }[]>(DEFAULT_COLLATION_QUERY);
  found.push(...otherVersion("", own?.recorded ?? null, own?.actual ?? null));
  for (const collation of await sql.unsafe<CollationRow[]>(COLLATIONS_QUERY))
    found.push(...(await tryCollation(sql, collation)));
  return found;
}

/** The version of the C library is told also for a locale that it lacks, so the collation is used once. */
async function tryCollation(
  sql: postgres.Sql,
  { id, schema, name, recorded }: CollationRow,
): Promise<readonly Found[]> {
  const text = `SELECT 'a' < 'b' COLLATE ${identifier(schema)}.${identifier(name)}, pg_collation_actual_version($1::oid) AS actual`;
  try {
    const [row] = await sql.unsafe<{ actual: string | null }[]>(text, [id]);
    return otherVersion(name, recorded, row?.actual ?? null);
  } catch (error) {
    if (!(error instanceof postgres.PostgresError)) throw error;
    // It was dropped meanwhile, or it is of another encoding.
    if (error.code === "42704" || error.code === "3F000") return [];
    if (!["22023", "0A000", "XX000"].includes(error.code)) throw error;
    return [{ kind: "collation", name, why: `the collation ${name} does not work: ${error.message}` }];
  }
}

function otherVersion(name: string, recorded: string | null, actual: string | null): readonly Found[] {
  if (recorded === null || actual === recorded) return [];
  const what = name === "" ? "its collation" : `the collation ${name}`;
  return [
    {
      kind: "version",
      name,
      why: `${what} has version ${actual ?? "none"} on this host, but the database recorded version ${recorded}`,
    },
  ];
}
