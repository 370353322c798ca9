/** The declared publications of the connected database: how they are read, and their changes as SQL. */
import type postgres from "postgres";
import { PUBLISHED_OPERATIONS, type PublicationSpec } from "../cluster/logical-replication.ts";
import type {
  ObservedPublication,
  ObservedPublications,
  PublicationStatement,
} from "../cluster/publications.ts";
import { identifier, literal } from "./quote-sql.ts";

const PUBLICATIONS_QUERY = `
  SELECT
    (SELECT json_agg(json_build_object(
        'name', pubname, 'allTables', puballtables, 'viaRoot', pubviaroot,
        'operations', array_remove(ARRAY[
          CASE WHEN pubinsert THEN 'insert' END, CASE WHEN pubupdate THEN 'update' END,
          CASE WHEN pubdelete THEN 'delete' END, CASE WHEN pubtruncate THEN 'truncate' END], NULL),
        'schemas', (SELECT coalesce(json_agg(nspname), '[]')
          FROM pg_publication_namespace JOIN pg_namespace ON pg_namespace.oid = pnnspid WHERE pnpubid = pg_publication.oid),
        'tables', (SELECT coalesce(json_agg(json_build_object(
            'schema', nspname, 'table', relname, 'where', pg_get_expr(prqual, prrelid),
            'columns', (SELECT json_agg(attname) FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs)))), '[]')
          FROM pg_publication_rel
            JOIN pg_class ON pg_class.oid = prrelid
            JOIN pg_namespace ON pg_namespace.oid = relnamespace
          WHERE prpubid = pg_publication.oid)))
      FROM pg_publication WHERE pubname IN (SELECT json_array_elements_text($1::text::json))) AS publications`;

/** Rejects if they cannot be read. */
export async function readPublications(
  sql: postgres.Sql,
  declared: Readonly<Record<string, PublicationSpec | null>>,
): Promise<ObservedPublications> {
  type Row = { readonly publications: readonly (ObservedPublication & { readonly name: string })[] | null };
  const [row] = await sql.unsafe<Row[]>(PUBLICATIONS_QUERY, [JSON.stringify(Object.keys(declared))]);
  return new Map((row?.publications ?? []).map(({ name, ...each }) => [name, each]));
}

/** One statement each, for one transaction. */
export function publicationSql(statement: PublicationStatement): readonly string[] {
  const drop = `DROP PUBLICATION ${identifier(statement.publication)}`;
  if (statement.kind === "drop-publication") return [drop];
  const { kind, publication, spec } = statement;
  if (kind === "set-publication") return changed(publication, spec);
  return [...(kind === "replace-publication" ? [drop] : []), creation(publication, spec)];
}

function creation(publication: string, spec: PublicationSpec): string {
  const list = contents(spec);
  const what = spec.allTables === true ? " FOR ALL TABLES" : list === "" ? "" : ` FOR ${list}`;
  return `CREATE PUBLICATION ${identifier(publication)}${what} WITH (${options(spec)})`;
}

function changed(publication: string, spec: PublicationSpec): readonly string[] {
  const alter = `ALTER PUBLICATION ${identifier(publication)}`;
  const list = contents(spec);
  return [`${alter} SET (${options(spec)})`, ...(list === "" ? [] : [`${alter} SET ${list}`])];
}

function options({ operations = PUBLISHED_OPERATIONS, viaRoot = false }: PublicationSpec): string {
  return `publish = ${literal(operations.join(", "))}, publish_via_partition_root = ${viaRoot}`;
}

function contents({ schemas = [], tables = {} }: PublicationSpec): string {
  const named = Object.entries(tables).flatMap(([schema, each]) =>
    Object.entries(each).map(([table, { columns, where }]) => {
      const only = columns === undefined ? "" : ` (${columns.map(identifier).join(", ")})`;
      return `TABLE ${identifier(schema)}.${identifier(table)}${only}${where === undefined ? "" : ` WHERE (${where})`}`;
    }),
  );
  return [...named, ...schemas.map((schema) => `TABLES IN SCHEMA ${identifier(schema)}`)].join(", ");
}
