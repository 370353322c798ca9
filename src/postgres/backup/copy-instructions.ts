/**
 * Builds the shell commands with which an admin connects to a temporary copy, and loads its data back into
 * the cluster. guacamole only prints these commands, so that a person can read the scripts first.
 */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../base/assert.ts";
import { err, type Result } from "../../base/result.ts";
import type { TemporaryCopyRequest } from "../../cluster/backup/search-or-copy.ts";
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";
import {
  databasesOf,
  type QueriedDatabase,
  type QueriedServer,
  queriedDatabase,
  rowsOf,
  runScriptIn,
} from "./ask-catalog.ts";
import { checkComputed } from "./check-computed.ts";
import { ROLLBACK_PREPARED_SQL } from "./check-copy.ts";
import { SchemaDump } from "./dropped-definitions.ts";
import {
  type Load,
  removedByTransaction,
  removedSinceTarget,
  removedWithDatabase,
  type Survey,
  wholeTables,
} from "./find-removed.ts";
import { LOAD_SCHEMA, ROWS_SCHEMA } from "./load-procedures.ts";
import {
  databaseScript,
  loadScript,
  RESULT_SETTING,
  type ScriptContext,
  sessionPreamble,
  sideTablesScript,
} from "./load-script.ts";
import { shellCommand } from "./pgbackrest.ts";
import type { Commit } from "./read-commits.ts";
import { namedRelationsQuery, SET_UP_SCRIPT, usersCodeQuery } from "./removed-queries.ts";
import { republishedTables, subscriberSlots } from "./stopped-subscribers.ts";

export interface OpenCopy {
  readonly copy: QueriedServer;
  /** The member's PostgreSQL server. */
  readonly live: QueriedServer;
  /** The directory for the scripts, which is removed with the copy. */
  readonly directory: string;
  /** Reads the transaction that commits just after the target. See `readTransactionAfter`. */
  readonly readTransaction: (rowsFile: string) => Promise<Result<Commit, string>>;
}

/** What the offers for one database are made from. */
interface Offering extends Survey {
  readonly context: ScriptContext;
  /** Saves a script, and returns the line that pipes its output into that database of the primary. */
  readonly lineFor: (fileName: string, script: string, database: string) => string;
}

type Request = Pick<TemporaryCopyRequest, "database" | "table" | "addresses">;

const LISTED_MAX = 50;
const SUDO = ["sudo", "-u", process.env["USER"] ?? "postgres"];

/**
 * Returns the lines that show how to connect to the copy and how to load its data back. A mistyped database
 * or table name must not waste the recovery, so a failure to build the load commands becomes a warning line.
 */
export async function copyInstructionsFor(open: OpenCopy, request: Request): Promise<string[]> {
  const databases = [...(await databasesOf(open.copy))];
  const database =
    databases.find(([, name]) => name === request.database) ??
    databases.find(([oid]) => oid === request.database);
  const offers = await offersFor(open, request, database).catch((error: Error) => [
    `Warning: ${error.message.replace(/\s+/g, " ")}.`,
  ]);
  const connect = shellCommand([...SUDO, ...clientWords(open.copy, "psql", database?.[1] ?? "postgres")]);
  // A line break in a name would let a shell run the rest of the name.
  return ["To connect:", `  ${connect}`, ...offers].map((line) => line.replace(/\p{Cc}/gu, "?"));
}

async function offersFor(open: OpenCopy, { table, addresses }: Request, database?: [string, string]) {
  // Prepared transactions in the copy would hold their locks for ever and block a dump, so they are ended
  // first.
  const prepared = "SELECT DISTINCT database FROM pg_prepared_xacts";
  for (const each of await rowsOf<{ database: string }>(open.copy, prepared))
    await runScriptIn(open.copy, each.database, ROLLBACK_PREPARED_SQL);
  if (database === undefined) throw new Error("the copy has no such database");
  const [oid, name] = database;
  const liveName = (await databasesOf(open.live)).get(oid);
  const copy = queriedDatabase(open.copy, name, `${sessionPreamble(open.copy.major)} SET lock_timeout = 0;`);
  await copy.run(SET_UP_SCRIPT);
  const isNarrowed = table !== null && liveName !== undefined;
  const named = isNarrowed ? await copy.rows<{ oid: number }>(namedRelationsQuery(table)) : null;
  if (named?.length === 0) throw new Error(`the copy has no table ${table} in that database`);
  // The superuser can log in to the primary only from the primary's host.
  const isPrimary = (await rowsOf(open.live, "SELECT WHERE NOT pg_is_in_recovery()")).length > 0;
  const host = addresses[0]?.replace(/^\[|\]?:\d+$/g, "") ?? "";
  const [encoding = ""] = await copy.run("SHOW server_encoding");
  const psqlOptions = ["-XAtq", "-v", "ON_ERROR_STOP=1"];
  const copyPsql = shellCommand(clientWords(open.copy, "psql", name, ...psqlOptions));
  const offering: Offering = {
    copy,
    live: queriedDatabase(open.live, liveName ?? name),
    dump: new SchemaDump(copy, open.directory),
    named: named && new Set(named.map((each) => each.oid)),
    context: { major: open.copy.major, encoding, token: randomBytes(6).toString("hex"), copyPsql },
    lineFor(fileName, script, into) {
      const file = join(open.directory, fileName);
      writeFileSync(file, script, { mode: 0o600 });
      const options = [...psqlOptions, "-f", "-", "-c", `SHOW ${RESULT_SETTING}`];
      const psql = shellCommand([...SUDO, ...clientWords(open.live, "psql", into, ...options)]);
      return `  ${shellCommand([...SUDO, "sh", file])} | ${isPrimary ? psql : shellCommand(["ssh", host, psql])}`;
    },
  };
  if (liveName !== undefined) return offerTables(offering, open, oid);
  const exact = await offerDatabase(offering).catch((error: Error) => [
    `The database cannot be brought back exactly: ${error.message.replace(/\s+/g, " ")}.`,
  ]);
  const dump = shellCommand([
    ...SUDO,
    ...clientWords(open.copy, "pg_dump", name, "-N", LOAD_SCHEMA, "-N", ROWS_SCHEMA),
  ]);
  return [...exact, "To dump the database, for a repair by hand:", `  ${dump}`];
}

async function offerTables(offering: Offering, open: OpenCopy, databaseOid: string): Promise<string[]> {
  const { copy, live, context, lineFor } = offering;
  const rowsFile = join(open.directory, "changed-rows");
  const read = await open.readTransaction(rowsFile).catch((error: Error) => err(error.message));
  const commit = read.ok && read.value.databaseOid === databaseOid ? read.value : null;
  const inexact = (error: Error) => wholeTables(offering, error.message);
  const exact = commit && (await removedByTransaction(offering, commit, rowsFile).catch(inexact));
  const removed = exact ?? (await removedSinceTarget(offering).catch(inexact));
  const checked =
    removed.load && (await checkComputed(copy, removed.load).catch((error: Error) => err(error.message)));
  const load = checked?.ok ? checked.value : null;
  const { oldRows, doubt, omissions } =
    checked?.ok === false ? { ...removed, doubt: checked.error, omissions: [] } : removed;
  const whyUnknown = read.ok ? "the commit after the target has changed none of these tables" : read.error;
  const lines = [
    ...(exact === null ? [`The transaction is not known: ${whyUnknown}.`] : []),
    ...(doubt === undefined
      ? []
      : [`The transaction cannot be undone exactly: ${doubt.replace(/\s+/g, " ")}.`]),
  ];
  if (load !== null) {
    const transaction = commit && { xid: commit.xid, removedFiles: commit.of("remove") };
    const line = lineFor("load.sh", loadScript(context, load, transaction), live.name);
    const what =
      exact === null ? "the dropped table as it was at the target" : "what the transaction removed";
    lines.push(
      ...(await subscriberWarning(live, load).catch((error: Error) => [
        `Warning: whether the load would stop a subscriber is not known: ${error.message}.`,
      ])),
      `To bring back ${what} (after an error, nothing has changed):`,
      ...(await unlessUnsafe(copy, load, line)),
      ...listOf("Rows that the transaction inserted stay. This comes back:", load.contents),
    );
  }
  lines.push(...listOf("Not brought back:", omissions));
  const schema = `guacamole_old_${context.token}`;
  if (oldRows.length === 0) return [...lines, ...offerDump(copy)];
  return [
    ...lines,
    `To copy the old rows into side tables in the schema ${schema}, which only a superuser can read:`,
    lineFor("side-tables.sh", sideTablesScript(context, schema, oldRows), live.name),
  ];
}

function offerDump({ server, name }: QueriedDatabase): string[] {
  const words = clientWords(server, "pg_dump", name, "-t", "TABLE");
  return ["To dump a table:", `  ${shellCommand([...SUDO, ...words])}`];
}

async function subscriberWarning(live: QueriedDatabase, { tables }: Load): Promise<readonly string[]> {
  const republished = await republishedTables(live, tables);
  if (republished.length === 0) return [];
  const heading =
    "Warning: subscribers may still have the old rows of these tables. The load would stop them on a duplicate key, or double the rows. First delete those rows on each subscriber:";
  const slots = await subscriberSlots(live);
  return [...listOf(heading, republished), ...listOf("This database has subscribers on these slots:", slots)];
}

async function offerDatabase(offering: Offering): Promise<string[]> {
  const { copy, live, dump, context, lineFor } = offering;
  const interimName = `guacamole_restored_${context.token}`;
  // The dump gets the interim name from the copy, because `pg_restore` cannot rename a database.
  const [helper, name] = [await otherDatabaseOf(copy.server, copy.name), quoteSqlIdentifier(copy.name)];
  await runScriptIn(copy.server, helper, `ALTER DATABASE ${name} RENAME TO ${interimName}`);
  const entries = await dump.take(interimName).catch((error: Error) => error);
  await runScriptIn(copy.server, helper, `ALTER DATABASE ${interimName} RENAME TO ${name}`);
  if (entries instanceof Error) throw entries;
  const { load, omissions } = await removedWithDatabase(offering, entries);
  const checked = await checkComputed(copy, defined(load, "a database is always loaded"));
  if (!checked.ok) throw new Error(checked.error);
  const whole = checked.value;
  const otherDatabase = await otherDatabaseOf(live.server, copy.name);
  const script = databaseScript(context, whole, {
    ...{ name: copy.name, interimName, otherDatabase, creation: await dump.creationOf(entries) },
    largeObjectsDump: shellCommand(
      clientWords(copy.server, "pg_dump", copy.name, "--role=postgres", "-abT", "*.*"),
    ),
  });
  return [
    `To bring the database back (after an error, drop the incomplete ${interimName} before you repeat it):`,
    ...(await unlessUnsafe(copy, whole, lineFor("load.sh", script, otherDatabase))),
    ...listOf("Not brought back:", omissions),
  ];
}

/** Turns the line into a comment if the load would run a user's code as the superuser, who owns a table. */
async function unlessUnsafe(copy: QueriedDatabase, { tables }: Load, line: string): Promise<string[]> {
  const code = await copy.rows<{ name: string }>(usersCodeQuery(tables.map(({ oid }) => oid)));
  const heading =
    "A superuser's table would run this code of other roles. Remove the # only if you trust it:";
  return code.length === 0
    ? [line]
    : [
        ...listOf(
          heading,
          code.map(({ name }) => name),
        ),
        `  #${line}`,
      ];
}

/** Returns a database that admits sessions, because a session cannot rename its own database. */
async function otherDatabaseOf(server: QueriedServer, database: string): Promise<string> {
  const query = `SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2
    AND datname <> ${quoteSqlLiteral(database)} ORDER BY datname <> 'postgres', oid LIMIT 1`;
  return (await rowsOf<{ datname: string }>(server, query))[0]?.datname ?? "template1";
}

function listOf(heading: string, items: readonly string[]): readonly string[] {
  const rest = items.length > LISTED_MAX ? [`and ${items.length - LISTED_MAX} more`] : [];
  const lines = [...items.slice(0, LISTED_MAX), ...rest].map((each) => `  - ${each}`);
  return lines.length === 0 ? [] : [heading, ...lines];
}

/** Returns the command that runs one of PostgreSQL's client programs as the superuser. */
function clientWords(
  { socket, binDirectory }: QueriedServer,
  program: string,
  database: string,
  ...extraArguments: readonly string[]
) {
  // libpq would interpret a database name that contains an equals sign as a connection string.
  const name = /^\w+$/.test(database) ? database : `dbname=${quoteConninfoValue(database)}`;
  const place = ["-h", `${socket?.directory}`, "-p", `${socket?.port}`];
  return [`${binDirectory}/${program}`, ...place, "-U", "postgres", "-d", name, ...extraArguments];
}
