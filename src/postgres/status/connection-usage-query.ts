/**
 * The queries that show who uses a primary's WAL senders and connections, and that free a WAL sender for a
 * member.
 */
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { BREAK_GLASS_PREFIX } from "../../cluster/roles/break-glass.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { IS_POOLED } from "../pooler/census-function.ts";

/**
 * Returns one row of the type `ConnectionUsage`. Any client can choose its `application_name`, so guacamole's
 * sessions are recognized by their role. The superuser on the Unix socket is the member, its backup, or the
 * host's administrator. `reserved_connections` exists since PostgreSQL 16.
 */
export const CONNECTION_USAGE_QUERY = `
  WITH sessions AS MATERIALIZED (
    SELECT backend_type = 'walsender' AS is_sender, backend_start, application_name,
      usename IN ('${REPLICATION_ROLE}', '${LINK_ROLE}') OR (usename = 'postgres' AND client_addr IS NULL)
        OR starts_with(usename::text, '${BREAK_GLASS_PREFIX}') AS is_own,
      json_build_object('pid', pid, 'role', usename, 'application', application_name) AS occupant
    FROM pg_stat_activity WHERE backend_type IN ('walsender', 'client backend')
  )
  SELECT
    json_build_object('allowed', current_setting('max_wal_senders')::int, 'used', count(*) FILTER (WHERE is_sender)) AS senders,
    json_build_object(
      'allowed', current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
        - coalesce(current_setting('reserved_connections', true)::int, 0),
      'used', count(*) FILTER (WHERE NOT is_sender)) AS connections,
    (SELECT count(*)::int FROM pg_stat_get_activity(NULL) WHERE ${IS_POOLED}) AS pooled,
    coalesce(json_agg(application_name) FILTER (WHERE is_own), '[]') AS "ownNames",
    coalesce(json_agg(occupant ORDER BY backend_start DESC) FILTER (WHERE is_sender AND NOT is_own), '[]') AS "foreignSenders"
  FROM sessions`;

/** Terminates a WAL sender, and returns one row if the process was signalled. */
export const TERMINATE_SENDER_QUERY = `
  SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1::text::int AND backend_type = 'walsender'`;
