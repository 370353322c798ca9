/**
 * Finds out which parameters the libraries of a configuration define, by asking a temporary PostgreSQL that
 * has loaded these libraries.
 *
 * The running server cannot be asked: it cannot load a library that must be preloaded, and a faulty library
 * could crash it. `postgres -C` loads the preloaded libraries, but suppresses their warnings and cannot list
 * parameters. So a single-user server is started on a new, empty data directory. Since PostgreSQL 15 a
 * single-user server preloads libraries too, and it starts no background workers.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { LibraryAnswer } from "../../cluster/parameters/server-settings.ts";
import type { ProgramOutput } from "../../system/program.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import { runScratch, type ScratchSettings } from "../scratch-server.ts";
import { programSessionSettings } from "../session-settings.ts";
import { createEmptyData } from "./dry-start.ts";
import { renderPostgresqlConf } from "./render-config.ts";
import { LIBRARY_PREFIXES } from "./settings-query.ts";
import { type ConfigTest, failureMessagesOf } from "./validate-config.ts";

/**
 * The time limit for querying the libraries. It counts from the request, so it includes the wait behind other
 * configuration tests. This limit plus the limit of one more configuration test is less than the time that
 * the member waits for the answer.
 */
export const LIBRARIES_DEADLINE_MS = 15_000;

const SMALL_SERVER_SETTINGS: ScratchSettings = {
  // Null keeps the configured value, because the ranges of a library's parameters may depend on
  // `max_worker_processes`.
  max_worker_processes: null,
  max_locks_per_transaction: "10",
  min_dynamic_shared_memory: "0",
  fsync: "off",
  default_tablespace: "",
  default_table_access_method: "heap",
};

/**
 * Returns the SQL statements that look up the parameters `names`.
 *
 * PostGIS, pgvector and the procedural languages define their parameters only when a session first loads
 * them, and no catalog says which library defines which parameter. So the statements load every library whose
 * file contains one of the unknown names. A library that must be preloaded either refuses to load, or defines
 * nothing.
 */
const parameterLookupStatements = (names: readonly string[]) => [
  `CREATE TABLE public.preloaded AS SELECT ${LIBRARY_PREFIXES} AS prefixes`,
  `CREATE TABLE public.asked AS SELECT json_array_elements_text(${quoteSqlLiteral(JSON.stringify(names))}) AS name`,
  `CREATE TABLE public.holders AS
    WITH missing AS (SELECT name FROM public.asked EXCEPT SELECT lower(name) FROM pg_settings),
    files AS MATERIALIZED (
      SELECT left(file, -3) AS library, pg_read_binary_file(setting || '/' || file, 0, 100000000, true) AS content
      FROM pg_config, pg_ls_dir(setting) AS file WHERE name = 'PKGLIBDIR' AND file LIKE '%.so' AND EXISTS (SELECT FROM missing))
    SELECT name, library FROM missing JOIN files ON position(textsend(name) || decode('00', 'hex') IN content) > 0`,
  `DO $$ DECLARE each text; BEGIN FOR each IN SELECT DISTINCT library FROM public.holders LOOP
    BEGIN EXECUTE format('LOAD %L', '$libdir/' || each); EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $$`,
  `SELECT encode(textsend(json_build_object(
    'settings', (SELECT coalesce(json_agg(json_build_object('name', name, 'unit', unit, 'type', vartype, 'context', context,
        'min', min_val, 'max', max_val, 'choices', enumvals)), '[]')
      FROM pg_settings WHERE lower(name) IN (SELECT name FROM public.asked)),
    'prefixes', (SELECT prefixes FROM public.preloaded),
    'rejected', ARRAY(SELECT lower(name) FROM pg_file_settings WHERE error IS NOT NULL AND name LIKE '%.%'),
    'unloaded', (SELECT coalesce(json_object_agg(name, library), '{}') FROM public.holders))::text), 'hex') AS found`,
];

/**
 * Starts the single-user server and returns what it knows about the parameters. On failure, the error says
 * why there is no answer.
 * @param names parameter names in lower case.
 */
export async function lookUpExtensionParameters(
  test: ConfigTest,
  names: readonly string[],
  signal: AbortSignal,
): Promise<Result<LibraryAnswer, string>> {
  const sql = parameterLookupStatements(names)
    .map((each) => each.replaceAll("\n", " "))
    .join("\n");
  const queryRun = await queryOnEmptyData(test, SMALL_SERVER_SETTINGS, sql, signal);
  if (!queryRun.ok) return queryRun;
  const answerHex = /found = "(\w+)"/.exec(queryRun.value.stdout)?.[1];
  if (answerHex === undefined) return err(failureMessagesOf(queryRun.value.stderr));
  return ok(parseJson(Buffer.from(answerHex, "hex").toString()) as LibraryAnswer);
}

/** Runs SQL in a single-user server with the configuration under test, on empty data that is then removed. */
export async function queryOnEmptyData(
  { binDirectory, settings, places, trialDirectory: dataDirectory }: Omit<ConfigTest, "started">,
  overrides: ScratchSettings,
  sql: string,
  signal: AbortSignal,
): Promise<Result<ProgramOutput, string>> {
  try {
    const initdbRun = await createEmptyData(binDirectory, dataDirectory, { signal });
    if (!initdbRun.ok) return err(initdbRun.error.message);
    const configFile = join(dataDirectory, "postgresql.conf");
    writeFileSync(configFile, renderPostgresqlConf(settings, places), { mode: 0o600 });
    const serverSettings = { ...programSessionSettings(places.major), ...overrides };
    const run = await runScratch({ binDirectory, dataDirectory, settings: serverSettings, signal }, sql);
    return run.ok ? run : err(failureMessagesOf(run.error.stderr) || run.error.message);
  } finally {
    rmSync(dataDirectory, { recursive: true, force: true });
  }
}
