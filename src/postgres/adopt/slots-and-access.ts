/**
 * Queries a PostgreSQL that guacamole did not start for its slots, its subscriptions, and the paths and
 * errors of its `pg_hba.conf` and `pg_ident.conf`. Nothing is changed.
 */

import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { AccessFacts } from "../../cluster/adopt/access-facts.ts";
import { SLOT_SETTINGS, type SlotFacts } from "../../cluster/adopt/slot-facts.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { SUBSCRIPTION_NEEDS_CORRECTION } from "../replication/subscription-commit.ts";
import { type ExistingSocket, queryExistingServer } from "./existing-server.ts";

/** `pg_hba.conf` or `pg_ident.conf`, with the errors that the server finds in its present contents. */
export interface RuleFileStatus {
  readonly path: string;
  /**
   * The lines that PostgreSQL would not load. A `file` of null stands for `path`, because PostgreSQL 15 does
   * not report the file.
   */
  readonly errors: readonly {
    readonly file: string | null;
    readonly line: number | null;
    readonly text: string;
  }[];
}

export interface SlotsAndAccess {
  readonly slots: SlotFacts;
  readonly access: Omit<AccessFacts, "hba" | "ident" | "systemUser">;
  readonly hba: RuleFileStatus;
  readonly ident: RuleFileStatus;
  /** When the server last loaded its configuration, in milliseconds since 1970. */
  readonly loadedAtMs: number;
}

/**
 * Returns the SQL for a `RuleFileStatus`. PostgreSQL also reports an error for a rule that can never match,
 * but loads that rule. Its row has a value in the column `field`, and so is not listed as an error.
 */
const ruleFileSql = (setting: string, view: string, field: string) => `
  jsonb_build_object('path', current_setting('${setting}'), 'errors', (
    SELECT coalesce(jsonb_agg(jsonb_build_object('file', to_jsonb(line)->'file_name', 'line', line_number, 'text', error)), '[]')
    FROM ${view} AS line WHERE error IS NOT NULL AND ${field} IS NULL))`;

/**
 * Columns that only later versions of PostgreSQL have are read from the row as JSON, so that the query runs
 * on all versions.
 */
const SLOTS_AND_ACCESS_QUERY = `
  SELECT jsonb_build_object(
    'slots', jsonb_build_object(
      'all', (
        SELECT coalesce(jsonb_agg(jsonb_build_object(
          'name', slot_name, 'database', database, 'plugin', plugin,
          'isFailover', coalesce((to_jsonb(slot)->>'failover')::boolean, false),
          'isSynced', pg_is_in_recovery() AND coalesce((to_jsonb(slot)->>'synced')::boolean, false),
          'isLost', coalesce(wal_status = 'lost', false) OR to_jsonb(slot)->>'invalidation_reason' IS NOT NULL,
          'keptBytes', greatest(0, pg_wal_lsn_diff(
            CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn)),
          'user', (SELECT jsonb_build_object('name', application_name, 'address', host(client_addr))
            FROM pg_stat_replication WHERE pid = active_pid)) ORDER BY slot_name), '[]')
        FROM pg_replication_slots AS slot WHERE NOT temporary),
      'receiver', (SELECT jsonb_build_object('slot', slot_name) FROM pg_stat_wal_receiver WHERE status = 'streaming'),
      'subscriptions', (
        SELECT coalesce(jsonb_agg(jsonb_build_object('database', datname, 'name', subname,
          'isUnsafe', ${SUBSCRIPTION_NEEDS_CORRECTION}) ORDER BY datname, subname), '[]')
        FROM pg_subscription JOIN pg_database ON pg_database.oid = subdbid),
      'settings', (
        SELECT jsonb_object_agg(name, setting) FROM pg_settings WHERE name = ANY ('{${SLOT_SETTINGS.join()}}'))),
    'access', jsonb_build_object(
      'hasTls', current_setting('ssl')::boolean,
      'connectionLimit', (SELECT datconnlimit FROM pg_database WHERE datname = 'postgres'),
      'roles', (
        SELECT coalesce(jsonb_agg(jsonb_build_object('name', rolname, 'isAsOurs',
          rolreplication AND NOT rolsuper AND rolconnlimit = -1
          AND (rolpassword IS NULL OR has_function_privilege(oid, 'pg_read_binary_file(text)', 'execute'))
          AND CASE rolname WHEN '${LINK_ROLE}'
            THEN rolpassword IS NOT NULL AND NOT EXISTS (SELECT FROM pg_shdepend WHERE refobjid = pg_authid.oid AND deptype = 'o')
            ELSE pg_has_role(oid, 'pg_checkpoint', 'usage') END) ORDER BY rolname), '[]')
        FROM pg_authid WHERE starts_with(rolname, 'guacamole_'))),
    'hba', ${ruleFileSql("hba_file", "pg_hba_file_rules", "type")},
    'ident', ${ruleFileSql("ident_file", "pg_ident_file_mappings", "map_name")},
    'loadedAtMs', extract(epoch FROM pg_conf_load_time()) * 1000)`;

/** Runs the query on the existing server. The error has PostgreSQL's message. */
export async function readSlotsAndAccess(
  binDirectory: string,
  socket: ExistingSocket,
): Promise<Result<SlotsAndAccess, string>> {
  const result = await queryExistingServer(binDirectory, socket, [SLOTS_AND_ACCESS_QUERY]);
  // The cast is safe, because this is the server's answer to guacamole's own query.
  return result.ok ? ok(parseJson(result.value.lines[0] ?? "") as SlotsAndAccess) : err(result.error.message);
}
