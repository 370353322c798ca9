/** Finds code of ordinary roles that PostgreSQL runs as the superuser for a subscription. Only catalogs are read. */
import type postgres from "postgres";
import type { ExposedTable } from "../../cluster/replication/subscriptions.ts";
import { withPartitions } from "./subscription-owner.ts";

const NAMED_MAX = 5;

/**
 * Whether a stored expression can do more than compute: it checks a domain, or calls a function that is written in SQL or a procedural
 * language, or one of PostgreSQL's own that acts or runs queries.
 */
const acts = (tree: string) => `(${tree}::text ~ 'COERCETODOMAIN ' OR EXISTS (
  SELECT FROM regexp_matches(${tree}::text, ':(?:op)?funcid (\\d+)', 'g') AS called
    JOIN pg_proc ON pg_proc.oid = called[1]::oid JOIN pg_language ON pg_language.oid = prolang
  WHERE pronamespace <> 'pg_catalog'::regnamespace AND lanname NOT IN ('c', 'internal') OR proname ~ '_to_xml'
    OR provolatile = 'v' AND proname !~ '^(nextval|random|clock_timestamp|gen_random_uuid|uuidv\\d|uuid_generate_v\\w+)$'))`;

const IN_KEYS = `
  EXISTS (SELECT FROM pg_index WHERE indrelid = class.oid AND ${acts("concat(indexprs, indpred)")})
  OR EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = class.oid AND ${acts("partexprs")})`;

const IN_CHECKS = `EXISTS (SELECT FROM pg_constraint WHERE conrelid = class.oid AND ${acts("conbin")})`;

/** A value of a domain may stand inside of an array, a composite or a range. From the few domains outward, once for all tables. */
const IN_TYPES = `class.reltype IN (
  WITH RECURSIVE types (id) AS (
    SELECT pg_type.oid FROM pg_type LEFT JOIN pg_constraint ON contypid = pg_type.oid
      WHERE typtype = 'd' AND ${acts("concat(conbin, typdefaultbin)")}
    UNION SELECT outer_type FROM types JOIN (
      SELECT unnest(ARRAY[typbasetype, typelem]), oid FROM pg_type
      UNION ALL SELECT atttypid, reltype FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid WHERE attnum > 0 AND reltype <> 0
      UNION ALL SELECT rngsubtype, unnest(ARRAY[rngtypid, rngmultitypid]) FROM pg_range) AS inside (inner_type, outer_type) ON inner_type = id)
  SELECT id FROM types)`;

const IN_WRITES = `${IN_CHECKS} OR ${IN_TYPES}
  OR EXISTS (SELECT FROM pg_attrdef WHERE adrelid = class.oid AND ${acts("adbin")})
  OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = class.oid AND tgenabled IN ('A', 'R'))`;

const exposed = (tables: string, code: string) => `
  SELECT format('%I.%I.%I', current_database(), nspname, relname) AS "table", rolname AS role
  FROM pg_class AS class JOIN pg_namespace ON pg_namespace.oid = relnamespace JOIN pg_roles ON pg_roles.oid = relowner
  WHERE class.oid IN ${withPartitions(tables)} AND NOT rolsuper AND (${code}) ORDER BY 1 LIMIT ${NAMED_MAX}`;

/** From 16 on a worker writes as the table's owner, unless the subscription says otherwise. */
const SUBSCRIBED_QUERY = exposed(
  `SELECT srrelid FROM pg_subscription_rel JOIN pg_subscription ON pg_subscription.oid = srsubid
    JOIN pg_roles AS owner ON owner.oid = subowner WHERE srsubid = $1::text::oid AND owner.rolsuper`,
  `${IN_KEYS} OR (${IN_WRITES}) AND NOT EXISTS (
    SELECT FROM pg_subscription WHERE oid = $1::text::oid AND to_jsonb(pg_subscription) @> '{"subrunasowner": false}')`,
);

/** Other tables are copied without a query, and so without a plan. */
const PUBLISHED_QUERY = exposed(
  `SELECT copied.oid FROM pg_publication_tables
    JOIN pg_namespace AS place ON place.nspname = schemaname
    JOIN pg_class AS copied ON copied.relnamespace = place.oid AND copied.relname = tablename
  WHERE pubname IN (SELECT json_array_elements_text($1::text::json)) AND (rowfilter IS NOT NULL OR copied.relkind = 'p'
    OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = copied.oid AND attgenerated <> '' AND attname = ANY (attnames)))`,
  `${IN_KEYS} OR ${IN_CHECKS} OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = class.oid AND ${acts("stxexprs")})`,
);

/** The first few, in the subscription's database. None if its owner is no superuser. */
export async function readExposedHere(sql: postgres.Sql, id: number): Promise<readonly ExposedTable[]> {
  return [...(await sql.unsafe<ExposedTable[]>(SUBSCRIBED_QUERY, [String(id)]))];
}

/** The first few, in the database from which a subscription copies as the superuser. */
export async function readExposedAtSource(
  sql: postgres.Sql,
  publications: readonly string[],
): Promise<readonly ExposedTable[]> {
  return [...(await sql.unsafe<ExposedTable[]>(PUBLISHED_QUERY, [JSON.stringify(publications)]))];
}
