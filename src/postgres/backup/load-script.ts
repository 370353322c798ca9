/**
 * Writes the shell scripts that print the SQL which brings data back. A script only reads the temporary copy,
 * and a person pipes its output into `psql` on the primary. The functions are pure.
 */
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";
import { programSessionSettings } from "../session-settings.ts";
import type { CheckedLoad } from "./check-computed.ts";
import { CODE_PROCEDURES } from "./code-procedures.ts";
import { COMPARE_PROCEDURES } from "./compare-procedures.ts";
import { CONFLICT_PROCEDURES } from "./conflict-procedures.ts";
import { defineProcedures, WAYS_OUT_FOR_DATABASE, WAYS_OUT_FOR_TABLES } from "./define-procedures.ts";
import type { Definitions } from "./dropped-definitions.ts";
import type { TableRows } from "./find-removed.ts";
import {
  createPrivateSchema,
  INSERT_PROCEDURES,
  LISTING_OPTION,
  LISTING_SETTING,
  LOAD_SCHEMA,
  OWNER_PROCEDURES,
  ROWS_SCHEMA,
} from "./load-procedures.ts";
import { useSettingsScript } from "./owner-settings.ts";
import { sequenceValuesScript } from "./removed-queries.ts";

export interface ScriptContext {
  readonly major: number;
  /** The database's encoding, in which the rows travel, so that no conversion can fail. */
  readonly encoding: string;
  /** A random word, which no name or definition contains. It ends quoted text, and is a part of new names. */
  readonly token: string;
  /** The shell command that runs `psql` on the copy's database. */
  readonly copyPsql: string;
}

/** SQL that is printed as it is, a script whose output the copy prints, or a shell command. */
type Part = string | { readonly fromCopy: string } | { readonly command: string };

/**
 * The setting that a script sets last, after its commit. `psql` succeeds if its input breaks off, but then
 * fails to show this setting.
 */
export const RESULT_SETTING = "guacamole.result";

/** With these settings, each value reads back as it was written, and no ordinary trigger fires. */
const TRANSFER_SETTINGS = {
  client_encoding: "UTF8",
  intervalstyle: "postgres",
  extra_float_digits: "3",
  xmloption: "content",
  array_nulls: "on",
  check_function_bodies: "off",
  client_min_messages: "warning",
  default_tablespace: "",
  lock_timeout: "5s",
  session_replication_role: "replica",
  [LISTING_SETTING]: "off",
};

/** The shell command that passes the script's argument on to `psql`. A mistyped one must not start the load. */
const READ_LISTING_OPTION = `case "$*" in
  '') printf '%s\\n' '\\set lists_conflicts off' ;;
  ${LISTING_OPTION}) printf '%s\\n' '\\set lists_conflicts on' ;;
  *) echo 'The only argument of this script is ${LISTING_OPTION}.' >&2; exit 2 ;;
esac`;

/** Returns the statements that begin each session, on the copy and on the cluster. */
export function sessionPreamble(major: number): string {
  const settings = Object.entries({ ...programSessionSettings(major), ...TRANSFER_SETTINGS });
  // Unless `pg_temp` is named, it comes first, and users' code could put a type into it.
  const lastPath = "SET search_path = pg_catalog, pg_temp;";
  return [...settings.map(([name, value]) => `SET ${name} = '${value}';`), lastPath].join("\n");
}

/** Returns the script that brings tables and their rows back in one transaction. */
export function loadScript(
  context: ScriptContext,
  load: CheckedLoad,
  transaction: { readonly xid: number; readonly removedFiles: ReadonlyMap<number, unknown> } | null,
): string {
  const existing = load.tables.filter(({ isDropped }) => !isDropped);
  const sequences = new Map(load.tables.flatMap((table) => table.sequences).map((each) => [each.oid, each]));
  const verifications = existing.map(
    (table) => `CALL ${LOAD_SCHEMA}.verify_foreign_keys(${table.oid}::oid, '${stagedName(table)}');`,
  );
  const insertions = load.tables.map((table) => insert(load, table));
  const listing = [
    "\\if :lists_conflicts",
    ...load.listings,
    ...verifications,
    "DO $$ BEGIN RAISE 'this run has only listed the conflicts, if there are any, and has changed nothing'; END $$;",
    "\\endif",
  ];
  return render(context, "brings back what was removed, in one transaction", [
    sessionPreamble(context.major),
    { command: READ_LISTING_OPTION },
    `SET ${LISTING_SETTING} = :lists_conflicts;`,
    "BEGIN;\nSET CONSTRAINTS ALL IMMEDIATE;",
    OWNER_PROCEDURES,
    INSERT_PROCEDURES,
    CODE_PROCEDURES,
    COMPARE_PROCEDURES,
    defineProcedures(WAYS_OUT_FOR_TABLES),
    CONFLICT_PROCEDURES,
    `CALL ${LOAD_SCHEMA}.require_free_names(${quoteSqlLiteral(JSON.stringify(load.addresses))}, 'guacamole_new_${context.token}');`,
    "\n-- The rows are transferred before anything is locked.",
    ...load.tables.flatMap((table) => stage(context, table)),
    "\n-- A conflict with a later write ends the transaction.",
    `SELECT ${LOAD_SCHEMA}.prepare_tables('{${existing.map(({ oid }) => oid)}}', '{${load.linked}}') AS undo \\gset`,
    ...existing.map(({ oid, name, fingerprint, tablespace, isTruncated }) => {
      const mark = `guacamole_restored_${transaction?.xid}_${oid}`;
      return `CALL ${LOAD_SCHEMA}.require_table(${oid}, ${quoteSqlLiteral(name)}, '${fingerprint}', ${isTruncated ? tablespace : "NULL"}, '${mark}');`;
    }),
    ...sequences
      .values()
      .map(
        ({ oid, file, value }) =>
          `CALL ${LOAD_SCHEMA}.advance_sequence(${oid}::oid, ${value}, ${file}, ${transaction?.removedFiles.has(file) ?? false});`,
      ),
    ...withDefinitions(context, load, insertions, listing),
    ...verifications,
    `SELECT ${LOAD_SCHEMA}.execute(:'undo');`,
    `DROP SCHEMA ${LOAD_SCHEMA}, ${ROWS_SCHEMA} CASCADE;\nCOMMIT;`,
    result(`:rows || ' rows are back. Tables: ${load.tables.length}.'`),
  ]);
}

/** Returns the script that copies old rows into a new schema, which only a superuser can read. */
export function sideTablesScript(
  context: ScriptContext,
  schema: string,
  tables: readonly TableRows[],
): string {
  const namesakes = Map.groupBy(tables, ({ shortName }) => shortName);
  const parts = tables.flatMap((table) => {
    const prefix = namesakes.get(table.shortName)?.length === 1 ? "" : `${table.oid}_`;
    const name = `${schema}.${quoteSqlIdentifier(`${prefix}${table.shortName}`)}`;
    const columns = table.columns.map((column) => `${column.name} ${column.plainType}`);
    return transfer(context, table, name, `CREATE :persistence TABLE ${name} (${columns.join(", ")});`);
  });
  return render(context, `copies old rows into the new schema ${schema}`, [
    sessionPreamble(context.major),
    "BEGIN;\n-- A subscriber to all tables would receive these too, and stop, because it does not have them.",
    "SELECT CASE WHEN bool_or(puballtables) THEN 'UNLOGGED' ELSE '' END AS persistence FROM pg_publication \\gset",
    createPrivateSchema(schema),
    ...parts,
    "COMMIT;",
    result(`:rows || ' old rows are in the schema ${schema}. Drop it when you are done.'`),
  ]);
}

export interface DatabaseLoad extends Record<"name" | "interimName" | "otherDatabase", string> {
  /** The script that creates the database under `interimName`, and connects to it. */
  readonly creation: string;
  /** The shell command that prints the large objects. */
  readonly largeObjectsDump: string;
}

/**
 * Returns the script that brings a database back. It gets its name only when it is whole. A database that has
 * taken the name is renamed if it has no tables, and is otherwise left alone.
 */
export function databaseScript(context: ScriptContext, load: CheckedLoad, database: DatabaseLoad): string {
  const { name, interimName, otherDatabase } = database;
  const [identifier, literal] = [quoteSqlIdentifier(name), quoteSqlLiteral(name)];
  const connect = (to: string) =>
    `\\connect -reuse-previous=on ${quoteSqlIdentifier(`dbname=${quoteConninfoValue(to)}`)}\n${sessionPreamble(context.major)}`;
  const rows = load.tables.flatMap((table) => [
    ...stage(context, table),
    `${insert(load, table)}\nDROP TABLE ${stagedName(table)};`,
  ]);
  const emptyName = `guacamole_empty_${context.token}`;
  return render(context, "brings a database back", [
    database.creation,
    sessionPreamble(context.major),
    "-- Only superusers may connect until the privileges and the row security are complete.",
    `SELECT datconnlimit FROM pg_database WHERE datname = '${interimName}' \\gset`,
    `ALTER DATABASE ${interimName} CONNECTION LIMIT 0;`,
    OWNER_PROCEDURES,
    INSERT_PROCEDURES,
    CODE_PROCEDURES,
    COMPARE_PROCEDURES,
    defineProcedures(WAYS_OUT_FOR_DATABASE),
    ...withDefinitions(context, load, rows),
    `DROP SCHEMA ${LOAD_SCHEMA}, ${ROWS_SCHEMA} CASCADE;`,
    { command: database.largeObjectsDump },
    `${connect(otherDatabase)}
ALTER DATABASE ${interimName} CONNECTION LIMIT :datconnlimit;
SELECT count(*) > 0 AS is_taken, false AS is_used FROM pg_database WHERE datname = ${literal} \\gset
\\if :is_taken
${connect(name)}
SELECT count(*) > 0 AS is_used FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p') AND relpersistence <> 't'
  AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = ('pg_class'::regclass, pg_class.oid, 'e')) \\gset
${connect(otherDatabase)}
\\endif
\\if :is_used
${result(`:rows || ' rows are in the database ${interimName}. It has not got its old name, because a database with tables has that.'`)}
\\else
BEGIN;
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname IN (${literal}, '${interimName}');
\\if :is_taken
ALTER DATABASE ${identifier} RENAME TO ${emptyName};
\\endif
ALTER DATABASE ${interimName} RENAME TO ${identifier};
COMMIT;
${result(`'The database is back, with ' || :rows || ' rows.' || CASE WHEN :'is_taken' THEN ' The empty one that had its name is now ${emptyName}.' ELSE '' END`)}
\\endif`,
  ]);
}

const stagedName = ({ oid }: TableRows) => `${ROWS_SCHEMA}.staged_${oid}`;

function stage(context: ScriptContext, table: TableRows): readonly Part[] {
  const columns = table.columns.map(({ name }) => `${name} text`).join(", ");
  return transfer(
    context,
    table,
    stagedName(table),
    `CREATE UNLOGGED TABLE ${stagedName(table)} (${columns});`,
  );
}

/** Row security without a policy keeps out all whom default privileges or `pg_read_all_data` would admit. */
function transfer({ encoding }: ScriptContext, table: TableRows, into: string, creation: string): Part[] {
  const columns = table.columns.length === 0 ? "" : ` (${table.columns.map(({ name }) => name).join(", ")})`;
  const options = `(ENCODING '${encoding}');`;
  return [
    `${creation}\nALTER TABLE ${into} ENABLE ROW LEVEL SECURITY;\nCOPY ${into} FROM STDIN ${options}`,
    { fromCopy: table.sources.map((source) => `COPY ${source}${columns} TO STDOUT ${options}`).join("\n") },
    "\\.\nSELECT :rows + :ROW_COUNT AS rows \\gset",
  ];
}

/** A table that still exists is named by its OID, because it may have been renamed. */
const targetOf = (table: TableRows) => (table.isDropped ? quoteSqlLiteral(table.name) : `${table.oid}::oid`);

function insert({ hashes }: CheckedLoad, table: TableRows): string {
  return `CALL ${LOAD_SCHEMA}.fill_table(${targetOf(table)}, '${stagedName(table)}', ${hashes.get(table.oid) ?? "NULL"});`;
}

/**
 * Puts the definitions of the dropped objects around the parts that load the rows.
 * @param listing the parts that list conflicts. They precede the foreign keys, which would stop at the first one.
 */
function withDefinitions(
  { token }: ScriptContext,
  load: CheckedLoad,
  rows: readonly Part[],
  listing: readonly Part[] = [],
): readonly Part[] {
  const arrayOf = (items: readonly string[]) => `ARRAY[${items.map(quoteSqlLiteral)}]::text[]`;
  const run = ({ owner, grants, sql, schema, kind, uses, closed, moves }: Definitions) => {
    if (owner === null) return sql;
    const home = schema === null ? "NULL" : `to_regnamespace(${quoteSqlLiteral(schema)})`;
    const needs = [
      arrayOf(grants),
      home,
      quoteSqlLiteral(kind),
      quoteSqlLiteral(JSON.stringify(uses)),
      arrayOf(closed),
    ];
    const call = `CALL ${LOAD_SCHEMA}.define(${quoteSqlLiteral(owner)}, $_${token}$${sql}$_${token}$, ${needs.join(", ")});`;
    return [call, ...moves].join("\n");
  };
  const afterRows = load.definitions.filter(({ isBeforeRows }) => !isBeforeRows);
  const keysAt = afterRows.findIndex(({ kind }) => kind === "foreign-keys");
  // Attaching a partition checks the foreign keys that it inherits, so their conflicts are listed before that.
  const attachingAt = afterRows.findIndex(({ kind }) => kind === "partitions");
  const inherited = load.inheritedListings;
  const requirePremises = (table: TableRows) =>
    `CALL ${LOAD_SCHEMA}.require_premises(${targetOf(table)}, ${quoteSqlLiteral(load.premises.get(table.oid) ?? "{}")});`;
  return [
    useSettingsScript(load.settings),
    ...load.schemas,
    ...load.definitions.filter(({ isBeforeRows }) => isBeforeRows).map(run),
    `INSERT INTO ${LOAD_SCHEMA}.unfilled (relation) SELECT unnest(ARRAY[${load.tables.map((table) => `${targetOf(table)}::regclass`)}]::regclass[]);`,
    ...rows,
    { fromCopy: sequenceValuesScript(load.leftOut) },
    ...afterRows.flatMap<Part>((each, at) => [
      ...(at === attachingAt && inherited.length > 0
        ? ["\\if :lists_conflicts", ...inherited, "\\endif"]
        : []),
      ...(at === keysAt ? listing : []),
      run(each),
    ]),
    ...(keysAt < 0 ? listing : []),
    // This comes last, because a partition gets its parent's later indexes when it is attached.
    ...load.tables.map(requirePremises),
  ];
}

function result(sentence: string): string {
  return `SELECT set_config('${RESULT_SETTING}', ${sentence}, false);\n\\o`;
}

function render({ token, copyPsql, major }: ScriptContext, purpose: string, parts: readonly Part[]): string {
  const end = `:END_${token}`;
  const document = (command: string, text: string) => `${command} <<'${end}'\n${text}\n${end}`;
  const start = "\\set ON_ERROR_STOP on\n\\set SHOW_CONTEXT never\n\\set rows 0\n\\o /dev/null";
  const joined: Part[] = [start];
  for (const part of parts)
    joined.push(
      typeof part === "string" && typeof joined.at(-1) === "string" ? `${joined.pop()}\n${part}` : part,
    );
  const commands = joined.map((part) => {
    if (typeof part === "string") return document("cat", part);
    return "command" in part ? part.command : document("from_copy", part.fromCopy);
  });
  return [
    `# This script prints the SQL that ${purpose}.\n# It only reads the temporary copy.`,
    "set -e",
    `from_copy() { ${copyPsql} -c "${sessionPreamble(major).replaceAll("\n", " ")}" -f -; }`,
    `${commands.join("\n")}\n`,
  ].join("\n");
}
