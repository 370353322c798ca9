/** The function by which PgBouncer learns a client's password hash. It decides which roles come through a pooler. */

import { SCRAM_ITERATIONS } from "../../base/scram.ts";
import { WRITABLE_NAME } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { POWERFUL_ROLES } from "../../cluster/roles/declared.ts";

export const LOGIN_FUNCTION = "public.login";

/** PgBouncer keeps a pool for each name that it is told, for ever. So all roles that do not exist share this one. */
const UNKNOWN_ROLE = "guacamole_unknown";

/** No password leads to a key of zeros. */
const NO_KEY = `${"A".repeat(43)}=`;

/** Whether the function has given a hash that no password fits. */
export function isRefusal(secret: string): boolean {
  return secret.endsWith(`$${NO_KEY}:${NO_KEY}`);
}

/** Server connections of poolers, by the name in their certificate, that no transaction uses now. */
const IDLE_POOLED = `pg_catalog.pg_stat_get_activity(NULL)
  WHERE state = 'idle' AND starts_with(ssl_client_dn, '/CN=${POOLER_ROLE}/')`;

/** A pooler keeps them long after its clients have left, and PostgreSQL neither drops nor copies a database that has any. */
export const END_POOLED_QUERY = `
  SELECT pg_terminate_backend(pid) FROM ${IDLE_POOLED} AND datid = (SELECT oid FROM pg_database WHERE datname = $1)`;

/** @param database a `WRITABLE_NAME`. Null: one of those that have no line. */
export function authQuery(database: string | null): string {
  return `SELECT * FROM ${LOGIN_FUNCTION}($1, ${database === null ? "NULL" : `'${database}'`})`;
}

/**
 * A role that may not come gets a hash that no password fits: PgBouncer would tell the client of a missing row, and takes NULL for the
 * password "md5".
 *
 * A client may get a connection that is open already, so CONNECT is checked here. Where the database is not known, it is enough to look at
 * those in which the role has a connection: PostgreSQL judges a new one. For the same reason those of dropped roles are ended: a new role
 * of that name would get them.
 */
export const CREATE_LOGIN_FUNCTION = `
  CREATE OR REPLACE FUNCTION ${LOGIN_FUNCTION}(wanted text, wanted_database text, OUT login text, OUT secret text)
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
  DECLARE
    asked record;
  BEGIN
    IF session_user <> '${POOLER_ROLE}' THEN
      RAISE insufficient_privilege USING MESSAGE = 'only ${POOLER_ROLE} may ask for a login';
    END IF;
    SELECT oid, rolname, rolpassword, rolcanlogin AND rolconnlimit <> 0 AS rolcanlogin, rolvaliduntil
      INTO asked FROM pg_catalog.pg_authid WHERE rolname = wanted;
    login := coalesce(asked.rolname, '${UNKNOWN_ROLE}');
    SELECT '${`SCRAM-SHA-256$${SCRAM_ITERATIONS}:`}'
        || encode(substr(sha256(textsend(rolpassword || wanted)), 1, 16), 'base64') || '$${NO_KEY}:${NO_KEY}'
      INTO secret FROM pg_catalog.pg_authid WHERE rolname = session_user;
    secret := coalesce(secret, '${`SCRAM-SHA-256$${SCRAM_ITERATIONS}:${NO_KEY}$${NO_KEY}:${NO_KEY}`}');
    IF asked.rolpassword IS NULL OR NOT asked.rolcanlogin OR asked.rolvaliduntil < statement_timestamp()
      OR starts_with(wanted, 'guacamole_') THEN
      RETURN;
    END IF;
    IF EXISTS (
      WITH RECURSIVE held(id) AS (
        SELECT asked.oid UNION SELECT roleid FROM pg_catalog.pg_auth_members JOIN held ON member = id)
      SELECT FROM held JOIN pg_catalog.pg_authid ON oid = id
      WHERE rolsuper OR rolcreaterole OR rolreplication OR rolbypassrls
        OR rolname IN (${[...POWERFUL_ROLES].map((name) => `'${name}'`).join(", ")})
    ) THEN
      RETURN;
    END IF;
    IF wanted_database IS NOT NULL THEN
      PERFORM FROM pg_catalog.pg_database
      WHERE datname = wanted_database AND NOT (datallowconn AND datconnlimit <> 0 AND has_database_privilege(asked.oid, oid, 'CONNECT'));
    ELSE
      PERFORM FROM pg_catalog.pg_database AS d
      WHERE datname !~ '${WRITABLE_NAME}' AND NOT (datallowconn AND datconnlimit <> 0 AND has_database_privilege(asked.oid, d.oid, 'CONNECT'))
        AND EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE datid = d.oid AND usesysid = asked.oid);
    END IF;
    IF FOUND THEN
      RETURN;
    END IF;
    PERFORM pg_terminate_backend(pid, 1000) FROM ${IDLE_POOLED}
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_authid WHERE oid = usesysid);
    secret := asked.rolpassword;
  END $body$`;
