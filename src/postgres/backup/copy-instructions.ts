/**
 * Builds the shell commands with which an admin connects to a temporary copy, and loads its tables back into
 * the cluster. guacamole only prints these commands, because only a person knows whether the old rows still
 * fit.
 */
import type { TemporaryCopyRequest } from "../../cluster/backup/search-or-copy.ts";
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import { databasesOf, type QueriedServer, rowsOf, runScriptIn } from "./ask-catalog.ts";
import { ROLLBACK_PREPARED_SQL } from "./check-copy.ts";
import { shellCommand } from "./pgbackrest.ts";

/**
 * A table in the temporary copy. `name` and `sequences` are schema-qualified and quoted as in SQL. Each of
 * `advances` is an SQL statement that moves a sequence forward to its value in the copy.
 */
type Table = Record<"oid" | "name" | "owner" | "shape", string> & Record<"sequences" | "advances", string[]>;

/**
 * For each state that a table can have in the live cluster, the sentence that is printed above the load
 * command. A command that may do harm is printed as a shell comment.
 */
const HEADINGS_BY_TABLE_STATE = {
  dropped: "To bring the dropped table back:",
  keyed: "To insert the old rows whose unique key is missing (a row whose key was changed comes twice):",
  triggered: "INSERT triggers or rules would fire, and may change rows. If that is right, run without #:",
  keyless:
    "With no unique key, remaining rows come twice. If ALL are gone, check triggers and run without #:",
  renamed: "The table was renamed. Give it its old name, check its key and triggers, and run without #:",
  altered: "The table was replaced or altered. If the rows fit its columns, key and triggers, run without #:",
};

/**
 * An SQL expression of a table's OID and columns. Its value differs for another table of the same name, and
 * after the columns have changed.
 */
const TABLE_FINGERPRINT = `pg_class.oid || ARRAY(SELECT (attnum, attname, atttypid, atttypmod)::text FROM pg_attribute
  WHERE attrelid = pg_class.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)::text`;

/**
 * The `pg_dump` options for inserting only the missing rows. A row whose key the live table already has is
 * skipped, so newer rows stay unchanged. The statements name their columns, because the columns may have
 * changed.
 */
const MISSING_ROWS_OPTIONS = ["--column-inserts", "--rows-per-insert=1000", "--on-conflict-do-nothing"];
const QUIET_PSQL_OPTIONS = ["-Xq", "-o", "/dev/null", "-v", "ON_ERROR_STOP=1"];

/**
 * Returns the lines that show how to connect to the copy and how to load its data back. A mistyped database
 * or table name must not waste the recovery, so a failure to build the load commands becomes a warning line.
 * @param live the member's PostgreSQL server.
 */
export async function copyInstructionsFor(
  copy: QueriedServer,
  live: QueriedServer,
  request: TemporaryCopyRequest,
): Promise<string[]> {
  const copyDatabases = await databasesOf(copy);
  const database =
    [...copyDatabases.values()].find((name) => name === request.database) ??
    copyDatabases.get(request.database);
  const loadCommands = await loadCommandsOf(copy, live, request, database).catch((error: Error) => [
    `Warning: ${error.message}.`,
  ]);
  const lines = [
    "To connect:",
    `  ${clientCommandFor(copy, "psql", database ?? "postgres")}`,
    ...loadCommands,
  ];
  // A line break in a name would end a shell comment, and the shell would run the rest of the name.
  return lines.map((line) =>
    /\p{Cc}/u.test(line) ? "  # No command: a name has a control character." : line,
  );
}

async function loadCommandsOf(
  copy: QueriedServer,
  live: QueriedServer,
  { table, addresses }: TemporaryCopyRequest,
  database?: string,
) {
  // Prepared transactions in the copy would hold their locks for ever and block a dump, so they are ended
  // first.
  for (const each of await rowsOf<{ database: string }>(
    copy,
    "SELECT DISTINCT database FROM pg_prepared_xacts",
  ))
    await runScriptIn(copy, each.database, ROLLBACK_PREPARED_SQL);
  if (database === undefined) throw new Error("the copy has no such database");
  const dump = (...options: readonly string[]) => clientCommandFor(copy, "pg_dump", database, ...options);
  // The superuser can log in to the primary only from the primary's host.
  const isPrimary = (await rowsOf(live, "SELECT WHERE NOT pg_is_in_recovery()")).length > 0;
  const host = addresses[0]?.replace(/^\[|\]?:\d+$/g, "") ?? "";
  const onPrimary = (command: string) => (isPrimary ? command : shellCommand(["ssh", host, command]));
  if (![...(await databasesOf(live)).values()].includes(database))
    return [
      "To bring the database back (if the load breaks off, the new database is incomplete):",
      `  ${dump("--create")} | ${onPrimary(clientCommandFor(live, "psql", "postgres", ...QUIET_PSQL_OPTIONS))}`,
    ];
  if (table === null) return ["To dump a table:", `  ${dump("-t", "TABLE")}`];
  const tables = await rowsOf<Table>(copy, tablesQuery(table), database);
  if (tables.length === 0) throw new Error(`the copy has no table ${table} in that database`);
  const [owner = "", ...otherOwners] = new Set(tables.map((each) => each.owner));
  const loginQuery = `SELECT FROM pg_authid WHERE rolname = ${quoteSqlLiteral(owner)} AND rolcanlogin AND rolpassword IS NOT NULL`;
  const uri = `postgresql://${encodeURIComponent(owner)}@${addresses}/${encodeURIComponent(database)}?target_session_attrs=read-write`;
  const canOwnerLogIn = otherOwners.length === 0 && (await rowsOf(live, loginQuery)).length > 0;
  const liveStates = await rowsOf<{ fate: keyof typeof HEADINGS_BY_TABLE_STATE }>(
    live,
    liveTableStatesQuery(tables),
    database,
  );
  return [...Map.groupBy(tables, (_, at) => liveStates[at]?.fate ?? "dropped")].flatMap(([fate, group]) => {
    // A data-only dump would also reset the table's sequences to their old values, and later inserts would
    // fail.
    const sequenceExclusions = group.flatMap(({ sequences }) =>
      sequences.map((name) => `--exclude-table-data=${name}`),
    );
    const names = group.flatMap(({ name }) => ["-t", name]);
    const dumpCommand = dump(
      ...names,
      ...(fate === "dropped" ? [] : ["-a", ...MISSING_ROWS_OPTIONS, ...new Set(sequenceExclusions)]),
    );
    const advances = new Set(fate === "dropped" ? [] : group.flatMap((each) => each.advances));
    // The COMMIT is sent only if the dump succeeds. With `--single-transaction`, psql would also commit an
    // interrupted dump.
    const options = [...QUIET_PSQL_OPTIONS, "-c", ["BEGIN", ...advances].join("; "), "-f", "-"];
    const loadCommand = canOwnerLogIn
      ? shellCommand([`${live.binDirectory}/psql`, ...options, uri])
      : onPrimary(clientCommandFor(live, "psql", database, ...options));
    const commentPrefix = fate === "dropped" || fate === "keyed" ? "" : "# ";
    return [
      HEADINGS_BY_TABLE_STATE[fate],
      `  ${commentPrefix}(${dumpCommand} && echo 'COMMIT;') | ${loadCommand}`,
    ];
  });
}

/**
 * Returns a query for the state of each table in the live cluster, one row per table and in the same order. A
 * unique key that is nullable or partial does not prevent duplicate rows, so it is ignored. INSERT is the bit
 * 4 in `tgtype`, and the value 3 in `ev_type`.
 */
function liveTableStatesQuery(tables: readonly Table[]): string {
  return `
    SELECT CASE WHEN EXISTS (SELECT FROM pg_class WHERE oid = id AND oid::regclass::text <> name) THEN 'renamed'
      WHEN to_regclass(name) IS NULL THEN 'dropped'
      WHEN NOT EXISTS (SELECT FROM pg_class WHERE oid = id AND ${TABLE_FINGERPRINT} = shape) THEN 'altered'
      WHEN NOT EXISTS (SELECT FROM pg_index WHERE indrelid = to_regclass(name) AND indisunique AND indisvalid AND indpred IS NULL
        AND indkey[0:indnkeyatts - 1] <@ ARRAY(SELECT attnum FROM pg_attribute WHERE attrelid = indrelid AND attnotnull)) THEN 'keyless'
      WHEN EXISTS (SELECT FROM pg_trigger WHERE tgrelid = to_regclass(name) AND NOT tgisinternal AND tgenabled IN ('O', 'A') AND tgtype & 4 > 0)
        OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = id AND ev_type = '3') THEN 'triggered' ELSE 'keyed' END AS fate
    FROM (VALUES ${tables.map(({ oid, name, shape }, at) => `(${at}, ${oid}::oid, ${quoteSqlLiteral(name)}, ${quoteSqlLiteral(shape)})`)}) AS old (at, id, name, shape) ORDER BY at`;
}

/**
 * Returns a query for the tables with the given name, or with the given comma-separated OIDs or relfilenodes,
 * and for their partitions. The numbers from a WAL search include indexes, which the query leaves out. The
 * statements in `advances` call `nextval`, because nothing else shows the value of a sequence that was set
 * and not used since.
 */
function tablesQuery(nameOrNumbers: string): string {
  return `
    WITH named AS (
      SELECT oid FROM pg_class, unnest(ARRAY[${(/^[\d,]+$/.test(nameOrNumbers) ? nameOrNumbers.split(",") : [nameOrNumbers]).map(quoteSqlLiteral)}]) AS word
      WHERE word IN (oid::text, relfilenode::text) OR oid::regclass::text IN (word, 'public.' || word, 'public.' || quote_ident(word)))
    SELECT oid, oid::regclass::text AS name, pg_get_userbyid(relowner) AS owner, ${TABLE_FINGERPRINT} AS shape, owned.* FROM pg_class, LATERAL (
      SELECT coalesce(array_agg(objid::regclass::text), '{}') AS sequences, coalesce(array_agg(format(
        'SELECT pg_catalog.setval(s, %s) FROM to_regclass(%L) s WHERE pg_catalog.nextval(s) < %1$s', reached, objid::regclass))
        FILTER (WHERE reached > 0 AND seqincrement > 0 AND NOT seqcycle), '{}') AS advances
      FROM pg_depend JOIN pg_sequence ON seqrelid = objid, pg_sequence_last_value(seqrelid) AS reached
      WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid IN (pg_class.oid, pg_partition_root(pg_class.oid))) AS owned
    WHERE relkind IN ('r', 'p', 'm') AND relpersistence <> 't'
      AND oid IN (SELECT oid FROM named UNION SELECT relid FROM named, pg_partition_tree(named.oid)) ORDER BY name`;
}

/**
 * Returns a shell command that runs one of PostgreSQL's client programs as the superuser. The person who runs
 * the command must be allowed to use `sudo`.
 */
function clientCommandFor(
  { socket, binDirectory }: QueriedServer,
  program: string,
  database: string,
  ...extraArguments: readonly string[]
) {
  // libpq would interpret a database name that contains an equals sign as a connection string.
  const name = /^\w+$/.test(database) ? database : `dbname=${quoteConninfoValue(database)}`;
  const connectionOptions = [
    "-h",
    `${socket?.directory}`,
    "-p",
    `${socket?.port}`,
    "-U",
    "postgres",
    "-d",
    name,
  ];
  const sudo = ["sudo", "-u", process.env["USER"] ?? "postgres"];
  return shellCommand([...sudo, `${binDirectory}/${program}`, ...connectionOptions, ...extraArguments]);
}
