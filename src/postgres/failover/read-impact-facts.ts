/**
 * Reads the facts on which the impact of a planned change depends: unlogged tables, sessions and replication
 * slots. No query locks a user's table, and none waits for long.
 */

import { DeadlineExceeded } from "../../base/within.ts";
import {
  type SessionsAndSlots,
  UNLOGGED_TABLES_LISTED_MAX,
  type UnloggedTables,
} from "../../cluster/failover/impact-facts.ts";
import { MEMBER_SLOT_PREFIX } from "../../cluster/replication/logical-slots.ts";
import { isServerAnswer } from "../driver.ts";
import {
  GUACAMOLE_APPLICATION_NAME,
  type SuperuserLoginInfo,
  type SuperuserServer,
  superuserQueryRunner,
} from "../local-session.ts";
import { HAS_UNLOGGED } from "./unlogged-files.ts";

/**
 * The lock timeout is short, so that a database whose catalog is locked leaves time for the other databases.
 */
const SHORT_LOCK_TIMEOUT = { lock_timeout: "50" };

/**
 * Lists only the databases that have unlogged relations, because a session in each of several hundred
 * databases would exceed the deadline. A `datconnlimit` of -2 means that the database's `DROP DATABASE` was
 * interrupted.
 */
const DATABASES_QUERY = `
  SELECT coalesce(json_agg(datname ORDER BY datname), '[]') AS databases
  FROM pg_database AS db WHERE datallowconn AND datconnlimit <> -2 AND ${HAS_UNLOGGED}`;

/**
 * Lists the unlogged tables and sequences of one database. It measures the file directly, because
 * `pg_relation_size` would wait for a migration's lock. A sequence always has a page, so it always counts as
 * filled.
 */
const TABLES_QUERY = `
  SELECT format('%I.%I.%I', current_database(), nspname, relname) AS name, "isFilled",
    (count(*) OVER ())::int AS count, (count(*) FILTER (WHERE "isFilled") OVER ())::int AS filled
  FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace,
    LATERAL (SELECT pg_is_in_recovery()
      OR coalesce((pg_stat_file(pg_relation_filepath(pg_class.oid), true)).size > 0, true)) AS file ("isFilled")
  WHERE relpersistence = 'u' AND (relkind = 'r' OR relkind = 'S' AND NOT EXISTS (
    SELECT FROM pg_depend JOIN pg_class AS owner ON owner.oid = refobjid
    WHERE classid = 'pg_class'::regclass AND objid = pg_class.oid AND deptype IN ('a', 'i') AND owner.relpersistence = 'u'))
  ORDER BY "isFilled" DESC, nspname, relname LIMIT ${UNLOGGED_TABLES_LISTED_MAX}`;

interface TableRow {
  readonly name: string;
  readonly isFilled: boolean;
  readonly count: number;
  readonly filled: number;
}

/**
 * Reads the unlogged tables of one database after another, for as many databases as the deadline allows.
 * Rejects if the server cannot be queried at all.
 */
export async function readUnloggedTables(
  server: SuperuserServer,
  home: SuperuserLoginInfo,
  deadlineMs: number,
): Promise<UnloggedTables> {
  const untilMs = server.clock.nowMs() + deadlineMs;
  const runQuery = superuserQueryRunner(server, home, deadlineMs, SHORT_LOCK_TIMEOUT);
  const [{ databases } = { databases: [] }] = await runQuery<{ databases: string[] }>(
    home.database,
    DATABASES_QUERY,
  );
  const rowsByDatabase: (readonly TableRow[])[] = [];
  for (const database of databases) {
    if (server.clock.nowMs() >= untilMs) break;
    try {
      rowsByDatabase.push(await runQuery<TableRow>(database, TABLES_QUERY));
    } catch (error) {
      // After an SQL error or a timeout, this database counts as unread.
      if (!(isServerAnswer(error) || error instanceof DeadlineExceeded)) throw error;
    }
  }
  const sum = (field: "count" | "filled") =>
    rowsByDatabase.reduce((total, [row]) => total + (row?.[field] ?? 0), 0);
  const filledFirst = rowsByDatabase.flat().toSorted((a, b) => Number(b.isFilled) - Number(a.isFilled));
  return {
    count: sum("count"),
    filled: sum("filled"),
    first: filledFirst.slice(0, UNLOGGED_TABLES_LISTED_MAX).map(({ name }) => name),
    unreadDatabases: databases.length - rowsByDatabase.length,
  };
}

const SESSIONS_AND_SLOTS_QUERY = `
  SELECT (SELECT count(*)::int FROM pg_stat_activity WHERE backend_type = 'client backend'
      AND application_name <> '${GUACAMOLE_APPLICATION_NAME}' AND NOT starts_with(usename, '${GUACAMOLE_APPLICATION_NAME}_')) AS sessions,
    (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'isLogical', slot_type = 'logical') ORDER BY slot_name), '[]')
      FROM pg_replication_slots
      WHERE NOT temporary AND wal_status IS DISTINCT FROM 'lost' AND NOT starts_with(slot_name, '${MEMBER_SLOT_PREFIX}')) AS slots`;

/**
 * Counts the server's client sessions and lists its replication slots, without guacamole's own. Rejects if
 * the server cannot be queried.
 */
export async function readSessionsAndSlots(
  server: SuperuserServer,
  home: SuperuserLoginInfo,
  deadlineMs: number,
): Promise<SessionsAndSlots> {
  const [row] = await superuserQueryRunner(
    server,
    home,
    deadlineMs,
    SHORT_LOCK_TIMEOUT,
  )<SessionsAndSlots>(home.database, SESSIONS_AND_SLOTS_QUERY);
  if (row === undefined) throw new Error("the server has not counted its sessions");
  return row;
}
