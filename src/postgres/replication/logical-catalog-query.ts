/**
 * The queries that read subscriptions, logical slots and published tables, on this server and on publishers.
 */

import type { TableDefinition } from "../../cluster/replication/logical-replication.ts";
import type { ObservedSubscription } from "../../cluster/replication/subscriptions.ts";
import {
  type CatalogEntriesByTable,
  splitCommentAndRecord,
  withReplacedEntries,
} from "../../cluster/replication/table-record.ts";
import type { ObservedLogicalReplication } from "../../cluster/roles/catalog.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import { IS_SYNCHRONOUS, SUBSCRIPTION_NEEDS_CORRECTION } from "./subscription-commit.ts";
import { OWNERSHIP_EXPRESSION } from "./subscription-owner.ts";

const namesIn = (parameter: string) => `(SELECT json_array_elements_text(${parameter}::text::json))`;

const THIS_DATABASE = "(SELECT oid FROM pg_database WHERE datname = current_database())";
/**
 * The columns that identify a running server. They include the start time, because a promoted copy of a
 * server has the same system identifier.
 */
const SERVER_IDENTITY_COLUMNS =
  "(SELECT system_identifier::text FROM pg_control_system()) AS system, extract(epoch FROM pg_postmaster_start_time())::float8 AS started";

/**
 * The column `slots`, with all replication slots as `PublisherSlot` objects. Some values are read through
 * `to_jsonb`, because older servers lack their columns.
 */
const SLOTS_COLUMN = `
  (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'database', database, 'plugin', plugin, 'isInUse', active,
      'isLost', coalesce(row->>'wal_status' = 'lost' OR row->>'conflicting' = 'true', false) OR row->>'invalidation_reason' IS NOT NULL,
      'confirmedLsn', confirmed_flush_lsn - '0/0'::pg_lsn)), '[]')
    FROM (SELECT *, to_jsonb(pg_replication_slots) AS row FROM pg_replication_slots) AS slots) AS slots`;

/**
 * Returns an SQL expression for a subscription's publisher: the hosts and ports in a connection string that
 * guacamole has written. The value is empty for this cluster's Unix socket, whose path and port differ
 * between members.
 */
const publisherOf = (subscription: string) => `
  CASE WHEN ${subscription}.subconninfo ~ '^host=''?/' THEN '' ELSE split_part(${subscription}.subconninfo, ' user=', 1) END`;

/**
 * Selects the subscriptions with the names in `$1`, and all replication slots. Since PostgreSQL 19, a
 * subscription may have a foreign server instead of a connection string.
 */
export const SUBSCRIPTIONS_AND_SLOTS_QUERY = `
  SELECT
    split_part(current_setting('unix_socket_directories'), ',', 1) AS "socketDirectory",
    current_setting('port')::int AS port,
    (SELECT coalesce(json_agg(json_build_object(
        'name', subname, 'isEnabled', subenabled, 'isSafe', ${IS_SYNCHRONOUS}, 'source', coalesce(subconninfo, ''),
        'isConnected', EXISTS (SELECT FROM pg_stat_subscription WHERE subid = own.oid AND relid IS NULL AND received_lsn IS NOT NULL),
        'publications', to_json(subpublications), 'slot', subslotname, 'ownership', ${OWNERSHIP_EXPRESSION},
        'comment', coalesce(obj_description(own.oid, 'pg_subscription'), ''),
        'sharesSlotWith', (SELECT min(datname::text) FROM pg_subscription AS other JOIN pg_database ON pg_database.oid = other.subdbid
          WHERE other.oid <> own.oid AND other.subslotname = own.subslotname AND ${publisherOf("other")} = ${publisherOf("own")}),
        'tables', (SELECT coalesce(json_agg(nspname || '.' || relname), '[]')
          FROM pg_subscription_rel
            JOIN pg_class ON pg_class.oid = srrelid
            JOIN pg_namespace ON pg_namespace.oid = relnamespace
          WHERE srsubid = own.oid AND relkind <> 'S'))), '[]')
      FROM pg_subscription AS own WHERE subname IN ${namesIn("$1")} AND subdbid = ${THIS_DATABASE}) AS subscriptions,
    (SELECT coalesce(json_agg(json_build_object('slot', subslotname, 'isOwn', coalesce(${publisherOf("own")} = '', false))), '[]')
      FROM pg_subscription AS own WHERE subslotname IS NOT NULL) AS "subscribedSlots",
    ${SLOTS_COLUMN},
    (SELECT coalesce(json_agg(roname), '[]') FROM pg_replication_origin WHERE roname LIKE 'guacamole\\_slot\\_%') AS marks`;

export interface SubscriptionsAndSlotsRow
  extends Pick<ObservedLogicalReplication, "slots" | "subscribedSlots"> {
  readonly socketDirectory: string;
  readonly port: number;
  readonly subscriptions: readonly (Omit<ObservedSubscription, "record"> & { readonly name: string })[];
  /** The names of the replication origins that record that a declared logical slot was created. */
  readonly marks: readonly string[];
}

/** Converts the row of `SUBSCRIPTIONS_AND_SLOTS_QUERY` into an observation. */
export function parseSubscriptionsAndSlotsRow(
  row: SubscriptionsAndSlotsRow,
): Omit<ObservedLogicalReplication, "publishers" | "publications" | "identities"> {
  const { socketDirectory, port, subscriptions, slots, subscribedSlots, marks } = row;
  return {
    place: { socketDirectory, port },
    subscriptions: new Map(
      subscriptions.map(({ name, ...each }) => [name, { ...each, ...splitCommentAndRecord(each.comment) }]),
    ),
    slots,
    subscribedSlots,
    slotMarks: new Set(marks),
  };
}

export const DATABASES_QUERY = `
  SELECT coalesce(json_agg(datname ORDER BY datname), '[]') AS databases
  FROM pg_database WHERE datallowconn AND NOT datistemplate`;

/**
 * Joins each subscription with its statistics and its leader apply worker. A worker has a `received_lsn` once
 * it is connected to its publisher. The join checks `worker_type`, because the worker for sequences (since
 * PostgreSQL 19) has no table and no leader either.
 */
const SUBSCRIPTIONS_WITH_WORKERS = `
  pg_subscription
    JOIN pg_stat_subscription_stats AS stats ON stats.subid = pg_subscription.oid
    LEFT JOIN pg_stat_subscription AS worker
      ON worker.subid = pg_subscription.oid AND worker.relid IS NULL AND to_jsonb(worker)->>'leader_pid' IS NULL
        AND coalesce(to_jsonb(worker)->>'worker_type', 'apply') = 'apply'`;
/**
 * The sum of a subscription's error counters. The columns are matched by a pattern, because they have other
 * names since PostgreSQL 19.
 */
const ERRORS_COLUMN =
  "(SELECT sum(value::float8) FROM jsonb_each_text(to_jsonb(stats)) WHERE key LIKE '%error_count') AS errors";
/**
 * The `FROM` clause for a subscription's tables. It leaves out sequences, which `pg_subscription_rel` also
 * lists since PostgreSQL 19.
 */
const FROM_SUBSCRIBED_TABLES = `FROM pg_subscription_rel WHERE srsubid = pg_subscription.oid
  AND NOT EXISTS (SELECT FROM pg_sequence WHERE seqrelid = srrelid)`;
const FROM_SYNCING_TABLES = `${FROM_SUBSCRIBED_TABLES} AND srsubstate NOT IN ('r', 's')`;

/** Selects the current state of each subscription of the connected database. */
export const SUBSCRIPTIONS_QUERY = `
  SELECT current_database() AS database, pg_subscription.subname AS name, subslotname AS slot,
    worker.received_lsn IS NOT NULL AS "isRunning",
    (SELECT count(*)::int ${FROM_SUBSCRIBED_TABLES}) AS tables,
    (SELECT count(*)::int ${FROM_SYNCING_TABLES}) AS copying,
    to_char(worker.last_msg_receipt_time AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS "heardAt",
    ${ERRORS_COLUMN},
    (SELECT sum(value::float8) FROM jsonb_each_text(to_jsonb(stats)) WHERE key LIKE 'confl\\_%') AS conflicts
  FROM ${SUBSCRIPTIONS_WITH_WORKERS} WHERE subdbid = ${THIS_DATABASE} ORDER BY pg_subscription.subname`;

/**
 * Selects a `SubscriptionSample` for each subscription of every database. It reads nothing about the
 * subscribed tables.
 */
export const SUBSCRIPTION_SAMPLES_QUERY = `
  SELECT pg_subscription.oid::int8::float8 AS id, pg_database.datname AS database, pg_subscription.subname AS name,
    subenabled AS "isEnabled", worker.pid, ${ERRORS_COLUMN},
    (worker.received_lsn - '0/0'::pg_lsn)::float8 AS "receivedLsn",
    extract(epoch FROM clock_timestamp() - worker.last_msg_receipt_time)::float8 * 1000 AS "silentMs",
    (SELECT wait_event_type || ':' || wait_event FROM pg_stat_activity WHERE pid = worker.pid) AS "waitsFor"
  FROM ${SUBSCRIPTIONS_WITH_WORKERS} JOIN pg_database ON pg_database.oid = subdbid ORDER BY database, name`;

/**
 * Sets `synchronous_commit = on` for each subscription that needs it, and
 * returns these subscriptions. A running worker applies the new value from its next transaction on.
 *
 * Unlike `ALTER SUBSCRIPTION`, the statement reaches all databases from one session, and no event trigger can
 * refuse it. A subscription that somebody is altering is left for the next call.
 */
export const MAKE_SUBSCRIPTIONS_SYNCHRONOUS = `
  UPDATE pg_subscription SET subsynccommit = 'on'
  WHERE oid IN (SELECT oid FROM pg_subscription WHERE ${SUBSCRIPTION_NEEDS_CORRECTION} FOR UPDATE SKIP LOCKED)
  RETURNING (SELECT datname FROM pg_database WHERE oid = subdbid) AS database, subname AS name`;

/**
 * Selects the facts for a `LeftoverSlot`, before the subscription `$1` of the connected database is dropped.
 */
export const LEFTOVER_SLOT_QUERY = `
  SELECT own.oid::int8::float8 AS id, subslotname AS slot, subconninfo AS conninfo,
    coalesce(obj_description(own.oid, 'pg_subscription'), '') AS comment,
    format('^pg_%s_sync_[0-9]+_%s$', own.oid, (SELECT system_identifier FROM pg_control_system())) AS "copySlots",
    (greatest('0/0', (SELECT max(received_lsn) FROM pg_stat_subscription WHERE subid = own.oid AND relid IS NULL),
      (SELECT remote_lsn FROM pg_replication_origin_status WHERE external_id = 'pg_' || own.oid)) - '0/0'::pg_lsn)::float8 AS "receivedLsn"
  FROM pg_subscription AS own WHERE subname = $1 AND subdbid = ${THIS_DATABASE} AND subslotname IS NOT NULL`;

/**
 * Selects the progress of the initial table sync (`ProgressFingerprints.copy`) for each subscription of the
 * connected database.
 */
export const TABLE_SYNC_PROGRESS_QUERY = `
  SELECT oid::int8::float8 AS id, subname AS name, subslotname AS slot,
    nullif((SELECT count(*) ${FROM_SYNCING_TABLES}), 0) || ' ' || (
      SELECT concat(sum(bytes_processed), ' ', max(received_lsn::text))
      FROM pg_stat_subscription AS worker LEFT JOIN pg_stat_progress_copy USING (pid)
      WHERE subid = pg_subscription.oid AND worker.relid IS NOT NULL) AS copy
  FROM pg_subscription WHERE subdbid = ${THIS_DATABASE}`;

/**
 * Reads the last 256 kB of the server's log. The log is the logging collector's file, or else the file beside
 * guacamole's configuration of the server.
 */
export const LOG_TAIL_QUERY = `
  SELECT pg_read_binary_file(path, greatest(0, (pg_stat_file(path, true)).size - 262144), 262144, true) AS tail,
    coalesce(substring(path FROM '[.](csv|json)$') || 'log', 'stderr') AS format
  FROM coalesce(pg_current_logfile(), regexp_replace(current_setting('config_file'), '[.]conf$', '.log')) AS path`;

const columnsOf = (columns: string) => `
  (SELECT json_object_agg(attname, json_build_object(
      'type', format_type(atttypid, atttypmod), 'isRequired', attnotnull AND NOT atthasdef AND attidentity = ''))
    FROM pg_attribute WHERE attrelid = pg_class.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND ${columns})`;

/** Selects the columns and keys of the tables in `$1`, which is a JSON list of pairs of schema and name. */
export const TABLES_QUERY = `
  SELECT coalesce(json_agg(json_build_object('schema', nspname, 'table', relname, 'columns', ${columnsOf("true")},
      'keys', (SELECT coalesce(json_agg(key.names), '[]') FROM pg_index, LATERAL (
          SELECT json_agg(attname) AS names, bool_and(attnotnull) AS is_required FROM pg_attribute
          WHERE attrelid = indrelid AND attnum = ANY (indkey[0:indnkeyatts - 1])) AS key
        WHERE indrelid = pg_class.oid AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL AND is_required),
      'isUnlogged', EXISTS (
        WITH RECURSIVE parts (id) AS (SELECT pg_class.oid UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = id WHERE pg_class.relkind = 'p')
        SELECT FROM parts JOIN pg_class AS part ON part.oid = id WHERE part.relpersistence = 'u'))), '[]') AS tables,
    ${SERVER_IDENTITY_COLUMNS}
  FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE relkind IN ('r', 'p')
    AND (nspname, relname) IN (SELECT each->>0, each->>1 FROM json_array_elements($1::text::json) AS each)`;

/**
 * Selects the quoted names of the tables that store rows, among the table `$1`, its partitions and the tables
 * that inherit from it.
 */
export const STORAGE_TABLES_QUERY = `
  WITH RECURSIVE parts (id) AS (SELECT $1::text::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = id)
  SELECT id::regclass::text AS name FROM parts JOIN pg_class ON pg_class.oid = id WHERE relkind = 'r' AND relpersistence <> 't'`;

/**
 * The first query on a publisher. It selects the server's role, version, identity, replication slots and WAL
 * position.
 */
export const PUBLISHER_QUERY = `
  SELECT pg_is_in_recovery() AS "isStandby", current_setting('server_version_num')::int / 10000 AS major, ${SERVER_IDENTITY_COLUMNS}, ${SLOTS_COLUMN},
    (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0'::pg_lsn)::float8 AS lsn`;

/**
 * Returns the query that reads, on a publisher, the tables of these publications, and for each table the IDs
 * of the catalog rows that publish it, such as rows of `pg_publication_rel`
 * (`cluster/replication/table-record.ts`).
 */
export function publishedTablesQuery(publications: readonly string[], major: number): string {
  const publicationNames = namesIn(quoteSqlLiteral(JSON.stringify(publications)));
  const tableAndAncestors = `(SELECT pg_class.oid${major >= 12 ? " UNION SELECT relid FROM pg_partition_ancestors(pg_class.oid)" : ""})`;
  // The `xmin` of the `pg_inherits` and `pg_depend` rows is part of an entry, because PostgreSQL writes these
  // rows anew when a partition is attached again, or a table returns to its schema.
  const attachmentXmins = `(SELECT string_agg('i' || xmin, '' ORDER BY inhrelid) FROM pg_inherits WHERE inhrelid IN ${tableAndAncestors})`;
  const schemaEntries = `
    UNION ALL SELECT concat('s', entry.oid, 'n', placed.xmin, CASE WHEN objid <> pg_class.oid THEN ${attachmentXmins} END)
      FROM pg_publication_namespace AS entry JOIN wanted ON wanted.oid = pnpubid
        JOIN pg_depend AS placed ON classid = 'pg_class'::regclass AND refclassid = 'pg_namespace'::regclass AND refobjid = pnnspid
      WHERE objid IN ${tableAndAncestors}`;
  return `
  WITH wanted AS (SELECT oid, pubname, puballtables FROM pg_publication WHERE pubname IN ${publicationNames})
  SELECT (SELECT coalesce(json_agg(pubname), '[]') FROM wanted) AS publications,
    (SELECT coalesce(json_agg(coalesce(obj_description(oid, 'pg_publication'), '')), '[]') FROM wanted) AS comments,
    (SELECT coalesce(json_agg(json_build_object('schema', nspname, 'table', relname,
        'columns', ${columnsOf("(names IS NULL OR names ? attname::text)")},
        'isHidden', row_security_active(pg_class.oid),
        'entries', (SELECT coalesce(json_agg(entry || '.' || pg_class.oid ORDER BY entry), '[]') FROM (
          SELECT 'p' || oid AS entry FROM wanted WHERE puballtables
          UNION ALL SELECT concat('t', entry.oid, CASE WHEN prrelid <> pg_class.oid THEN ${attachmentXmins} END) FROM pg_publication_rel AS entry JOIN wanted ON wanted.oid = prpubid
            WHERE prrelid IN ${tableAndAncestors}${major >= 15 ? schemaEntries : ""}) AS entries))), '[]')
      FROM (SELECT DISTINCT ON (schemaname, tablename) schemaname, tablename, to_jsonb(pg_publication_tables)->'attnames' AS names
          FROM pg_publication_tables WHERE pubname IN ${publicationNames}) AS published
        JOIN pg_namespace ON nspname = schemaname
        JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = tablename) AS tables`;
}

/** The row of `publishedTablesQuery`. */
export interface PublishedTablesRow {
  readonly publications: readonly string[];
  readonly comments: readonly string[];
  readonly tables: readonly (TableDefinition & {
    readonly entries: readonly string[];
    readonly isHidden: boolean;
  })[];
}

/**
 * Returns, for each table, the IDs of the catalog rows that publish it, such as rows of `pg_publication_rel`.
 * @param system the publisher's system identifier, to include the earlier rows that the publications'
 * comments record as replaced on that system. If null, replaced rows are left out.
 */
export function catalogEntriesOf(
  { comments, tables }: PublishedTablesRow,
  system: string | null,
): CatalogEntriesByTable {
  const records = comments.flatMap((each) => splitCommentAndRecord(each).record ?? []);
  return withReplacedEntries(
    Object.fromEntries(tables.map(({ schema, table, entries }) => [`${schema}.${table}`, entries])),
    records.flatMap((each) => (each.system === system ? [each.tables] : [])),
  );
}
