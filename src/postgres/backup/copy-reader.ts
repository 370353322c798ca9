/**
 * The role that reads tables in a rehearsal's copy, and exists only there. A query of a table runs its owner's code with the caller's
 * rights: views, and whatever the planner folds of indexes, statistics and partition keys. Such code can take a `SET ROLE` back, so this
 * role logs in. The scripts are for `psql`, as the superuser.
 */
import { randomBytes } from "node:crypto";
import { POWERFUL_ROLES } from "../../cluster/roles/declared.ts";
import { literal } from "../quote-sql.ts";

/** Objects below it come from `initdb`. */
const FIRST_NORMAL_OID = 16_384;

/** No role of the cluster has it, with grants and members of its own. */
export function newReaderName(): string {
  return `guacamole_rehearsal_${randomBytes(8).toString("hex")}`;
}

/**
 * Once for the copy. Queries may rely on what is set for the superuser, such as its `search_path`. The role reads the catalogs, too, so
 * they lose what opens the live cluster or a publisher.
 */
export function readerCreation(reader: string): string {
  return `
    CREATE ROLE ${reader} LOGIN BYPASSRLS IN ROLE pg_read_all_data, pg_monitor;
    INSERT INTO pg_db_role_setting
      SELECT setdatabase, '${reader}'::regrole, setconfig FROM pg_db_role_setting
      WHERE pg_get_userbyid(setrole) = session_user;
    UPDATE pg_authid SET rolpassword = 'hidden' WHERE rolpassword IS NOT NULL;
    UPDATE pg_subscription SET subconninfo = '' WHERE subconninfo <> '';`;
}

/** Of a row of `pg_proc` and its `pg_language`: whether its caller gains nothing on the host. Only a superuser calls C code immutable. */
const LENDS_NO_POWER = `
  (lanpltrusted OR provolatile = 'i') AND NOT (prosecdef AND EXISTS (
    SELECT FROM pg_roles WHERE pg_has_role(proowner, pg_roles.oid, 'MEMBER')
      AND (rolsuper OR rolcreaterole OR rolreplication OR rolname IN (${[...POWERFUL_ROLES].map(literal).join(", ")}))))`;

/**
 * For each database: what people take from PUBLIC, and a reader needs.
 *
 * @param settings those that only a superuser may set, so that the role cannot ask for them at its login.
 */
export function readerAdmission(reader: string, settings: Readonly<Record<string, string>>): string {
  // `pg_read_all_data` does not cover large objects.
  const lines = Object.entries({ ...settings, lo_compat_privileges: "on" }).map(
    ([name, value]) => `ALTER ROLE ${reader} IN DATABASE :"DBNAME" SET ${name} = ${literal(value)};`,
  );
  // With this encoding names go back to the server as the bytes that they are.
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
      AND ${LENDS_NO_POWER} \\gexec`;
}
