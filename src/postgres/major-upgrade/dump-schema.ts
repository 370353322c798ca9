/**
 * Dumps the schema of a database that is in use, in the same way as `pg_upgrade` will. `pg_dump` holds a lock
 * on every table until it finishes. So a second session watches the dump, which is cancelled as soon as
 * another session waits for it.
 */
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { runProgram } from "../../system/program.ts";
import { psql, type SuperuserSession, superuserEnvironment } from "../psql.ts";
import { superuserSessionSettings } from "../session-settings.ts";
import type { UpgradeRun } from "./pg-upgrade.ts";
import { CODE_AUTHORS_QUERY, type LocalServer } from "./survey-server.ts";

const APPLICATION_NAME = "guacamole-schema-trial";
const WATCH_INTERVAL_MS = 20;
const ATTEMPTS_MAX = 3;

const WHY_NOT_DUMPED: Readonly<Record<string, string>> = {
  code: "that may run code owned by non-superuser roles, which only --rehearse and the upgrade's own checks do",
  crowded:
    "pg_dump would take more than half of the server's locks. Raise max_locks_per_transaction: pg_upgrade needs a lock for each table, too",
  locked: "other sessions needed the locks that pg_dump takes, or exclusive access to the database",
};

/**
 * The watching session's first query. It prints a key of `WHY_NOT_DUMPED`, or exports its snapshot. The dump
 * uses the snapshot in which the query searched for code of other roles, so no function that is created later
 * gets into the dump.
 */
const snapshotQueryOf = (mayRunCode: boolean) => `BEGIN ISOLATION LEVEL REPEATABLE READ;
  SELECT CASE WHEN ${!mayRunCode} AND EXISTS (${CODE_AUTHORS_QUERY}) THEN 'code'
    WHEN 2 * (SELECT count(*) FROM pg_class WHERE relkind IN ('r', 'p'))
      > current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int THEN 'crowded'
    ELSE pg_export_snapshot() END;`;

/**
 * A session that drops, renames, moves or copies a database locks that database, and gives its other sessions
 * five seconds to exit. Only `pg_locks` shows that wait. Reading `pg_locks` delays other sessions, so it is
 * read only four times a second.
 */
const IS_DATABASE_LOCKED = `CASE WHEN current_setting('guacamole.tick', true) = tick THEN false
  ELSE set_config('guacamole.tick', tick, true) = tick AND EXISTS (SELECT FROM pg_locks JOIN pg_database ON objid = oid
    WHERE classid = 'pg_database'::regclass AND datname = current_database() AND mode IN ('ShareLock', 'AccessExclusiveLock')) END`;

/**
 * Checks repeatedly whether a session waits for the dump. Waits for rows are ignored, because the dump causes
 * none, and `pg_blocking_pids` is costly. Each check prints a line, so that `psql` exits when the process
 * that reads its output is gone.
 */
const BLOCKED_SESSIONS_QUERY = `SELECT pg_stat_clear_snapshot() \\; SELECT CASE WHEN ${IS_DATABASE_LOCKED} OR EXISTS (
    SELECT FROM pg_stat_activity AS waiter WHERE CASE
      WHEN wait_event_type IS DISTINCT FROM 'Lock' OR wait_event NOT IN ('relation', 'object', 'virtualxid') THEN false
      WHEN application_name = '${APPLICATION_NAME}' THEN EXISTS (SELECT FROM pg_locks WHERE pid = waiter.pid AND waitstart < clock_timestamp() - interval '2 s')
      ELSE pg_blocking_pids(pid) && ARRAY(SELECT pid FROM pg_stat_activity WHERE application_name = '${APPLICATION_NAME}') END)
  THEN 'locked' ELSE 'free' END FROM concat(floor(4 * extract(epoch FROM statement_timestamp()))) AS tick \\watch ${WATCH_INTERVAL_MS / 1_000}`;

export interface SchemaDump {
  readonly run: UpgradeRun;
  readonly server: LocalServer;
  readonly database: string;
  readonly file: string;
  /** If false, a database that contains code of non-superuser roles is not dumped. */
  readonly mayRunCode: boolean;
}

/** Dumps the schema into the file. The error is a clause that says why there is no dump. */
export async function dumpSchema(dump: SchemaDump): Promise<Result<null, string>> {
  let why = await dumpUnlessBlocking(dump);
  for (let attempt = 1; why === "locked" && attempt < ATTEMPTS_MAX; attempt++)
    why = await dumpUnlessBlocking(dump);
  return why === null ? ok(null) : err(WHY_NOT_DUMPED[why] ?? why);
}

/**
 * Makes one attempt at the dump.
 * @returns null on success. Otherwise a key of `WHY_NOT_DUMPED`, or a program's error message.
 */
async function dumpUnlessBlocking({
  run,
  server,
  database,
  file,
  mayRunCode,
}: SchemaDump): Promise<string | null> {
  const { options: _options, ...baseSettings } = superuserSessionSettings(server.major);
  const session: SuperuserSession = {
    kind: "superuser",
    socket: { directory: server.socketDirectory, port: server.port },
    database,
    // With this setting the locks are released when the client exits, even in the middle of a query.
    settings: { ...baseSettings, client_connection_check_interval: `${WATCH_INTERVAL_MS}` },
  };
  const stop = new AbortController();
  const signal = AbortSignal.any([run.program.signal, stop.signal]);
  const snapshot = Promise.withResolvers<string>();
  const watching = psql({
    binDirectory: server.binDirectory,
    session,
    script: `${snapshotQueryOf(mayRunCode)}\n${BLOCKED_SESSIONS_QUERY}`,
    environment: { PGAPPNAME: APPLICATION_NAME },
    signal,
    onOutputLine: (line) => (line in WHY_NOT_DUMPED ? stop.abort(line) : snapshot.resolve(line)),
  }).then((psqlResult) => {
    stop.abort(psqlResult.ok ? "psql has ended" : psqlResult.error.why);
    snapshot.resolve("");
  });
  const dumped = await runProgram({
    command: [
      join(run.made.programs.binDirectory, "pg_dump"),
      ...[
        "--schema-only",
        "--binary-upgrade",
        "--quote-all-identifiers",
        "--no-tablespaces",
        "--no-password",
      ],
      // `--verbose` makes `pg_dump` print, so that it too exits when the process that reads its output is
      // gone.
      ...[
        "--format=custom",
        "--no-sync",
        "--verbose",
        `--snapshot=${await snapshot.promise}`,
        `--file=${file}`,
      ],
    ],
    environment: { ...superuserEnvironment(session), PGAPPNAME: APPLICATION_NAME },
    ...run.program,
    signal,
  });
  if (!dumped.ok) stop.abort(/^pg_dump: error: .*/m.exec(dumped.error.stderr)?.[0] ?? "pg_dump was ended");
  stop.abort();
  await watching;
  run.program.signal.throwIfAborted();
  return dumped.ok ? null : String(stop.signal.reason);
}
