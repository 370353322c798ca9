/**
 * Finds *exposed* tables: tables of ordinary roles with attached code (such as triggers or index expressions)
 * that PostgreSQL would run as the superuser for a subscription. The queries read only catalogs.
 */
import type postgres from "postgres";
import type { TableWithSuperuserCode } from "../../cluster/replication/subscriptions.ts";
import { withPartitions } from "./subscription-owner.ts";

const TABLES_LISTED_MAX = 5;

/**
 * Returns an SQL condition that is true if a stored expression can do more than compute a value. That is so
 * if the expression checks a domain, calls a function that is written in SQL or a procedural language, or
 * calls a built-in function that has side effects or runs queries.
 */
const canRunCode = (tree: string) => `(${tree}::text ~ 'COERCETODOMAIN ' OR EXISTS (
  SELECT FROM regexp_matches(${tree}::text, ':(?:op)?funcid (\\d+)', 'g') AS called
    JOIN pg_proc ON pg_proc.oid = called[1]::oid JOIN pg_language ON pg_language.oid = prolang
  WHERE pronamespace <> 'pg_catalog'::regnamespace AND lanname NOT IN ('c', 'internal') OR proname ~ '_to_xml'
    OR provolatile = 'v' AND proname !~ '^(nextval|random|clock_timestamp|gen_random_uuid|uuidv\\d|uuid_generate_v\\w+)$'))`;

const HAS_CODE_IN_KEYS = `
  EXISTS (SELECT FROM pg_index WHERE indrelid = class.oid AND ${canRunCode("concat(indexprs, indpred)")})
  OR EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = class.oid AND ${canRunCode("partexprs")})`;

const HAS_CODE_IN_CHECKS = `EXISTS (SELECT FROM pg_constraint WHERE conrelid = class.oid AND ${canRunCode("conbin")})`;

/**
 * True if the table's row type contains a domain whose check or default can run code. The domain may be
 * nested in an array, a composite type or a range. The query therefore works outward from the few domains,
 * once for all tables.
 */
const HAS_CODE_IN_TYPES = `class.reltype IN (
  WITH RECURSIVE types (id) AS (
    SELECT pg_type.oid FROM pg_type LEFT JOIN pg_constraint ON contypid = pg_type.oid
      WHERE typtype = 'd' AND ${canRunCode("concat(conbin, typdefaultbin)")}
    UNION SELECT outer_type FROM types JOIN (
      SELECT unnest(ARRAY[typbasetype, typelem]), oid FROM pg_type
      UNION ALL SELECT atttypid, reltype FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid WHERE attnum > 0 AND reltype <> 0
      UNION ALL SELECT rngsubtype, unnest(ARRAY[rngtypid, rngmultitypid]) FROM pg_range) AS inside (inner_type, outer_type) ON inner_type = id)
  SELECT id FROM types)`;

const HAS_CODE_IN_WRITES = `${HAS_CODE_IN_CHECKS} OR ${HAS_CODE_IN_TYPES}
  OR EXISTS (SELECT FROM pg_attrdef WHERE adrelid = class.oid AND ${canRunCode("adbin")})
  OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = class.oid AND tgenabled IN ('A', 'R'))`;

const superuserCodeTablesQuery = (tables: string, codeCondition: string) => `
  SELECT format('%I.%I.%I', current_database(), nspname, relname) AS "table", rolname AS role
  FROM pg_class AS class JOIN pg_namespace ON pg_namespace.oid = relnamespace JOIN pg_roles ON pg_roles.oid = relowner
  WHERE class.oid IN ${withPartitions(tables)} AND NOT rolsuper AND (${codeCondition}) ORDER BY 1 LIMIT ${TABLES_LISTED_MAX}`;

/**
 * Selects the tables whose code the subscription with the OID `$1` would run as the superuser. From
 * PostgreSQL 16 on, a worker writes as the table's owner unless the subscription has `run_as_owner`, so then
 * only the code in indexes and partition keys matters.
 */
const UNSAFE_SUBSCRIBED_TABLES_QUERY = superuserCodeTablesQuery(
  `SELECT srrelid FROM pg_subscription_rel JOIN pg_subscription ON pg_subscription.oid = srsubid
    JOIN pg_roles AS owner ON owner.oid = subowner WHERE srsubid = $1::text::oid AND owner.rolsuper`,
  `${HAS_CODE_IN_KEYS} OR (${HAS_CODE_IN_WRITES}) AND NOT EXISTS (
    SELECT FROM pg_subscription WHERE oid = $1::text::oid AND to_jsonb(pg_subscription) @> '{"subrunasowner": false}')`,
);

/**
 * Selects the tables of the publications in `$1` whose code would run as the superuser. Only tables with a
 * row filter, partitions or published generated columns matter. The initial sync copies all other tables
 * without a query, so the planner runs none of their code.
 */
const UNSAFE_PUBLISHED_TABLES_QUERY = superuserCodeTablesQuery(
  `SELECT copied.oid FROM pg_publication_tables
    JOIN pg_namespace AS place ON place.nspname = schemaname
    JOIN pg_class AS copied ON copied.relnamespace = place.oid AND copied.relname = tablename
  WHERE pubname IN (SELECT json_array_elements_text($1::text::json)) AND (rowfilter IS NOT NULL OR copied.relkind = 'p'
    OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = copied.oid AND attgenerated <> '' AND attname = ANY (attnames)))`,
  `${HAS_CODE_IN_KEYS} OR ${HAS_CODE_IN_CHECKS} OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = class.oid AND ${canRunCode("stxexprs")})`,
);

/**
 * Returns the first few exposed tables that a subscription writes to. `sql` is connected to the
 * subscription's database. The list is empty if the subscription's owner is not a superuser.
 */
export async function readSuperuserCodeTablesAtSubscriber(
  sql: postgres.Sql,
  id: number,
): Promise<readonly TableWithSuperuserCode[]> {
  return [...(await sql.unsafe<TableWithSuperuserCode[]>(UNSAFE_SUBSCRIBED_TABLES_QUERY, [String(id)]))];
}

/**
 * Returns the first few exposed tables of these publications. `sql` is connected to the database from which a
 * subscription copies as the superuser.
 */
export async function readSuperuserCodeTablesAtSource(
  sql: postgres.Sql,
  publications: readonly string[],
): Promise<readonly TableWithSuperuserCode[]> {
  return [
    ...(await sql.unsafe<TableWithSuperuserCode[]>(UNSAFE_PUBLISHED_TABLES_QUERY, [
      JSON.stringify(publications),
    ])),
  ];
}
