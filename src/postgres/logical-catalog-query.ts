/** What is read of declared publications, subscriptions and logical slots in the connected database. */
import type { ObservedLogical, ObservedSubscription } from "../cluster/catalog.ts";
import { literal } from "./quote-sql.ts";

const namesIn = (parameter: string) => `(SELECT json_array_elements_text(${parameter}::text::json))`;

/** By name: publications, subscriptions and slots. */
export const LOGICAL_QUERY = `
  SELECT
    split_part(current_setting('unix_socket_directories'), ',', 1) AS "socketDirectory",
    current_setting('port')::int AS port,
    (SELECT json_agg(json_build_object(
        'name', subname, 'isEnabled', subenabled, 'source', subconninfo, 'publications', to_json(subpublications),
        'tables', (SELECT coalesce(json_agg(nspname || '.' || relname), '[]')
          FROM pg_subscription_rel
            JOIN pg_class ON pg_class.oid = srrelid
            JOIN pg_namespace ON pg_namespace.oid = relnamespace
          WHERE srsubid = pg_subscription.oid)))
      FROM pg_subscription
      WHERE subname IN ${namesIn("$1")} AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    ) AS subscriptions,
    (SELECT json_agg(slot_name) FROM pg_replication_slots
      WHERE slot_name IN ${namesIn("$2")} AND slot_type = 'logical') AS slots,
    (SELECT json_agg(roname) FROM pg_replication_origin WHERE roname LIKE 'guacamole\\_slot\\_%') AS marks`;

export interface LogicalRow {
  readonly socketDirectory: string;
  readonly port: number;
  readonly subscriptions:
    | readonly (Omit<ObservedSubscription, "publisher"> & { readonly name: string })[]
    | null;
  readonly slots: readonly string[] | null;
  readonly marks: readonly string[] | null;
}

/** From that row, without what publishers say. */
export function parseLogicalRow(row: LogicalRow): Omit<ObservedLogical, "publishers" | "publications"> {
  const { socketDirectory, port, subscriptions, slots, marks } = row;
  return {
    place: { socketDirectory, port },
    subscriptions: new Map((subscriptions ?? []).map(({ name, ...each }) => [name, each])),
    slots: new Set(slots ?? []),
    slotMarks: new Set(marks ?? []),
  };
}

export const DATABASES_QUERY = `
  SELECT coalesce(json_agg(datname ORDER BY datname), '[]') AS databases
  FROM pg_database WHERE datallowconn AND NOT datistemplate`;

/** The subscriptions of the connected database, as they are now. */
export const SUBSCRIPTIONS_QUERY = `
  SELECT current_database() AS database, pg_subscription.subname AS name,
    coalesce(worker.pid IS NOT NULL, false) AS "isRunning",
    (SELECT count(*)::int FROM pg_subscription_rel WHERE srsubid = pg_subscription.oid) AS tables,
    (SELECT count(*)::int FROM pg_subscription_rel
      WHERE srsubid = pg_subscription.oid AND srsubstate NOT IN ('r', 's')) AS copying,
    greatest(0, pg_wal_lsn_diff(worker.received_lsn, worker.latest_end_lsn))::float8 AS "behindBytes",
    to_char(worker.last_msg_receipt_time AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS "heardAt",
    (stats.apply_error_count + stats.sync_error_count)::int AS errors,
    (SELECT sum(value::int)::int FROM jsonb_each_text(to_jsonb(stats)) WHERE key LIKE 'confl\\_%') AS conflicts
  FROM pg_subscription
    JOIN pg_stat_subscription_stats AS stats ON stats.subid = pg_subscription.oid
    LEFT JOIN pg_stat_subscription AS worker
      ON worker.subid = pg_subscription.oid AND worker.relid IS NULL
        AND coalesce(to_jsonb(worker)->>'worker_type', 'apply') = 'apply'
  WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
  ORDER BY pg_subscription.subname`;

const columnsOf = (columns: string) => `
  (SELECT json_object_agg(attname, json_build_object(
      'type', format_type(atttypid, atttypmod), 'isRequired', attnotnull AND NOT atthasdef AND attidentity = ''))
    FROM pg_attribute WHERE attrelid = pg_class.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND ${columns})`;

/** Tables by a JSON list of schema and name (\`$1\`). */
export const TABLES_QUERY = `
  SELECT coalesce(json_agg(json_build_object('schema', nspname, 'table', relname, 'columns', ${columnsOf("true")})), '[]') AS tables,
    (SELECT system_identifier::text FROM pg_control_system()) AS system
  FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE relkind IN ('r', 'p')
    AND (nspname, relname) IN (SELECT each->>0, each->>1 FROM json_array_elements($1::text::json) AS each)`;

/** On the publisher: what these publications contain. `attnames` exists since 15. */
export function publisherQuery(publications: readonly string[]): string {
  const asked = namesIn(literal(JSON.stringify(publications)));
  return `
  SELECT pg_is_in_recovery() AS "isStandby",
    current_setting('server_version_num')::int / 10000 AS major,
    (SELECT system_identifier::text FROM pg_control_system()) AS system,
    (SELECT coalesce(json_agg(pubname), '[]') FROM pg_publication WHERE pubname IN ${asked}) AS publications,
    (SELECT coalesce(json_agg(json_build_object('schema', nspname, 'table', relname, 'columns',
        ${columnsOf("(names IS NULL OR names ? attname::text)")})), '[]')
      FROM (SELECT DISTINCT ON (schemaname, tablename) schemaname, tablename, to_jsonb(pg_publication_tables)->'attnames' AS names
          FROM pg_publication_tables WHERE pubname IN ${asked}) AS published
        JOIN pg_namespace ON nspname = schemaname
        JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = tablename) AS tables`;
}
