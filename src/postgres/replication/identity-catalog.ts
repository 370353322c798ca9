/**
 * Reads the replica identities of published tables, which decide whether PostgreSQL allows UPDATE and DELETE
 * on them. Replica identities are read from the catalogs only, so no lock on a table blocks the queries.
 */
import type postgres from "postgres";
import { namedTables } from "../../cluster/replication/publications.ts";
import type {
  ObservedIdentities,
  PublicationChanges,
  PublicationFacts,
  PublicationWithoutFilterTexts,
  TableWithIdentity,
} from "../../cluster/replication/replica-identity.ts";
import { publicationsQuery, readPublications, tableNameSql } from "./publication-catalog.ts";
import { type CheckRowFilters, FILTERED_COLUMNS } from "./row-filter-check.ts";

const PUBLICATION_SHAPES_QUERY = publicationsQuery(`'filtered', ${FILTERED_COLUMNS}`, "true");

const IS_KEY = "indisunique AND indisvalid AND indimmediate AND indpred IS NULL AND indexprs IS NULL";
const KEY_COLUMNS = "pg_attribute WHERE attrelid = indrelid AND attnum = ANY (indkey[0:indnkeyatts - 1])";
const IS_GENERATED = "attgenerated <> '' AND current_setting('server_version_num')::int >= 180000";

/**
 * Selects the published tables whose replica identity may be insufficient, with their keys.
 *
 * - `$1` is a JSON list of tables, each as its schema, its name, and whether it has a row filter or a column
 *   list.
 * - `$2` is a JSON list of the published schemas, or null if all tables are published.
 *
 * Objects that `initdb` creates (OIDs below 16384) are never published.
 */
const TABLES_QUERY = `
  WITH RECURSIVE published (id, is_narrowed) AS (
    SELECT pg_class.oid, (named->>2)::bool FROM json_array_elements($1::text::json) AS named
      JOIN pg_namespace ON nspname = (named->>0)::name JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = (named->>1)::name
    UNION SELECT pg_class.oid, false FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
      WHERE relkind IN ('r', 'p') AND ($2::text IS NULL OR nspname IN (SELECT json_array_elements_text($2::text::json)))
    UNION SELECT inhrelid, is_narrowed FROM published JOIN pg_inherits ON inhparent = id)
  SELECT nspname AS schema, relname AS table, relreplident::text AS identity,
    (SELECT coalesce(json_agg(${tableNameSql("id")} ORDER BY level), '[]')
      FROM pg_partition_ancestors(class.oid) WITH ORDINALITY AS family (id, level) WHERE level > 1) AS ancestors,
    (SELECT coalesce(json_agg(json_build_object('name', key.relname, 'isPrimary', indisprimary, 'isChosen', indisreplident,
        'columns', (SELECT json_agg(attname) FROM ${KEY_COLUMNS})) ORDER BY NOT indisprimary, indnkeyatts, key.relname), '[]')
      FROM pg_index JOIN pg_class AS key ON key.oid = indexrelid
      WHERE class.relhasindex AND indrelid = class.oid AND ${IS_KEY} AND NOT EXISTS (SELECT FROM ${KEY_COLUMNS} AND NOT attnotnull)) AS keys,
    (SELECT coalesce(json_agg(json_build_object('name', attname, 'isVirtual', attgenerated = 'v')), '[]')
      FROM pg_attribute WHERE attrelid = class.oid AND NOT attisdropped AND ${IS_GENERATED}) AS generated
  FROM (SELECT id, bool_or(is_narrowed) AS is_narrowed FROM published GROUP BY id) AS each
    JOIN pg_class AS class ON class.oid = each.id JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE relkind = 'r' AND relpersistence = 'p' AND class.oid >= 16384 AND (is_narrowed OR relreplident <> 'd' OR NOT EXISTS (
    SELECT FROM pg_index WHERE indrelid = class.oid AND indisprimary AND ${IS_KEY} AND NOT EXISTS (SELECT FROM ${KEY_COLUMNS} AND ${IS_GENERATED})))
  ORDER BY 1, 2`;

/**
 * Reads the publications of the connected database, and the replica identities of their tables. Rejects if
 * they cannot be read.
 * @param changes planned changes of publications, whose tables are read too.
 */
export async function readIdentities(
  sql: postgres.Sql,
  changes: PublicationChanges = {},
): Promise<ObservedIdentities> {
  const [row] =
    await sql.unsafe<{ publications: readonly PublicationWithoutFilterTexts[] | null }[]>(
      PUBLICATION_SHAPES_QUERY,
    );
  const publications = row?.publications ?? [];
  const plannedSpecs = Object.values(changes).flatMap((spec) => spec ?? []);
  const allPublications = [...publications, ...plannedSpecs];
  if (allPublications.length === 0) return { publications, tables: [] };
  const tableEntries = [
    ...publications.flatMap(({ tables }) =>
      tables.map(({ schema, table, columns, filtered }) => [schema, table, (columns ?? filtered) !== null]),
    ),
    ...plannedSpecs
      .flatMap(namedTables)
      .map(({ schema, table, columns, where }) => [schema, table, (columns ?? where) !== undefined]),
  ];
  const schemas = allPublications.some(({ allTables }) => allTables === true)
    ? null
    : JSON.stringify(allPublications.flatMap((each) => each.schemas ?? []));
  const tables = await sql.unsafe<TableWithIdentity[]>(TABLES_QUERY, [JSON.stringify(tableEntries), schemas]);
  return { publications, tables };
}

/**
 * Reads the facts that are needed to predict the effect of planned changes of publications. Rejects if the
 * facts cannot be read.
 */
export async function readPublicationFacts(
  sql: postgres.Sql,
  changes: PublicationChanges,
  judge: CheckRowFilters,
): Promise<PublicationFacts> {
  const slots = await sql.unsafe("SELECT FROM pg_replication_slots WHERE database = current_database()");
  const identities = await readIdentities(sql, changes);
  // The next queries do not wait for locks, because a user waits for the answer, and a schema migration may
  // hold a table's lock for hours.
  await sql.unsafe("SET lock_timeout = 1");
  return {
    ...identities,
    changed: await readPublications(sql, changes, judge),
    hasConsumers: slots.length > 0,
  };
}
