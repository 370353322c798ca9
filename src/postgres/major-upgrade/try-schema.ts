/**
 * Restores the roles and the schema of each database into a scratch server of the new major version, as
 * `pg_upgrade` will during the downtime. `pg_upgrade --check` does not test this restore. Only a statement
 * that the new major version rejects fails the test, and any other problem becomes a notice.
 */
import { readFileSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ProgramResult, runProgram } from "../../system/program.ts";
import { failureMessagesOf } from "../parameters/validate-config.ts";
import { psql, type SuperuserSession, superuserEnvironment } from "../psql.ts";
import { ScratchServer } from "../scratch-server.ts";
import { programSessionSettings } from "../session-settings.ts";
import { dumpSchema } from "./dump-schema.ts";
import { initdbLike, superuserOfNewData, type UpgradeRun } from "./pg-upgrade.ts";
import { databasesOf, type LocalServer, NAMES_LISTED_MAX, superuserEnvironmentOf } from "./survey-server.ts";

export interface SchemaTest {
  /** The parent of this run's new data directory is created for the test, and removed afterwards. */
  readonly run: UpgradeRun;
  readonly server: LocalServer;
  /** Whether code that belongs to non-superuser roles may run as the superuser. */
  readonly mayRunCode: boolean;
  readonly clock: Clock;
}

class SchemaRefused extends Error {}

const MESSAGE_CHARACTERS_MAX = 300;
const ATTEMPTS_MAX = 3;
/**
 * The SQLSTATEs that come from the host and say nothing about the schema: connection failures, deadlocks,
 * lack of resources, operator intervention, system errors, and a database in use.
 */
const HOST_ERROR_CODES = /^(?:08|40|53|57|58|55006)/;

/**
 * These settings override whatever is set for a role or a database, so that errors are logged in English, and
 * no table is created in a tablespace.
 */
const SESSION_SETTINGS = {
  log_min_messages: "error",
  log_min_error_statement: "error",
  log_error_verbosity: "default",
  lc_messages: "C",
  default_tablespace: "",
};

/**
 * Tests the schema on the new major version. A rejection fails the test only if a second attempt repeats it.
 * `pg_dump` reads some definitions outside its snapshot, and the roles and databases are dumped one after the
 * other, so a concurrent migration can produce an inconsistent dump.
 *
 * @returns sentences that say what was tested and what was not.
 * @throws {Error} with a message for the operator, if the new major version rejects the schema.
 */
export async function testSchema(schemaTest: SchemaTest): Promise<readonly string[]> {
  const { made, program } = schemaTest.run;
  const testDirectory = dirname(made.dataDirectory);
  const refusals: string[] = [];
  while (true) {
    try {
      // The directory is private, because the dumps contain the passwords of subscriptions and of user
      // mappings.
      await mkdir(testDirectory, { mode: 0o700 });
      return await testSchemaOnce(testDirectory, schemaTest);
    } catch (error) {
      const why = messageOf(error);
      if (program.signal.aborted || refusals.includes(why)) throw error;
      if (error instanceof SchemaRefused && refusals.push(why) < ATTEMPTS_MAX) continue;
      const cause =
        error instanceof SchemaRefused ? "the schema changed during every attempt" : excerptOf(why);
      return [
        `the schema could not be tested on PostgreSQL ${made.programs.major}, so pg_upgrade may still refuse it: ${cause}`,
      ];
    } finally {
      await rm(testDirectory, { recursive: true, force: true });
    }
  }
}

async function testSchemaOnce(testDirectory: string, schemaTest: SchemaTest): Promise<readonly string[]> {
  const { run, server, mayRunCode, clock } = schemaTest;
  const { binDirectory, major } = run.made.programs;
  const [file, logFile] = [join(testDirectory, "dump"), join(testDirectory, "log")];
  const port = server.port === 50_432 ? 50_433 : 50_432;
  await initdbLike(run, server, { hasChecksums: false, walSegmentBytes: 16 * 2 ** 20 }, null);
  await using scratch = startScratchServer(run, port, logFile);
  if (!(await scratch.untilReady(clock))) throw new Error(failureMessagesOf(readFileSync(logFile, "utf8")));
  const user = superuserOfNewData(run);
  const session: SuperuserSession = {
    kind: "superuser",
    user,
    database: "postgres",
    socket: { directory: run.workDirectory, port },
    settings: { ...programSessionSettings(major), ...SESSION_SETTINGS },
  };
  const runTool = (name: string, args: readonly string[], options: object) =>
    runProgram({ command: [join(binDirectory, name), "--no-password", ...args], ...options, ...run.program });

  // Only the roles are dumped, because a restored tablespace would be created in the directory of the real
  // tablespace.
  const roleOptions = ["--roles-only", "--no-role-passwords", "--binary-upgrade", "--quote-all-identifiers"];
  // `pg_dumpall` creates every role but its current one, which must be the one that the scratch server has.
  const dumped = await runTool(
    "pg_dumpall",
    [...roleOptions, `--role=${user}`, "--no-sync", `--file=${file}`],
    {
      environment: superuserEnvironmentOf(server),
    },
  );
  if (!dumped.ok) throw new Error(dumped.error.message);
  const restoredRoles = await psql({
    binDirectory,
    session,
    script: ["\\i dump"],
    directory: testDirectory,
    signal: run.program.signal,
  });
  if (!restoredRoles.ok) throw restoreErrorOf(run, logFile, restoredRoles, null);

  const databases = await databasesOf(server);
  const leftOut: { readonly database: string; readonly why: string }[] = [];
  for (const database of databases) {
    const dump = await dumpSchema({ run, server, database, file, mayRunCode });
    if (!dump.ok) {
      leftOut.push({ database, why: excerptOf(dump.error) });
      continue;
    }
    let entry = "an object";
    const cleanOptions = database === "template1" || database === "postgres" ? ["--clean"] : [];
    const databaseOption = `--dbname=${database === "template1" ? "postgres" : "template1"}`;
    const args = [
      ...cleanOptions,
      "--create",
      "--exit-on-error",
      "--no-tablespaces",
      "--verbose",
      databaseOption,
      file,
    ];
    const restored = await runTool("pg_restore", args, {
      environment: superuserEnvironment(session),
      onErrorLine(line: string) {
        entry = /^pg_restore: creating (.*)/.exec(line)?.[1] ?? entry;
      },
    });
    if (!restored.ok)
      throw restoreErrorOf(run, logFile, restored, `${excerptOf(entry)} in the database ${database}`);
  }
  return [
    `PostgreSQL ${major} accepts the roles, and the schema of ${databases.length - leftOut.length} of ${databases.length} databases`,
    ...[...Map.groupBy(leftOut, ({ why }) => why)].slice(0, NAMES_LISTED_MAX).map(([why, group]) => {
      const names = group.slice(0, NAMES_LISTED_MAX).map(({ database }) => database);
      return `the schema of ${names.join(", ")}${group.length > NAMES_LISTED_MAX ? " and more" : ""} was not tested: ${why}`;
    }),
  ];
}

function startScratchServer({ made, workDirectory, program }: UpgradeRun, port: number, logFile: string) {
  return new ScratchServer({
    binDirectory: made.programs.binDirectory,
    dataDirectory: made.dataDirectory,
    workDirectory: dirname(made.dataDirectory),
    name: "trial",
    configuration: `${made.configuration}max_slot_wal_keep_size = -1\n`,
    hba: "local all all trust",
    logFile,
    signal: program.signal,
    // `-b` is the binary upgrade mode, in which `pg_upgrade` runs its servers.
    commandLine: ["-b"],
    settings: {
      ...{ port: `${port}`, unix_socket_directories: workDirectory, unix_socket_permissions: "0700" },
      // The scratch server writes as little as possible, because it shares the disk with the cluster's data.
      ...{ fsync: "off", full_page_writes: "off", wal_keep_size: "0" },
      ...{ min_wal_size: "32MB", max_wal_size: "64MB" },
      log_line_prefix: "%e ",
    },
  });
}

/**
 * Returns the error for a failed restore. The SQLSTATE is read from the scratch server's log, because the
 * client programs do not print it. A statement is quoted only up to its first string literal.
 *
 * @param object a phrase for the object that was being restored. If null, the failed statement is quoted
 * instead.
 */
function restoreErrorOf(
  { made, old }: UpgradeRun,
  logFile: string,
  { error }: Extract<ProgramResult, { ok: false }>,
  object: string | null,
): Error {
  const log = readFileSync(logFile, "utf8");
  const [line, serverMessage] = /^\w{5} ERROR: +(.*?)(?: at character \d+)?$/m.exec(log) ?? [];
  if (line === undefined || serverMessage === undefined)
    return new Error(/\berror: .*/.exec(error.stderr)?.[0] ?? "the restore was ended");
  if (HOST_ERROR_CODES.test(line)) return new Error(serverMessage);
  const statement = /^\w{5} STATEMENT: +([^'\n]*)/m.exec(log)?.[1]?.trim() ?? "a role";
  const { major, version } = made.programs;
  // The column versions in `pg_attver` protect stored composite values, so the remedy must not suggest
  // removing them from the catalog.
  const remedy = serverMessage.includes('"pg_attver"')
    ? `PostgreSQL ${old.programs.version} gives each new column this option, and ${version} is too old to know it. Install the newest minor version of ${major} on every host`
    : "Change or drop it first";
  return new SchemaRefused(
    `PostgreSQL ${version} refuses ${object ?? excerptOf(statement)}: ${excerptOf(serverMessage)}. ${remedy}`,
  );
}

function excerptOf(text: string): string {
  return text.replace(/\s+/g, " ").trim().slice(0, MESSAGE_CHARACTERS_MAX);
}
