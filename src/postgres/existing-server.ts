/** Reads what a PostgreSQL that guacamole did not start says of itself. Changes nothing. */

import { join } from "node:path";
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { quoteConninfoValue } from "../cluster/conninfo-value.ts";
import type { ExistingServer, ExistingSetting } from "../cluster/existing-server.ts";
import { runProgram } from "./program.ts";
import { quoteSetting } from "./render-config.ts";

/** Where it takes connections on this host. */
export interface ExistingSocket {
  readonly directory: string;
  readonly port: number;
}

const CONNECT_SECONDS = 5;

/**
 * In one row. `current_setting` says each value with its unit, as a file may say it.
 *
 * @see https://www.postgresql.org/docs/current/view-pg-settings.html
 */
const EXISTING_QUERY = `
  SELECT
    current_setting('server_version') AS version,
    pg_is_in_recovery() AS "isStandby",
    EXISTS (SELECT FROM pg_roles WHERE rolname = 'postgres' AND rolsuper AND rolcanlogin) AS "hasSuperuser",
    current_setting('config_file') AS "configFile",
    pg_read_file(current_setting('hba_file')) AS hba,
    pg_read_file(current_setting('ident_file')) AS ident,
    (SELECT coalesce(json_agg(json_build_object('name', lower(name), 'value', value, 'source', CASE
          WHEN is_typed THEN 'command-line'
          WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'alter-system'
          ELSE 'file' END) ORDER BY lower(name)), '[]')
      FROM (
        SELECT name, current_setting(name) AS value, source = 'command line' AS is_typed, sourcefile
          FROM pg_settings WHERE source IN ('configuration file', 'command line')
        UNION ALL
        -- Settings of applications: pg_settings does not have them.
        SELECT name, setting, false, sourcefile
          FROM pg_file_settings WHERE applied AND name LIKE '%.%' AND name NOT IN (SELECT name FROM pg_settings)
        UNION ALL
        -- Where this session has a value of its own, pg_settings does not show that of the files.
        SELECT name, setting, false, sourcefile
          FROM pg_file_settings WHERE applied AND lower(name) IN (
            SELECT lower(name) FROM pg_settings WHERE source IN ('global', 'database', 'user', 'database user', 'client'))
      ) AS every) AS settings,
    (SELECT coalesce(json_agg(json_build_object('name', datname, 'bytes', pg_database_size(oid)) ORDER BY datname), '[]')
      FROM pg_database WHERE NOT datistemplate AND datallowconn) AS databases,
    (SELECT coalesce(json_agg(spcname || ' (' || pg_tablespace_location(oid) || ')' ORDER BY spcname), '[]')
      FROM pg_tablespace WHERE pg_tablespace_location(oid) <> '') AS tablespaces,
    (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'isLogical', slot_type = 'logical', 'usedBy', application_name)
          ORDER BY slot_name), '[]')
      FROM pg_replication_slots LEFT JOIN pg_stat_replication ON pid = active_pid WHERE NOT temporary) AS slots,
    (SELECT coalesce(json_agg(json_build_object('name', application_name, 'address', host(client_addr), 'state', state)
          ORDER BY application_name), '[]')
      FROM pg_stat_replication) AS standbys,
    (SELECT last_failed_wal FROM pg_stat_archiver
      WHERE last_failed_time > coalesce(last_archived_time, '-infinity')) AS "refusedWal"`;

/** Each database knows only its own. */
const EXTENSIONS_QUERY = "SELECT extname FROM pg_extension WHERE extname <> 'plpgsql'";

/** What its host says of it. */
type OfHost = "service" | "manager";

/** The error is in PostgreSQL's words where it lets nobody in, or does not answer. */
export async function readExistingServer(
  binDirectory: string,
  socket: ExistingSocket,
): Promise<Result<Omit<ExistingServer, OfHost>, string>> {
  const read = await ask(binDirectory, socket, [`SELECT row_to_json(r) FROM (${EXISTING_QUERY}) AS r`]);
  if (!read.ok) return read;
  // The server's own answer to our own query: its form is known.
  const server = parseJson(read.value[0] ?? "") as Omit<ExistingServer, OfHost | "extensions">;
  const inEach = server.databases.flatMap(({ name }) => [
    `\\connect -reuse-previous=on "dbname=${quoteConninfoValue(name).replaceAll('"', '""')}"`,
    EXTENSIONS_QUERY,
  ]);
  const extensions = await ask(binDirectory, socket, inEach);
  return extensions.ok ? ok({ ...server, extensions: [...new Set(extensions.value)].sort() }) : extensions;
}

export async function ask(
  binDirectory: string,
  { directory, port }: ExistingSocket,
  commands: readonly string[],
): Promise<Result<readonly string[], string>> {
  const lines: string[] = [];
  const asked = await runProgram({
    command: [
      join(binDirectory, "psql"),
      "-XAtq",
      ...commands.flatMap((command) => ["-c", command]),
      `host='${directory}' port=${port} user=postgres dbname=postgres`,
    ],
    environment: {
      PGCONNECT_TIMEOUT: String(CONNECT_SECONDS),
      PGOPTIONS: "-c default_transaction_read_only=on -c search_path=pg_catalog",
    },
    onOutputLine: (line) => lines.push(line),
  });
  return asked.ok ? ok(lines) : err(asked.error.message);
}

/**
 * Two of them: the second has only what changed during the first. One that fails changes nothing about what follows, which is only slower.
 */
export async function writeCheckpoint(binDirectory: string, socket: ExistingSocket): Promise<void> {
  await ask(binDirectory, socket, ["CHECKPOINT", "CHECKPOINT"]);
}

const TAKEN_OVER = "# Settings of the PostgreSQL that ran here before the takeover.";

/**
 * The base file (`postgresql.conf` in the data directory) with the settings that it does not say yet: those of a configuration that
 * lies elsewhere or in files that it includes, and those of the command line. Standbys get this one file. Null: it says everything already.
 *
 * @param present the text of that file; null where there is none.
 * @param isInForce it was the server's configuration file.
 */
export function baseFileOf(
  present: string | null,
  isInForce: boolean,
  kept: readonly ExistingSetting[],
): string | null {
  if (present?.includes(TAKEN_OVER)) return null;
  const included = present?.replace(/^(\s*)(include\w*\b)/gim, "$1# $2") ?? null;
  const isWhole = isInForce && included === present;
  const missing = kept.filter(({ source }) => source === "command-line" || (source === "file" && !isWhole));
  if (missing.length === 0 && isWhole) return null;
  const lines = missing.map(({ name, value }) => `${name} = ${quoteSetting(value)}`);
  const before = isInForce && included !== null ? `${included.trimEnd()}\n\n` : "";
  return `${before}${TAKEN_OVER}\n${lines.join("\n")}\n`;
}
