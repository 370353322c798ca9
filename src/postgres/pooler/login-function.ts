/** The functions by which PgBouncer learns a client's password hash, and its supervisor why a role is refused (`refusals.ts`). */

import { SCRAM_ITERATIONS } from "../../base/scram.ts";
import { WRITABLE_NAME } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { GROUNDS } from "../../cluster/pooler/refusals.ts";

export const LOGIN_FUNCTION = "public.login";
/** A primary of release 0.4.0 does not make it. */
export const STANDING_FUNCTION = "public.standing";
export const STANDING_SIGNATURE = `${STANDING_FUNCTION}(text)`;

/**
 * Which role each admitted name stands for, as words `NAME-IN-HEX:OID`. They are the comment of a function: only a superuser can write that,
 * standbys and backups have it, and a table would make the database somebody else's (`pooler-role.ts`).
 */
export const ADMISSIONS = `obj_description(to_regprocedure('${STANDING_SIGNATURE}'), 'pg_proc')`;

/** SQL for the bytes of a name, as a client sends them. */
export function hexOf(name: string): string {
  return `encode(convert_to(${name}::text, getdatabaseencoding()), 'hex')`;
}

/** SQL for the oid that an admission of this name is for. NULL: there is none. */
export function admittedOid(name: string): string {
  return `substring(${ADMISSIONS} FROM '(?:^| )' || ${hexOf(name)} || ':([0-9]+)')`;
}

const ONLY_FOR_POOLERS = `IF session_user <> '${POOLER_ROLE}' THEN
      RAISE insufficient_privilege USING MESSAGE = 'only ${POOLER_ROLE} may ask for a login';
    END IF;`;

/** `salt` is the beginning of the hash. It changes with the password, and PostgreSQL tells it to whoever tries to log in. */
export const CREATE_STANDING_FUNCTION = `
  CREATE OR REPLACE FUNCTION ${STANDING_FUNCTION}(wanted text, OUT refusal text, OUT salt text)
  LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
  DECLARE
    asked record;
    admitted text;
  BEGIN
    ${ONLY_FOR_POOLERS}
    SELECT * INTO asked FROM pg_catalog.pg_authid WHERE rolname = wanted;
    admitted := ${admittedOid("asked.rolname")};
    salt := substring(asked.rolpassword FROM '^(?:md5|SCRAM-SHA-256[$][^$]*[$])');
    refusal := CASE
      ${Object.entries(GROUNDS)
        .map(([refusal, { sql }]) => `WHEN ${sql} THEN '${refusal}'`)
        .join("\n      ")}
    END;
  END $body$`;

/** PgBouncer keeps a pool for each name that it is told, for ever. So all roles that do not exist share this one. */
export const UNKNOWN_ROLE = "guacamole_unknown";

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
    ${ONLY_FOR_POOLERS}
    SELECT oid, rolname, rolpassword, (${STANDING_FUNCTION}(wanted)).refusal
      INTO asked FROM pg_catalog.pg_authid WHERE rolname = wanted;
    login := coalesce(asked.rolname, '${UNKNOWN_ROLE}');
    SELECT '${`SCRAM-SHA-256$${SCRAM_ITERATIONS}:`}'
        || encode(substr(sha256(textsend(rolpassword || wanted)), 1, 16), 'base64') || '$${NO_KEY}:${NO_KEY}'
      INTO secret FROM pg_catalog.pg_authid WHERE rolname = session_user;
    secret := coalesce(secret, '${`SCRAM-SHA-256$${SCRAM_ITERATIONS}:${NO_KEY}$${NO_KEY}:${NO_KEY}`}');
    IF asked.oid IS NULL OR asked.refusal IS NOT NULL THEN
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
