/**
 * SQL for the unprivileged role that reads tables during a restore test, and that exists only in the
 * temporary copy. The scripts are run by `psql` as the superuser.
 *
 * A query of a table can run code of the table's owner with the caller's privileges: views, and expressions
 * of indexes, statistics and partition keys that the planner folds into constants. That code could undo a
 * `SET ROLE`, so the reader role logs in by itself.
 */
import { randomBytes } from "node:crypto";
import { PRIVILEGED_PREDEFINED_ROLES } from "../../cluster/roles/declared.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";

/** Objects with a lower OID were created by `initdb`. */
const FIRST_NORMAL_OID = 16_384;

/**
 * Returns a random role name, so that it cannot match a role of the cluster that already has grants and
 * members.
 */
export function newReaderName(): string {
  return `guacamole_rehearsal_${randomBytes(8).toString("hex")}`;
}

/**
 * Returns the script that creates the reader role, to be run once per copy. The role inherits the superuser's
 * settings, such as `search_path`, because queries may rely on them. The role can also read the catalogs, so
 * the script erases the passwords and connection strings that would give access to the live cluster or to a
 * publisher.
 */
export function createReaderScript(reader: string): string {
  return `
    CREATE ROLE ${reader} LOGIN BYPASSRLS IN ROLE pg_read_all_data, pg_monitor;
    INSERT INTO pg_db_role_setting
      SELECT setdatabase, '${reader}'::regrole, setconfig FROM pg_db_role_setting
      WHERE pg_get_userbyid(setrole) = session_user;
    UPDATE pg_authid SET rolpassword = 'hidden' WHERE rolpassword IS NOT NULL;
    UPDATE pg_subscription SET subconninfo = '' WHERE subconninfo <> '';`;
}

/**
 * An SQL condition on a row of `pg_proc` and its `pg_language`: calling the function gives the caller no
 * privileges on the host. An immutable function in an untrusted language passes, because only a superuser can
 * declare C code immutable.
 */
const IS_SAFE_TO_EXECUTE = `
  (lanpltrusted OR provolatile = 'i') AND NOT (prosecdef AND EXISTS (
    SELECT FROM pg_roles WHERE pg_has_role(proowner, pg_roles.oid, 'MEMBER')
      AND (rolsuper OR rolcreaterole OR rolreplication OR rolname IN (${[...PRIVILEGED_PREDEFINED_ROLES].map(quoteSqlLiteral).join(", ")}))))`;

/**
 * Returns the script, to be run in each database, that grants the reader role the privileges which it needs
 * and which people often revoke from PUBLIC.
 *
 * @param settings parameters that only a superuser may set, so that the role cannot request them when it logs
 * in.
 */
export function grantReaderScript(reader: string, settings: Readonly<Record<string, string>>): string {
  // `pg_read_all_data` does not cover large objects.
  const lines = Object.entries({ ...settings, lo_compat_privileges: "on" }).map(
    ([name, value]) => `ALTER ROLE ${reader} IN DATABASE :"DBNAME" SET ${name} = ${quoteSqlLiteral(value)};`,
  );
  // With SQL_ASCII, names are sent back to the server byte for byte.
  return `
    SET client_encoding = SQL_ASCII;
    ${lines.join("\n")}
    ALTER DATABASE :"DBNAME" CONNECTION LIMIT -1;
    GRANT CONNECT ON DATABASE :"DBNAME" TO ${reader};
    DELETE FROM pg_statistic WHERE starelid IN ('pg_authid'::regclass, 'pg_subscription'::regclass);
    SELECT 'GRANT USAGE ON LANGUAGE plpgsql TO ${reader}' FROM pg_language WHERE lanname = 'plpgsql' AND lanpltrusted
    UNION ALL
    SELECT format('GRANT EXECUTE ON ROUTINE %s TO ${reader}', pg_proc.oid::regprocedure)
    FROM pg_proc JOIN pg_language ON pg_language.oid = prolang
    WHERE pg_proc.oid >= ${FIRST_NORMAL_OID} AND NOT has_function_privilege('${reader}', pg_proc.oid, 'EXECUTE')
      AND ${IS_SAFE_TO_EXECUTE} \\gexec`;
}
