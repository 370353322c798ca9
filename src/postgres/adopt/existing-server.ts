/**
 * Queries a PostgreSQL that guacamole did not start. Apart from requesting checkpoints, nothing in this file
 * changes the server.
 */

import { parseJson } from "../../base/nesting.ts";
import { ok, type Result } from "../../base/result.ts";
import type { ExistingServer } from "../../cluster/adopt/existing-server.ts";
import { HAS_UNLOGGED } from "../failover/unlogged-files.ts";
import { type PsqlFailure, type PsqlResult, psql } from "../psql.ts";
import { SETTINGS_READER_SESSION } from "../session-settings.ts";
import { PARAMETERS_QUERY, type ParameterRow, settingsInForce } from "./settings-in-force.ts";

/** The Unix socket on which the existing server accepts connections. */
export interface ExistingSocket {
  readonly directory: string;
  readonly port: number;
}

const CONNECT_TIMEOUT_SECONDS = 5;
/** The timeout of one query. Each database has its own query, so their number does not count against it. */
const ANSWER_MS_MAX = 300_000;
/** The timeout of the checkpoints, as long as a member waits for an adoption. */
const CHECKPOINT_MS_MAX = 3_600_000;

/**
 * The condition that a row of `pg_database` allows connections. A connection limit of -2 means that a `DROP
 * DATABASE` was interrupted.
 */
const ALLOWS_CONNECTIONS = "datallowconn AND datconnlimit <> -2";

/** Returns the server-wide facts in one row. */
const SERVER_QUERY = `
  SELECT
    current_setting('server_version') AS version,
    pg_is_in_recovery() AS "isStandby",
    EXISTS (SELECT FROM pg_roles WHERE rolname = 'postgres' AND rolsuper AND rolcanlogin) AS "hasSuperuser",
    current_setting('config_file') AS "configFile",
    pg_read_file(current_setting('hba_file')) AS hba,
    pg_read_file(current_setting('ident_file')) AS ident,
    (${PARAMETERS_QUERY}) AS parameters,
    (SELECT coalesce(json_agg(json_build_object('name', datname, 'isTemplate', datistemplate) ORDER BY datname), '[]')
      FROM pg_database WHERE ${ALLOWS_CONNECTIONS}) AS "openDatabases",
    (SELECT coalesce(json_agg(spcname || ' (' || pg_tablespace_location(oid) || ')' ORDER BY spcname), '[]')
      FROM pg_tablespace WHERE pg_tablespace_location(oid) <> '') AS tablespaces,
    (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'isLogical', slot_type = 'logical', 'usedBy', application_name)
          ORDER BY slot_name), '[]')
      FROM pg_replication_slots LEFT JOIN pg_stat_replication ON pid = active_pid WHERE NOT temporary) AS slots,
    (SELECT coalesce(json_agg(json_build_object('name', application_name, 'address', host(client_addr), 'state', state)
          ORDER BY application_name), '[]')
      FROM pg_stat_replication) AS standbys,
    (SELECT coalesce(json_agg(datname ORDER BY datname), '[]') FROM pg_database AS db WHERE NOT datallowconn AND ${HAS_UNLOGGED}) AS "closedWithUnlogged",
    (SELECT last_failed_wal FROM pg_stat_archiver
      WHERE last_failed_time > coalesce(last_archived_time, '-infinity')) AS "refusedWal"`;

/**
 * Returns one database's size, and its extensions and unlogged relations, which only a session in it can
 * see. A standby cannot read unlogged tables. A sequence always has a page, and so is reported as filled.
 */
const DATABASE_QUERY = `
  SELECT jsonb_build_object(
    'bytes', pg_database_size(current_database()),
    'extensions', (SELECT coalesce(jsonb_agg(extname), '[]') FROM pg_extension WHERE extname <> 'plpgsql'),
    'unlogged', (SELECT coalesce(jsonb_agg(jsonb_build_object(
        'name', format('%I.%I.%I', current_database(), nspname, relname),
        'isFilled', pg_relation_size(pg_class.oid) > 0)
        ORDER BY nspname, relname), '[]')
      FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
      WHERE relpersistence = 'u' AND relkind IN ('r', 'S') AND NOT pg_is_in_recovery()))`;

type DatabaseFacts = Required<Pick<ExistingServer, "extensions" | "unlogged">> & { readonly bytes: number };

/** The fields of `ExistingServer` that come from the host, and not from SQL. */
type NonSqlField = "service" | "manager";

/** How much of a server is read. */
export interface ReadingOptions {
  /** If true, only the server-wide facts are read, and the result lists no databases or extensions. */
  readonly skipsDatabases?: boolean | undefined;
  readonly onProgress?: (readCount: number, databaseCount: number) => void;
}

/**
 * Reads the server and each database that allows connections. If PostgreSQL refuses the login or a query, the
 * failure has PostgreSQL's message.
 */
export async function readExistingServer(
  binDirectory: string,
  socket: ExistingSocket,
  { skipsDatabases = false, onProgress }: ReadingOptions = {},
): Promise<Result<Omit<ExistingServer, NonSqlField>, PsqlFailure>> {
  const serverResult = await queryExistingServer(binDirectory, socket, [
    `SELECT row_to_json(r) FROM (${SERVER_QUERY}) AS r`,
  ]);
  if (!serverResult.ok) return serverResult;
  // The cast is safe, because this is the server's answer to guacamole's own query.
  const { openDatabases, closedWithUnlogged, ...row } = parseJson(serverResult.value.lines[0] ?? "") as Omit<
    ExistingServer,
    NonSqlField | "databases" | "extensions" | "parameters"
  > & {
    readonly parameters: readonly ParameterRow[];
    readonly openDatabases: readonly { readonly name: string; readonly isTemplate: boolean }[];
    readonly closedWithUnlogged: readonly string[];
  };
  const server = { ...row, ...settingsInForce(row.parameters) };
  const databases: (DatabaseFacts & (typeof openDatabases)[number])[] = [];
  for (const database of skipsDatabases ? [] : openDatabases) {
    onProgress?.(databases.length, openDatabases.length);
    const result = await queryExistingServer(binDirectory, socket, [DATABASE_QUERY], {
      database: database.name,
    });
    if (!result.ok) return result;
    databases.push({ ...database, ...(parseJson(result.value.lines[0] ?? "") as DatabaseFacts) });
  }
  const extensions = [...new Set(databases.flatMap((each) => each.extensions))].sort();
  const unreadDatabases = closedWithUnlogged.map((name) => ({
    name: `those in ${name}, which does not allow connections`,
    isFilled: true,
  }));
  return ok({
    ...server,
    databases: databases.filter(({ isTemplate }) => !isTemplate).map(({ name, bytes }) => ({ name, bytes })),
    extensions,
    unlogged: [...databases.flatMap((each) => each.unlogged), ...unreadDatabases],
  });
}

/** Runs a `psql` script on the existing server as `postgres`, in a read-only session. */
export function queryExistingServer(
  binDirectory: string,
  socket: ExistingSocket,
  script: readonly string[],
  { database = "postgres", deadlineMs = ANSWER_MS_MAX } = {},
): Promise<PsqlResult> {
  const session = { kind: "superuser", socket, database, settings: SETTINGS_READER_SESSION } as const;
  const environment = { PGCONNECT_TIMEOUT: String(CONNECT_TIMEOUT_SECONDS) };
  return psql({ binDirectory, session, script, environment, deadlineMs });
}

/**
 * Requests two checkpoints, so that the shutdown checkpoint has little to write: the second has only what
 * changed during the first. A failed checkpoint is ignored, because it only makes the shutdown slower.
 *
 * @throws {Error} if a checkpoint has not finished within the timeout. The server continues to write it, and
 * must not be stopped yet.
 */
export async function writeCheckpoint(binDirectory: string, socket: ExistingSocket): Promise<void> {
  const result = await queryExistingServer(binDirectory, socket, ["CHECKPOINT", "CHECKPOINT"], {
    deadlineMs: CHECKPOINT_MS_MAX,
  });
  if (!result.ok && result.error.hasTimedOut)
    throw new Error(`the server's checkpoint did not finish: ${result.error.why}`);
}
