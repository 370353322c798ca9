/**
 * Checks a restore test's copy of a backup for damage. The copy is discarded afterwards. Each check returns
 * what it has verified or skipped, or else it throws. Only evidence of damage is thrown as a `BackupFault`.
 *
 * The errors name only files and relations. A server's messages may quote rows, so they go only to a log file
 * on this host. The superuser reads only catalogs, and tables are read by the role of `copy-reader.ts`.
 */

import { appendFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../base/nesting.ts";
import type { RestoreTestCheck } from "../../cluster/backup/backups-spec.ts";
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import { SUPERUSER } from "../../cluster/roles/check-role.ts";
import { readTail } from "../../disk/read-part.ts";
import { type ProgramFailure, type ProgramOptions, runProgram } from "../../system/program.ts";
import { type PsqlResult, psql, type SuperuserSession, superuserEnvironment } from "../psql.ts";
import { BackupFault, isChangedFileError, isDataDamageError } from "./backup-fault.ts";
import { createReaderScript, grantReaderScript, newReaderName } from "./copy-reader.ts";
import { type IsolatedServerOptions, startIsolatedServer } from "./recover-backup.ts";
import { verifyFiles } from "./verify-files.ts";

/** A copy that is being checked, with the callback to which the checks report their progress. */
export interface CheckedCopy extends IsolatedServerOptions {
  readonly major: number;
  readonly onProgress: (text: string) => void;
}

/** The result of one check that has not failed, as a clause for the restore test's message. */
export type CheckOutcome = { readonly passed: string } | { readonly skipped: string };

type Settings = Readonly<Record<string, string>>;

const PORT = 5432;
const ITEMS_LISTED_MAX = 3;
const REPORT_LINES_MAX = 1_000;
const LOG_BYTES_MAX = 4 * 2 ** 20;
const INSUFFICIENT_PRIVILEGE = "42501";
const CLUSTER_DAMAGE_REMEDY =
  "The cluster's own data may have the same damage: check it on each member, repair it, and make a new backup";

/** The settings of the server that runs on the copy. `fsync` is off, so that no commit waits for the disk. */
export const COPY_SERVER_SETTINGS = {
  port: String(PORT),
  unix_socket_permissions: "0700",
  fsync: "off",
  log_min_error_statement: "panic",
  // The log must show the SQLSTATE of each error, because `pg_amcheck` does not print it.
  log_line_prefix: "%m %e ",
  // These two settings keep the cluster's values, unlike during the recovery, because index expressions and
  // the user's queries may depend on them.
  timezone: null,
  datestyle: null,
};

/**
 * Returns the session settings that any role may request at login. They override what `ALTER DATABASE` and
 * `ALTER ROLE` have set.
 */
function unprivilegedSettings(major: number): Settings {
  return {
    role: "none",
    default_transaction_read_only: "off",
    statement_timeout: "0",
    lock_timeout: "0",
    idle_session_timeout: "0",
    idle_in_transaction_session_timeout: "0",
    maintenance_work_mem: "64MB",
    ...(major < 17 ? {} : { transaction_timeout: "0" }),
  };
}

/**
 * Returns the session settings that only a superuser may set. With `session_replication_role = replica`, only
 * the event triggers that are enabled for replicas fire.
 */
function privilegedSettings(major: number): Settings {
  return {
    session_replication_role: "replica",
    lc_messages: "C",
    log_min_messages: "warning",
    log_error_verbosity: "default",
    ignore_checksum_failure: "off",
    zero_damaged_pages: "off",
    ...(major < 17 ? {} : { event_triggers: "off" }),
  };
}

/** Returns the path of the log file that has all output of the server and of `pg_amcheck`. */
export function checksLogOf(workDirectory: string): string {
  return join(workDirectory, "checks.log");
}

function runOnCopy(
  copy: CheckedCopy,
  [program = "", ...args]: readonly string[],
  extraOptions: ProgramOptions = {},
) {
  const command = [join(copy.binDirectory, program), ...args];
  return runProgram({
    command,
    directory: copy.dataDirectory,
    signal: copy.signal,
    isBackground: true,
    ...extraOptions,
  });
}

const isProgramMissing = ({ binDirectory }: Pick<CheckedCopy, "binDirectory">, program: string) =>
  !existsSync(join(binDirectory, program));

/** Joins the first few distinct items of a list for a message. */
function formatFirstFew(items: readonly string[]): string {
  const distinct = [...new Set(items)];
  return `${distinct.slice(0, ITEMS_LISTED_MAX).join("; ")}${distinct.length > ITEMS_LISTED_MAX ? "; and more" : ""}`;
}

/** Verifies the copy's files against the manifest of `pg_basebackup`. Call it before the recovery. */
export async function checkFiles(
  copy: Pick<CheckedCopy, "binDirectory" | "dataDirectory" | "signal">,
): Promise<CheckOutcome> {
  if (isProgramMissing(copy, "pg_verifybackup"))
    return { skipped: "files (pg_verifybackup is not installed)" };
  const { binDirectory, dataDirectory, signal } = copy;
  let hasChangedFile = false;
  const damage = await verifyFiles({
    binDirectory,
    copy: dataDirectory,
    options: ["--quiet"],
    signal,
    isBackground: true,
    onDataError(message) {
      hasChangedFile ||= isChangedFileError(message);
    },
  });
  if (damage === null) return { passed: "files by pg_verifybackup" };
  if (!hasChangedFile) throw new Error(`pg_verifybackup failed: ${damage}`);
  throw new BackupFault(
    "files",
    `the backup's files do not match its manifest: ${damage}. Check its storage, and make a new one with 'guacamole backup create'`,
  );
}

/** Verifies the page checksums with `pg_checksums`. The copy's server must be shut down. */
export async function checkPages(copy: CheckedCopy): Promise<CheckOutcome> {
  if (isProgramMissing(copy, "pg_checksums"))
    return { skipped: "page checksums (pg_checksums is not installed)" };
  const badBlocks: string[] = [];
  const result = await runOnCopy(copy, ["pg_checksums", "--check", "--progress", "--pgdata=."], {
    onErrorLine(line) {
      const [, file, block] = /verification failed in file "(?:\.\/)?(.*)", block (\d+)/.exec(line) ?? [];
      const [, percent] = /\((\d+)%\) computed/.exec(line) ?? [];
      if (file !== undefined && badBlocks.length <= ITEMS_LISTED_MAX)
        badBlocks.push(`block ${block} of ${file}`);
      if (percent !== undefined) copy.onProgress(`page checksums: ${percent}%`);
    },
  });
  if (result.ok) return { passed: "page checksums" };
  if (result.error.stderr.includes("data checksums are not enabled"))
    return { skipped: "page checksums (the cluster has none)" };
  // This error is damage too: it means that a file ends in the middle of a page.
  const [, truncatedBlock] =
    /could not read (block \d+ in file ".*"): read \d+ of/.exec(result.error.stderr) ?? [];
  if (truncatedBlock !== undefined) badBlocks.push(truncatedBlock);
  if (badBlocks.length === 0) throw new Error(result.error.message);
  throw new BackupFault(
    "contents",
    `a page does not match its checksum: ${formatFirstFew(badBlocks)}. ${CLUSTER_DAMAGE_REMEDY}`,
  );
}

/**
 * Starts a server on the recovered copy, and checks its tables, its indexes and the user's queries. The
 * server is isolated as it was during the recovery, and only this system user can reach its socket.
 */
export async function checkContents(
  copy: CheckedCopy,
  checks: readonly RestoreTestCheck[],
): Promise<readonly CheckOutcome[]> {
  const logFile = checksLogOf(copy.workDirectory);
  const reader = newReaderName();
  await using server = startIsolatedServer(copy, {
    hba: `local all ${SUPERUSER},${reader} trust`,
    logFile,
    settings: COPY_SERVER_SETTINGS,
  });
  const isReady = await server.untilReady(copy.clock);
  copy.signal.throwIfAborted();
  if (!isReady)
    throw faultOrPlainError(
      (await loggedDamageErrors(copy)).size > 0,
      `PostgreSQL does not start with the recovered data; ${logFile} says why`,
    );
  const databases = await listDatabases(copy);
  for (const database of databases) await runScriptOrThrow(copy, database, ROLLBACK_PREPARED_SQL);
  const relations = await checkRelations(copy, databases);
  await createReaderRole(copy, databases, reader);
  if ("passed" in relations)
    for (const database of databases) await compareHeapAndIndexRowCounts(copy, database, reader);
  const halfDropped = await runScriptOrThrow(copy, databases[0] ?? "", HALF_DROPPED_QUERY);
  const findings = [
    relations,
    ...halfDropped.map((name) => ({ skipped: `database ${name} (it is half dropped)` })),
  ];
  if (checks.length === 0) return findings;
  return [...findings, await checkQueries(copy, databases, checks, reader)];
}

/** Returns a `BackupFault` if there is evidence of damage, and otherwise a plain error. */
function faultOrPlainError(isFault: boolean, message: string): Error {
  return isFault ? new BackupFault("contents", message) : new Error(message);
}

/** Returns the first line of each error about damaged data in the server's log. */
async function loggedDamageErrors({ workDirectory }: CheckedCopy): Promise<ReadonlySet<string>> {
  const log = (await readTail(checksLogOf(workDirectory), LOG_BYTES_MAX))?.toString() ?? "";
  const errors = [...log.matchAll(/^\S+ \S+ UTC (\w{5}) ((?:ERROR|FATAL|PANIC): .*)$/gm)];
  return new Set(
    errors.flatMap(([, code = "", message = ""]) => (isDataDamageError(code, message) ? [message] : [])),
  );
}

function sessionOf({ workDirectory: directory, major }: CheckedCopy, user: string): SuperuserSession {
  // The superuser's `search_path` is fixed, because a database's owner may have put functions and operators
  // on the database's own path that override PostgreSQL's.
  const superuserSettings =
    user === SUPERUSER ? { ...privilegedSettings(major), search_path: "pg_catalog" } : {};
  const settings = { ...unprivilegedSettings(major), ...superuserSettings };
  return { kind: "superuser", socket: { directory, port: PORT }, user, settings };
}

const UTF8_ENVIRONMENT = { PGCLIENTENCODING: "UTF8" };

/**
 * Returns an SQL expression for a text. The text is encoded in hexadecimal, so that `psql` finds nothing in
 * it to interpret.
 */
function hexLiteral(text: string): string {
  return `pg_catalog.convert_from(pg_catalog.decode('${Buffer.from(text).toString("hex")}', 'hex'), 'UTF8')`;
}

/** Runs a `psql` script on the copy. For an error, `psql` prints only the SQLSTATE. */
async function runScript(
  copy: CheckedCopy,
  database: string,
  user: string,
  script: string,
): Promise<PsqlResult & { readonly lines: readonly string[] }> {
  const { binDirectory, dataDirectory: directory, signal } = copy;
  const result = await psql({
    ...{ binDirectory, directory, signal, environment: UTF8_ENVIRONMENT, isBackground: true },
    session: { ...sessionOf(copy, user), database },
    script: `\\set VERBOSITY sqlstate\n${script}`,
  });
  signal.throwIfAborted();
  return { ...result, lines: (result.ok ? result.value : result.error).lines };
}

const sqlstateOf = ({ stderr }: ProgramFailure) =>
  /(?:ERROR|FATAL): {2}([0-9A-Z]{5})$/m.exec(stderr)?.[1] ?? null;

function describeFailure(copy: CheckedCopy, failure: ProgramFailure): string {
  // Without any error output, `psql` did not run at all.
  if (failure.stderr === "") return `failed (${failure.message})`;
  const code = sqlstateOf(failure);
  return `failed${code === null ? "" : ` with SQLSTATE ${code}`} (${checksLogOf(copy.workDirectory)} has the error)`;
}

async function runScriptOrThrow(
  copy: CheckedCopy,
  database: string,
  script: string,
): Promise<readonly string[]> {
  const result = await runScript(copy, database, SUPERUSER, script);
  if (result.ok) return result.lines;
  throw faultOrPlainError(
    (await loggedDamageErrors(copy)).size > 0,
    `a query of the catalog in database "${database}" ${describeFailure(copy, result.error)}`,
  );
}

/**
 * Lists the databases that accept connections. A `datconnlimit` of -2 means that a database is half dropped.
 */
const DATABASES_QUERY = "SELECT to_json(datname) FROM pg_database WHERE datallowconn AND datconnlimit <> -2";
const HALF_DROPPED_QUERY = "SELECT to_json(datname) FROM pg_database WHERE datconnlimit = -2";

/**
 * Rolls back the prepared transactions of the current database, which would otherwise hold their locks for
 * ever.
 */
export const ROLLBACK_PREPARED_SQL = `
  SELECT format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts WHERE database = current_database() \\gexec`;

/**
 * Moves an installed `amcheck` extension into `pg_catalog`, and updates it. `pg_amcheck` calls the
 * extension's functions with arguments that need a cast, so it would prefer a function of the same name that
 * somebody else has created in the extension's schema. It also fails with a version of the extension from
 * before PostgreSQL 14.
 */
const PREPARE_AMCHECK_SQL = `
  SELECT 'ALTER EXTENSION amcheck SET SCHEMA pg_catalog', 'ALTER EXTENSION amcheck UPDATE'
  FROM pg_extension WHERE extname = 'amcheck' \\gexec`;

async function listDatabases(copy: CheckedCopy): Promise<readonly string[]> {
  const [preferredDatabase, fallbackDatabase] = REWIND_DATABASES;
  const lines = await runScriptOrThrow(copy, preferredDatabase, DATABASES_QUERY).catch(() =>
    runScriptOrThrow(copy, fallbackDatabase, DATABASES_QUERY),
  );
  return lines.map((line) => String(parseJson(line)));
}

/** Creates the role that reads the tables, and grants it access in each database. */
async function createReaderRole(
  copy: CheckedCopy,
  databases: readonly string[],
  reader: string,
): Promise<void> {
  await runScriptOrThrow(copy, databases[0] ?? "", createReaderScript(reader));
  const admission = grantReaderScript(reader, privilegedSettings(copy.major));
  for (const database of databases) await runScriptOrThrow(copy, database, admission);
}

/**
 * Checks all tables and indexes with `pg_amcheck`. The superuser can run it, because `amcheck` evaluates an
 * index's expressions as the owner of its table.
 */
async function checkRelations(copy: CheckedCopy, databases: readonly string[]): Promise<CheckOutcome> {
  const subject = "tables and indexes";
  if (isProgramMissing(copy, "pg_amcheck")) return { skipped: `${subject} (pg_amcheck is not installed)` };
  const availabilityQuery = "SELECT name FROM pg_available_extensions WHERE name = 'amcheck'";
  if ((await runScriptOrThrow(copy, databases[0] ?? "", availabilityQuery)).length === 0)
    return { skipped: `${subject} (the extension amcheck is not installed)` };
  for (const database of databases) await runScriptOrThrow(copy, database, PREPARE_AMCHECK_SQL);
  const report: string[] = [];
  const args = ["--all", "--install-missing", "--heapallindexed", "--progress", "--no-password"];
  const result = await runOnCopy(copy, ["pg_amcheck", ...args], {
    environment: { ...superuserEnvironment(sessionOf(copy, SUPERUSER)), ...UTF8_ENVIRONMENT },
    onOutputLine(line) {
      if (report.length < REPORT_LINES_MAX) report.push(line);
    },
    onErrorLine(line) {
      const [, relations, percent] = /^ *(\d+\/\d+) relations.* pages \((\d+)%\)/.exec(line) ?? [];
      if (percent !== undefined)
        copy.onProgress(`pg_amcheck: ${relations} relations, ${percent}% of the pages`);
    },
  });
  copy.signal.throwIfAborted();
  if (result.ok) return { passed: `${subject} of ${databases.length} databases by pg_amcheck` };
  const damage = await loggedDamageErrors(copy);
  appendFileSync(checksLogOf(copy.workDirectory), `${[...report, result.error.message].join("\n")}\n`);
  const logHint = `${checksLogOf(copy.workDirectory)} has its report`;
  // A line about damage in a table names the block. Any other line reports an error of the server, whose text
  // follows on the next line.
  const damagedRelations = report.flatMap((line, at) => {
    const [, name, block] = /^(?:heap table|btree index) "(.*)"(, block \d+[\w, ]*)?:$/.exec(line) ?? [];
    return name !== undefined && (block !== undefined || damage.has(report[at + 1]?.trim() ?? ""))
      ? [name]
      : [];
  });
  if (damagedRelations.length === 0 && damage.size === 0)
    throw new Error(`pg_amcheck could not check everything, and has found no damage; ${logHint}`);
  const found = await describeRelationFiles(
    copy,
    databases,
    [...new Set(damagedRelations)].slice(0, ITEMS_LISTED_MAX + 1),
  );
  throw new BackupFault(
    "contents",
    `pg_amcheck reports ${formatFirstFew(found) || "damage"}; ${logHint}. ${CLUSTER_DAMAGE_REMEDY}`,
  );
}

/**
 * Counts the rows of each table that has a B-tree index on all its rows. For each table it prints one line
 * with the OID and the rows that a sequential scan finds, and one line with the rows that an index scan
 * finds.
 */
const COUNT_HEAP_AND_INDEX_ROWS_SQL = `
  SET search_path = pg_catalog;
  SET client_encoding = SQL_ASCII;
  SET jit = off;
  SET enable_bitmapscan = off;
  SET enable_indexonlyscan = on;
  SELECT
    format('SET enable_seqscan = on; SET enable_indexscan = off; SELECT %s, count(*) FROM ONLY %s', t.oid, t.oid::regclass),
    format('SET enable_seqscan = off; SET enable_indexscan = on; SELECT count(*) FROM ONLY %s', t.oid::regclass)
  FROM pg_class t JOIN pg_am a ON a.oid = t.relam
  WHERE amname = 'heap' AND relkind IN ('r', 'm', 't') AND relispopulated AND relpersistence <> 't' AND t.oid IN (
    SELECT indrelid FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_am b ON b.oid = i.relam
    WHERE b.amname = 'btree' AND indisvalid AND indpred IS NULL) \\gexec`;

/**
 * Compares each table's row count with that of its index. `pg_amcheck` only checks that a table's rows are in
 * its indexes, so it passes a table that has lost its last pages. The index still has the rows of those
 * pages. An index-only scan counts them if the visibility map shows the page as all-visible, and otherwise
 * fails to read the page.
 */
async function compareHeapAndIndexRowCounts(
  copy: CheckedCopy,
  database: string,
  reader: string,
): Promise<void> {
  copy.onProgress(`counting the rows of tables and indexes in database "${database}"`);
  const result = await runScript(copy, database, reader, COUNT_HEAP_AND_INDEX_ROWS_SQL);
  const isDamaged = !result.ok && (await loggedDamageErrors(copy)).size > 0;
  const mismatchedOids = result.lines.flatMap((line, at) => {
    const [, oid, rows] = /^(\d+)\|(\d+)$/.exec(line) ?? [];
    const indexedRows = result.lines[at + 1];
    return oid !== undefined && (indexedRows === undefined ? isDamaged : indexedRows !== rows) ? [oid] : [];
  });
  if (mismatchedOids.length > 0) {
    const query = `
      SELECT format('%s in file %s', oid::regclass, pg_relation_filepath(oid)) FROM pg_class WHERE oid IN (${mismatchedOids.join()})`;
    const tables = formatFirstFew(await runScriptOrThrow(copy, database, query));
    throw new BackupFault(
      "contents",
      `a table lacks rows that its index has, in database "${database}": ${tables}. ${CLUSTER_DAMAGE_REMEDY}`,
    );
  }
  if (!result.ok)
    throw faultOrPlainError(
      isDamaged,
      `counting the rows in database "${database}" ${describeFailure(copy, result.error)}`,
    );
}

/**
 * Describes relations with their files.
 * @param names each in the form `database.schema.relation`. Only names that the catalog has are returned,
 * because a line of a quoted row may look like such a name.
 */
async function describeRelationFiles(
  copy: CheckedCopy,
  databases: readonly string[],
  names: readonly string[],
): Promise<readonly string[]> {
  const found: string[] = [];
  for (const name of names)
    for (const database of databases.filter((each) => name.startsWith(`${each}.`))) {
      const query = `
        SELECT pg_catalog.pg_relation_filepath(c.oid)
        FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
        WHERE nspname || '.' || relname = ${hexLiteral(name.slice(database.length + 1))}`;
      const { lines } = await runScript(copy, database, SUPERUSER, query);
      found.push(...lines.map((file) => `"${name}" in file ${file}`));
    }
  return found;
}

/**
 * Wraps a user's query in a script that evaluates the result inside the server, so that no row leaves the
 * server. The script's cursor accepts only a single statement that returns rows.
 */
function verdictScript(sql: string): string {
  return `
    SET default_transaction_read_only = on;
    DO $$
    DECLARE item record; verdict text := 'returned no row'; is_seen boolean := false;
    BEGIN
      FOR item IN EXECUTE ${hexLiteral(sql)} LOOP
        IF is_seen THEN verdict := 'returned more than one row'; EXIT; END IF;
        is_seen := true;
        SELECT CASE
          WHEN count(*) <> 1 THEN 'did not return exactly one column'
          WHEN min(value::text) = 'true' THEN 'true'
          WHEN min(value::text) IN ('false', 'null') THEN 'returned ' || min(value::text)
          ELSE 'returned no boolean' END
        INTO verdict FROM pg_catalog.json_each(pg_catalog.row_to_json(item));
      END LOOP;
      PERFORM pg_catalog.set_config('guacamole.verdict', verdict, false);
    END $$;
    SHOW guacamole.verdict;`;
}

/**
 * Matches every text that `verdictScript` can produce. Any other text comes from functions on the database's
 * own `search_path`, and may contain rows.
 */
const VERDICT_PATTERN =
  /^(?:true|returned (?:false|null|no row|no boolean|more than one row)|did not return exactly one column)$/;

/**
 * Runs the user's queries. A failing query is never recorded as a fault of the backup. The copy is recovered
 * to the present, so a row that was deleted by mistake is missing in the copy although the backup has it.
 */
async function checkQueries(
  copy: CheckedCopy,
  databases: readonly string[],
  checks: readonly RestoreTestCheck[],
  reader: string,
): Promise<CheckOutcome> {
  const failed: string[] = [];
  for (const [at, check] of checks.entries()) {
    copy.onProgress(`query ${at + 1} of ${checks.length}`);
    const why = databases.includes(check.database)
      ? await whyUserQueryFails(copy, check, reader)
      : "did not run: the copy has no such database that allows connections";
    if (why !== null) failed.push(`query ${at + 1} in database "${check.database}" ${why}`);
  }
  if (failed.length === 0) return { passed: checks.length === 1 ? "1 query" : `${checks.length} queries` };
  throw new Error(
    `${formatFirstFew(failed)}. Run it on the primary: if it is not true there either, fix the data or backups.rehearsal.checks in the spec`,
  );
}

async function whyUserQueryFails(
  copy: CheckedCopy,
  { database, sql }: RestoreTestCheck,
  reader: string,
): Promise<string | null> {
  const result = await runScript(copy, database, reader, verdictScript(sql));
  if (result.ok) {
    const why = VERDICT_PATTERN.exec(result.lines.at(-1) ?? "")?.[0] ?? "returned nothing";
    return why === "true" ? null : why;
  }
  const roleHint =
    sqlstateOf(result.error) === INSUFFICIENT_PRIVILEGE ? ": it runs as a role that only reads" : "";
  return `${describeFailure(copy, result.error)}${roleHint}`;
}
