/** Reads the declared publications of the connected database, and renders their changes as SQL. */
import postgres from "postgres";
import { err } from "../../base/result.ts";
import type { PublicationSpec } from "../../cluster/replication/logical-replication.ts";
import {
  type CheckedPublicationTable,
  namedTables,
  type ObservedPublication,
  type ObservedPublications,
  type PublicationContents,
  type PublicationOptions,
  type PublicationStatement,
  type TableName,
  tableKey,
} from "../../cluster/replication/publications.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";
import { type CheckRowFilters, SET_EXACT_FLOATS } from "./row-filter-check.ts";

type DeclaredPublications = Readonly<Record<string, PublicationSpec | null>>;

/**
 * Returns an expression for the `TableName` of an OID. It uses subqueries, because PostgreSQL may plan a join
 * as a scan of the whole catalog for each table.
 */
export const tableNameSql = (oid: string) => `(SELECT json_build_object(
  'schema', (SELECT nspname FROM pg_namespace WHERE oid = relnamespace), 'table', relname) FROM pg_class WHERE oid = ${oid})`;

/**
 * Returns the query for the publications that meet `condition`.
 * @param filter the key and value, as arguments of `json_build_object`, that describe each table's row
 * filter.
 */
export const publicationsQuery = (filter: string, condition: string) => `
  SELECT
    (SELECT json_agg(json_build_object(
        'name', pubname, 'allTables', puballtables, 'viaRoot', pubviaroot,
        'sendsGenerated', to_jsonb(pg_publication) @> '{"pubgencols": "s"}',
        'operations', array_remove(ARRAY[
          CASE WHEN pubinsert THEN 'insert' END, CASE WHEN pubupdate THEN 'update' END,
          CASE WHEN pubdelete THEN 'delete' END, CASE WHEN pubtruncate THEN 'truncate' END], NULL),
        'schemas', (SELECT coalesce(json_agg(nspname), '[]')
          FROM pg_publication_namespace JOIN pg_namespace ON pg_namespace.oid = pnnspid WHERE pnpubid = pg_publication.oid),
        'tables', (SELECT coalesce(json_agg(json_build_object(
            'schema', nspname, 'table', relname, ${filter},
            'columns', (SELECT json_agg(attname) FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs)))), '[]')
          FROM pg_publication_rel
            JOIN pg_class ON pg_class.oid = prrelid
            JOIN pg_namespace ON pg_namespace.oid = relnamespace
          WHERE prpubid = pg_publication.oid)) ORDER BY pubname)
      FROM pg_publication WHERE ${condition}) AS publications`;

const PUBLICATIONS_QUERY = publicationsQuery(
  "'where', pg_get_expr(prqual, prrelid)",
  "pubname IN (SELECT json_array_elements_text($1::text::json))",
);

/**
 * Selects those of the tables in `$1` that exist, with their column definitions, the tables that inherit from
 * them, and the settings that affect literals. A virtual column's definition includes its expression, because
 * PostgreSQL 18 replaces the column with that expression in a row filter.
 */
const TABLES_QUERY = `
  SELECT nspname AS schema, relname AS table,
    (SELECT coalesce(string_agg(concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
          'COLLATE ' || nullif(attcollation, 0)::regcollation,
          (SELECT 'GENERATED ALWAYS AS (' || pg_get_expr(adbin, adrelid) || ') VIRTUAL'
            FROM pg_attrdef WHERE attgenerated = 'v' AND adrelid = attrelid AND adnum = attnum)), ', ' ORDER BY attnum), '')
      FROM pg_attribute WHERE attrelid = named.oid AND attnum > 0 AND NOT attisdropped) AS columns,
    (WITH RECURSIVE heirs (id) AS (
        SELECT inhrelid FROM pg_inherits WHERE named.relhassubclass AND inhparent = named.oid AND named.relkind = 'r'
        UNION SELECT inhrelid FROM pg_inherits JOIN heirs ON inhparent = id)
      SELECT coalesce(json_agg(${tableNameSql("id")} ORDER BY id), '[]')
        FROM heirs WHERE (SELECT relpersistence FROM pg_class WHERE oid = id) <> 't') AS heirs,
    (SELECT string_agg(current_setting(name), ' ') FROM unnest(ARRAY['server_version', 'TimeZone', 'timezone_abbreviations',
        'IntervalStyle', 'bytea_output', 'lc_monetary', 'quote_all_identifiers', 'array_nulls', 'transform_null_equals']) AS name) AS settings
  FROM pg_class named JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE (nspname, relname) IN (SELECT (pair->>0)::name, (pair->>1)::name FROM json_array_elements($1::text::json) AS pair)`;

interface TableRow extends TableName {
  readonly columns: string;
  /** The tables that inherit from this table, directly or indirectly. */
  readonly heirs: readonly TableName[];
  readonly settings: string;
}

/**
 * Reads the declared publications as they exist, and has PostgreSQL check their declared row filters. Rejects
 * if the publications cannot be read.
 */
export async function readPublications(
  sql: postgres.Sql,
  declared: DeclaredPublications,
  judge: CheckRowFilters,
): Promise<ObservedPublications> {
  await sql.unsafe(SET_EXACT_FLOATS);
  const names = Object.keys(declared);
  const readTogether = await readExistingPublications(sql, names);
  const readSeparately: (readonly ExistingPublication[] | null)[] = [];
  // PostgreSQL can print a row filter only under a lock on its table. If a table is locked, the publications
  // are read one by one, so that the lock affects no other publication.
  for (const name of readTogether === null ? names : [])
    readSeparately.push(await readExistingPublications(sql, [name]));
  return {
    present: new Map(
      (readTogether ?? readSeparately.flatMap((found) => found ?? [])).map(({ name, ...rest }) => [
        name,
        rest,
      ]),
    ),
    locked: names.filter((_, at) => readSeparately[at] === null),
    declared: await checkDeclaredTables(sql, declared, judge),
  };
}

type ExistingPublication = ObservedPublication & { readonly name: string };

/** Reads the publications with these names. Returns null if one of their tables is locked. */
async function readExistingPublications(
  sql: postgres.Sql,
  names: readonly string[],
): Promise<readonly ExistingPublication[] | null> {
  try {
    const [row] = await sql.unsafe<{ publications: readonly ExistingPublication[] | null }[]>(
      PUBLICATIONS_QUERY,
      [JSON.stringify(names)],
    );
    return row?.publications ?? [];
  } catch (error) {
    if (error instanceof postgres.PostgresError && error.code === "55P03") return null;
    throw error;
  }
}

async function checkDeclaredTables(
  sql: postgres.Sql,
  declared: DeclaredPublications,
  judge: CheckRowFilters,
): Promise<ObservedPublications["declared"]> {
  const tablesByPublication = Object.entries(declared).map(
    ([name, spec]) => [name, namedTables(spec ?? {})] as const,
  );
  const allTables = tablesByPublication.flatMap(([, tables]) => tables);
  const rows = await sql.unsafe<TableRow[]>(TABLES_QUERY, [
    JSON.stringify(allTables.map(({ schema, table }) => [schema, table])),
  ]);
  const rowsByTable = new Map(rows.map((row) => [tableKey(row), row]));
  const filterQuestions = allTables.flatMap((each) => {
    const row = rowsByTable.get(tableKey(each));
    if (row === undefined || each.where === undefined) return [];
    const { table, columns, settings } = row;
    return [{ each, question: { table, columns, settings, where: withoutSchema(each.where, row) } }];
  });
  const answers = await judge(filterQuestions.map(({ question }) => question));
  const verdicts = new Map(filterQuestions.map(({ each }, at) => [each, answers[at]]));
  const judgedTableOf = (each: (typeof allTables)[number]): CheckedPublicationTable => ({
    schema: each.schema,
    table: each.table,
    columns: each.columns ?? null,
    filter: each.where === undefined ? null : (verdicts.get(each) ?? err("the table does not exist")),
    heirs: rowsByTable.get(tableKey(each))?.heirs ?? [],
  });
  return new Map(tablesByPublication.map(([name, tables]) => [name, tables.map(judgedTableOf)]));
}

/**
 * Matches a string literal, an identifier, or the first part of `name.name.`. For that last form it captures
 * both names.
 */
const SCHEMA_QUALIFIER_PATTERN =
  /'(?:[^']|'')*'|("(?:[^"]|"")+"|[\w$]+)\s*\.\s*(?=("(?:[^"]|"")+"|[\w$]+)\s*\.)|"(?:[^"]|"")+"|[\w$]+/g;

/**
 * Removes the table's schema from a row filter, so that `public.orders.total` becomes `orders.total`. The
 * filter is tested on a copy of the table in another schema.
 */
function withoutSchema(where: string, { schema, table }: TableName): string {
  const nameOf = (text = "") =>
    text.startsWith('"') ? text.slice(1, -1).replaceAll('""', '"') : text.toLowerCase();
  return where.replace(SCHEMA_QUALIFIER_PATTERN, (match, first?: string, second?: string) =>
    nameOf(first) === schema && nameOf(second) === table ? "" : match,
  );
}

/**
 * Renders one change of a publication. Each text is a single statement, and all must run in one transaction.
 */
export function publicationSql(statement: PublicationStatement): readonly string[] {
  const name = quoteSqlIdentifier(statement.publication);
  const drop = `DROP PUBLICATION ${name}`;
  if (statement.kind === "drop-publication") return [drop];
  if (statement.kind === "set-publication") {
    const { dropped, options, added } = statement;
    const droppedTables = dropped.tables.map((each) => ({ ...each, columns: null, where: null }));
    const alter = (verb: string, list: string) =>
      list === "" ? [] : [`ALTER PUBLICATION ${name} ${verb} ${list}`];
    // The options are set between DROP and ADD, because they decide whether a partitioned table may have a
    // column list or a row filter.
    return [
      ...alter("DROP", contentsSql({ ...dropped, tables: droppedTables })),
      ...alter("SET", optionsSql(options)),
      ...alter("ADD", contentsSql(added)),
    ];
  }
  const { kind, wanted } = statement;
  const list = wanted.allTables ? "ALL TABLES" : contentsSql(wanted);
  const create = `CREATE PUBLICATION ${name}${list === "" ? "" : ` FOR ${list}`} WITH ${optionsSql(wanted)}`;
  return kind === "replace-publication" ? [drop, create] : [create];
}

function optionsSql({ operations, viaRoot }: PublicationOptions): string {
  return `(publish = ${quoteSqlLiteral(operations.join(", "))}, publish_via_partition_root = ${viaRoot})`;
}

function contentsSql({ schemas, tables }: PublicationContents): string {
  const tableClauses = tables.map(({ schema, table, columns, where }) => {
    const columnList = columns === null ? "" : ` (${columns.map(quoteSqlIdentifier).join(", ")})`;
    return `TABLE ONLY ${quoteSqlIdentifier(schema)}.${quoteSqlIdentifier(table)}${columnList}${where === null ? "" : ` WHERE (${where})`}`;
  });
  return [...tableClauses, ...schemas.map((schema) => `TABLES IN SCHEMA ${quoteSqlIdentifier(schema)}`)].join(
    ", ",
  );
}
