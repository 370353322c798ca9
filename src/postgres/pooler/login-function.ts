/**
 * Defines the SQL functions from which PgBouncer gets a client's password hash (its `auth_query`), and the
 * supervisor gets the reason why a role is refused (`refusals.ts`).
 */

import { SCRAM_ITERATIONS } from "../../base/scram.ts";
import { PGBOUNCER_NAME_PATTERN } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { REFUSAL_RULES } from "../../cluster/pooler/refusals.ts";

export const LOGIN_FUNCTION = "public.login";
/** The function that returns why a role is refused. */
export const REFUSAL_FUNCTION = "public.standing";
export const REFUSAL_FUNCTION_SIGNATURE = `${REFUSAL_FUNCTION}(text)`;

/**
 * SQL for the list of admissions. An admission lets a privileged role log in through the poolers, and binds
 * the role's name to an oid. The list consists of words of the form `NAME-IN-HEX:OID`.
 *
 * The list is stored as the comment of a function. Only a superuser can write that comment, and standbys and
 * backups have it. A table would make the database look like a user's (`pooler-role.ts`).
 */
export const ADMISSIONS_SQL = `obj_description(to_regprocedure('${REFUSAL_FUNCTION_SIGNATURE}'), 'pg_proc')`;

/** Returns SQL for the bytes of a name in hexadecimal, as a client sends them. */
export function hexOf(name: string): string {
  return `encode(convert_to(${name}::text, getdatabaseencoding()), 'hex')`;
}

/**
 * Returns SQL for the oid of the privileged role that was allowed to log in through the poolers under this
 * name. The value is NULL if the name is not listed in `ADMISSIONS_SQL`.
 */
export function admittedOidSql(name: string): string {
  return `substring(${ADMISSIONS_SQL} FROM '(?:^| )' || ${hexOf(name)} || ':([0-9]+)')`;
}

const REQUIRE_POOLER_ROLE = `IF session_user <> '${POOLER_ROLE}' THEN
      RAISE insufficient_privilege USING MESSAGE = 'only ${POOLER_ROLE} may ask for a login';
    END IF;`;

/**
 * The output `salt` is the start of the password hash, up to and including the salt. It changes with the
 * password, and is no secret: PostgreSQL sends it to anybody who tries to log in.
 */
export const CREATE_REFUSAL_FUNCTION = `
  CREATE OR REPLACE FUNCTION ${REFUSAL_FUNCTION}(wanted text, OUT refusal text, OUT salt text)
  LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
  DECLARE
    asked record;
    admitted text;
  BEGIN
    ${REQUIRE_POOLER_ROLE}
    SELECT * INTO asked FROM pg_catalog.pg_authid WHERE rolname = wanted;
    admitted := ${admittedOidSql("asked.rolname")};
    salt := substring(asked.rolpassword FROM '^(?:md5|SCRAM-SHA-256[$][^$]*[$])');
    refusal := CASE
      ${Object.entries(REFUSAL_RULES)
        .map(([refusal, { sql }]) => `WHEN ${sql} THEN '${refusal}'`)
        .join("\n      ")}
    END;
  END $body$`;

/**
 * The name under which all nonexistent roles are reported to PgBouncer. They share one name because PgBouncer
 * keeps a pool for each name for ever.
 */
export const UNKNOWN_ROLE = "guacamole_unknown";

/** A SCRAM key of zeros in Base64, which no password produces. */
const ZERO_KEY = `${"A".repeat(43)}=`;

/**
 * Checks whether the login function has returned a hash that no password matches, which means that the role
 * is refused.
 */
export function isUnusableHash(secret: string): boolean {
  return secret.endsWith(`$${ZERO_KEY}:${ZERO_KEY}`);
}

/**
 * SQL for the poolers' server connections that are outside any transaction. They are recognized by the name
 * in their certificate.
 */
export const IDLE_POOLED_SESSIONS = `pg_catalog.pg_stat_get_activity(NULL)
  WHERE state = 'idle' AND starts_with(ssl_client_dn, '/CN=${POOLER_ROLE}/')`;

/**
 * Terminates the poolers' idle connections to a database. A pooler keeps such connections long after its
 * clients have disconnected, and PostgreSQL neither drops nor copies a database that has connections.
 */
export const TERMINATE_IDLE_POOLED_QUERY = `
  SELECT pg_terminate_backend(pid) FROM ${IDLE_POOLED_SESSIONS} AND datid = (SELECT oid FROM pg_database WHERE datname = $1)`;

/**
 * Returns PgBouncer's `auth_query` for a database.
 *
 * @param database a name that matches `PGBOUNCER_NAME_PATTERN`, or null for the databases without a line in
 * `[databases]`.
 */
export function authQuery(database: string | null): string {
  return `SELECT * FROM ${LOGIN_FUNCTION}($1, ${database === null ? "NULL" : `'${database}'`})`;
}

/**
 * Creates the function behind `auth_query`. A refused role gets a hash that no password matches. There is no
 * simpler answer: PgBouncer would reveal a missing row to the client, and treats NULL as the password "md5".
 *
 * A client may get a server connection that is already open, so the function checks the `CONNECT` privilege
 * itself. If the database is not known, it is enough to check the databases in which the role has a
 * connection, because PostgreSQL checks each new connection. For the same reason the function terminates the
 * idle connections of dropped roles, which a new role of the same name would otherwise get.
 */
export const CREATE_LOGIN_FUNCTION = `
  CREATE OR REPLACE FUNCTION ${LOGIN_FUNCTION}(wanted text, wanted_database text, OUT login text, OUT secret text)
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
  DECLARE
    asked record;
  BEGIN
    ${REQUIRE_POOLER_ROLE}
    SELECT oid, rolname, rolpassword, (${REFUSAL_FUNCTION}(wanted)).refusal
      INTO asked FROM pg_catalog.pg_authid WHERE rolname = wanted;
    login := coalesce(asked.rolname, '${UNKNOWN_ROLE}');
    SELECT '${`SCRAM-SHA-256$${SCRAM_ITERATIONS}:`}'
        || encode(substr(sha256(textsend(rolpassword || wanted)), 1, 16), 'base64') || '$${ZERO_KEY}:${ZERO_KEY}'
      INTO secret FROM pg_catalog.pg_authid WHERE rolname = session_user;
    secret := coalesce(secret, '${`SCRAM-SHA-256$${SCRAM_ITERATIONS}:${ZERO_KEY}$${ZERO_KEY}:${ZERO_KEY}`}');
    IF asked.oid IS NULL OR asked.refusal IS NOT NULL THEN
      RETURN;
    END IF;
    IF wanted_database IS NOT NULL THEN
      PERFORM FROM pg_catalog.pg_database
      WHERE datname = wanted_database AND NOT (datallowconn AND datconnlimit <> 0 AND has_database_privilege(asked.oid, oid, 'CONNECT'));
    ELSE
      PERFORM FROM pg_catalog.pg_database AS d
      WHERE datname !~ '${PGBOUNCER_NAME_PATTERN}' AND NOT (datallowconn AND datconnlimit <> 0 AND has_database_privilege(asked.oid, d.oid, 'CONNECT'))
        AND EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE datid = d.oid AND usesysid = asked.oid);
    END IF;
    IF FOUND THEN
      RETURN;
    END IF;
    PERFORM pg_terminate_backend(pid, 1000) FROM ${IDLE_POOLED_SESSIONS}
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_authid WHERE oid = usesysid);
    secret := asked.rolpassword;
  END $body$`;
