/**
 * Defines the SQL function with which a pooler counts a server's connections. A `SECURITY DEFINER` function
 * is needed because the poolers' role may not see the certificates of other sessions.
 */
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";

export const CENSUS_SIGNATURE = "public.census()";

/**
 * An SQL condition on a row of `pg_stat_get_activity`, which is true if a pooler has opened the session for
 * its clients.
 */
export const IS_POOLED = `starts_with(ssl_client_dn, '/CN=${POOLER_ROLE}/') AND usesysid IS DISTINCT FROM to_regrole('${POOLER_ROLE}')`;

/**
 * Creates the function that returns a `ConnectionCensus` as JSON. The parameter `reserved_connections` exists only
 * since PostgreSQL 16.
 */
export const CREATE_CENSUS_FUNCTION = `
  CREATE OR REPLACE FUNCTION ${CENSUS_SIGNATURE} RETURNS json
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
  BEGIN
    RETURN (
      WITH sessions AS MATERIALIZED (
        SELECT pid, usesysid, datid, backend_start, state, state_change, ssl_client_serial AS serial, ${IS_POOLED} AS is_pooled
        FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend'
      ), pools AS (
        SELECT pg_get_userbyid(usesysid) AS role,
          serial IS NOT DISTINCT FROM (SELECT serial FROM sessions WHERE pid = pg_backend_pid()) AS "isOwn",
          count(*) AS held, count(*) FILTER (WHERE backend_start > clock_timestamp() - interval '1 second') AS young,
          count(*) FILTER (WHERE state = 'idle' AND state_change < clock_timestamp() - interval '50 ms') > 0 AS "hasSpare"
        FROM sessions WHERE is_pooled GROUP BY serial, usesysid, datid
      )
      SELECT json_build_object(
        'maxConnections', current_setting('max_connections')::int,
        'privileged', current_setting('superuser_reserved_connections')::int
          + coalesce(current_setting('reserved_connections', true)::int, 0),
        'connections', (SELECT count(*) FROM sessions),
        'pools', (SELECT coalesce(json_agg(pools), '[]') FROM pools)));
  END $body$`;
