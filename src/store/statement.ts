/**
 * Prepares SQL statements that run frequently. Drizzle generates the SQL from the schema once, and SQLite
 * then runs it directly with plain values. Drizzle's own prepared statements take seven times as long, mostly
 * to fill in the values.
 */
import type { Database, SQLQueryBindings, Statement } from "bun:sqlite";
import { getTableColumns, Param, Placeholder, sql } from "drizzle-orm";
import type { SQLiteColumn, SQLiteTable } from "drizzle-orm/sqlite-core";
import { assert, defined } from "../base/assert.ts";
import type { StoreDatabase } from "./database.ts";

interface Query {
  toSQL(): { readonly sql: string; readonly params: readonly unknown[] };
}

/**
 * Prepares a Drizzle query as a plain SQLite statement. The fields of a result row have the names of the SQL
 * *columns*, not the names in Drizzle's schema.
 *
 * @param names the names of the query's placeholders, in the order in which the values are passed.
 */
export function prepareRawStatement<Values extends SQLQueryBindings[], Row = never>(
  raw: Database,
  query: Query,
  names: { readonly [Position in keyof Values]: string },
): Statement<Row, Values> {
  const { sql: text, params } = query.toSQL();
  const placeholderNames = params.map((param) => placeholderNameOf(param));
  assert(
    placeholderNames.join() === names.join(),
    `the values of a statement are named in its own order (${placeholderNames})`,
  );
  return raw.prepare<Row, Values>(text) as Statement<Row, Values>;
}

/**
 * Prepares a statement that inserts a row, or updates the row with the same key. The values are passed in the
 * order of the table's columns.
 *
 * @param key the column that is the primary key.
 */
export function prepareUpsert<Values extends SQLQueryBindings[]>(
  { raw, drizzle }: Pick<StoreDatabase, "raw" | "drizzle">,
  table: SQLiteTable,
  key: SQLiteColumn,
  names: { readonly [Position in keyof Values]: string },
): Statement<never, Values> {
  const columns = getTableColumns(table);
  const values = names.map((name) => [name, sql.placeholder(name)] as const);
  const updatedColumns = names.flatMap((name) => {
    const column = defined(columns[name], `the table has a column ${name}`);
    return column === key ? [] : [[name, sql.raw(`excluded."${column.name}"`)] as const];
  });
  const query = drizzle
    .insert(table)
    .values(Object.fromEntries(values))
    .onConflictDoUpdate({ target: key, set: Object.fromEntries(updatedColumns) });
  return prepareRawStatement<Values>(raw, query, names);
}

function placeholderNameOf(param: unknown): string {
  const value = param instanceof Param ? param.value : param;
  assert(value instanceof Placeholder, "a hot statement has placeholders only");
  return value.name as string;
}
