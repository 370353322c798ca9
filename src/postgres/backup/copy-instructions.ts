/** The shell commands with which an admin reaches an open copy, and brings its tables back into the cluster. */
import type { CopyRequest } from "../../cluster/backup/look-back.ts";
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { literal } from "../quote-sql.ts";
import { type AskedServer, databasesOf, rowsOf, runIn } from "./ask-catalog.ts";
import { END_PREPARED } from "./check-copy.ts";
import { shellCommand } from "./pgbackrest.ts";

/** `name` and `sequences` are qualified, and quoted as in SQL. */
type Table = { readonly name: string; readonly owner: string; readonly sequences: readonly string[] };

/** A row whose key the table has already is skipped, so rows that were written since stay as they are. */
const MISSING_ROWS = ["--data-only", "--rows-per-insert=1000", "--on-conflict-do-nothing"];
const QUIET = ["-Xq", "-o", "/dev/null", "-v", "ON_ERROR_STOP=1"];

/** A mistyped name must not cost the recovery, so a failure here is only one of the lines. @param live the member's own server. */
export async function instructionsFor(
  copy: AskedServer,
  live: AskedServer,
  request: CopyRequest,
): Promise<string[]> {
  const all = await databasesOf(copy);
  const database = [...all.values()].find((name) => name === request.database) ?? all.get(request.database);
  const loads = await loadsOf(copy, live, request, database).catch((error: Error) => [
    `Warning: ${error.message}.`,
  ]);
  return ["To connect:", `  ${commandOn(copy, "psql", database ?? "postgres")}`, ...loads];
}

async function loadsOf(
  copy: AskedServer,
  live: AskedServer,
  { table, addresses }: CopyRequest,
  database?: string,
) {
  // Prepared transactions hold their locks for ever, and would block a dump.
  for (const each of await rowsOf<{ database: string }>(
    copy,
    "SELECT DISTINCT database FROM pg_prepared_xacts",
  ))
    await runIn(copy, each.database, END_PREPARED);
  if (database === undefined) throw new Error("the copy has no such database");
  const dump = (...options: readonly string[]) => `  ${commandOn(copy, "pg_dump", database, ...options)}`;
  // The superuser gets in only on the primary's own host.
  const isPrimary = (await rowsOf(live, "SELECT WHERE NOT pg_is_in_recovery()")).length > 0;
  const host = addresses[0]?.replace(/^\[|\]?:\d+$/g, "") ?? "";
  const onPrimary = (command: string) => (isPrimary ? command : shellCommand(["ssh", host, command]));
  if (![...(await databasesOf(live)).values()].includes(database))
    return [
      "To bring the database back:",
      `${dump("--create")} | ${onPrimary(commandOn(live, "psql", "postgres", ...QUIET))}`,
    ];
  if (table === null) return ["To dump a table:", dump("-t", "TABLE")];
  const tables = await rowsOf<Table>(copy, tablesQuery(table), database);
  if (tables.length === 0) throw new Error(`the copy has no table ${table} in that database`);
  const [owner = "", ...otherOwners] = new Set(tables.map((each) => each.owner));
  const login = `SELECT FROM pg_authid WHERE rolname = ${literal(owner)} AND rolcanlogin AND rolpassword IS NOT NULL`;
  const uri = `postgresql://${encodeURIComponent(owner)}@${addresses}/${encodeURIComponent(database)}?target_session_attrs=read-write`;
  const load =
    otherOwners.length === 0 && (await rowsOf(live, login)).length > 0
      ? shellCommand([`${live.binDirectory}/psql`, ...QUIET, "-1", uri])
      : onPrimary(commandOn(live, "psql", database, ...QUIET, "-1"));
  const standing = `SELECT name FROM unnest(ARRAY[${tables.map(({ name }) => literal(name))}]) AS name WHERE to_regclass(name) IS NOT NULL`;
  const there = new Set((await rowsOf<Table>(live, standing, database)).map(({ name }) => name));
  return [...Map.groupBy(tables, ({ name }) => there.has(name))].flatMap(([isThere, some]) => {
    // A dump of rows would also set the table's sequences back, and later inserts would fail.
    const kept = some.flatMap(({ sequences }) => sequences.map((name) => `--exclude-table-data=${name}`));
    const options = [
      ...some.flatMap(({ name }) => ["-t", name]),
      ...(isThere ? [...MISSING_ROWS, ...kept] : []),
    ];
    const what = isThere
      ? "To insert the old rows, except those whose unique key exists (so no UPDATE is undone, and without a key remaining rows come twice):"
      : "To bring the dropped table back:";
    return [what, `${dump(...options)} | ${load}`];
  });
}

/** The tables with this name or these numbers, and their partitions. A search's numbers include indexes, which are left out here. */
function tablesQuery(named: string): string {
  return `
    WITH named AS (
      SELECT oid FROM pg_class, unnest(ARRAY[${(/^[\d,]+$/.test(named) ? named.split(",") : [named]).map(literal)}]) AS word
      WHERE word IN (oid::text, relfilenode::text) OR oid::regclass::text IN (word, 'public.' || word, 'public.' || quote_ident(word)))
    SELECT oid::regclass::text AS name, pg_get_userbyid(relowner) AS owner, ARRAY(
      SELECT objid::regclass::text FROM pg_depend JOIN pg_sequence ON seqrelid = objid
      WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = pg_class.oid) AS sequences
    FROM pg_class WHERE relkind IN ('r', 'p', 'm') AND relpersistence <> 't'
      AND oid IN (SELECT oid FROM named UNION SELECT relid FROM named, pg_partition_tree(named.oid)) ORDER BY 1`;
}

/** One of PostgreSQL's programs as the superuser, for the shell of somebody who may use `sudo`. */
function commandOn(
  { socket, binDirectory }: AskedServer,
  program: string,
  database: string,
  ...more: readonly string[]
) {
  // libpq takes a name with an equals sign for a connection string.
  const name = /^\w+$/.test(database) ? database : `dbname=${quoteConninfoValue(database)}`;
  const place = ["-h", `${socket?.directory}`, "-p", `${socket?.port}`, "-U", "postgres", "-d", name];
  return shellCommand([
    "sudo",
    "-u",
    process.env["USER"] ?? "postgres",
    `${binDirectory}/${program}`,
    ...place,
    ...more,
  ]);
}
