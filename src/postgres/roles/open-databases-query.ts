/**
 * Returns the databases that every role can enter, as rows of the type `OpenDatabase`. `postgres` is left out,
 * because it is meant to be open. `pg_shdepend` shows who uses a database without a connection to it. That catalog
 * can be large, so it is read only if the parameter is true. A member that needs `SET ROLE` does not inherit its
 * group's `CONNECT`, so it counts as a user itself.
 */
export const OPEN_DATABASES_QUERY = `
  WITH granted AS (
    SELECT pg_database.oid AS database, grantee, array_agg(DISTINCT lower(privilege_type)) AS has
    FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) GROUP BY 1, 2),
  used AS (
    SELECT DISTINCT dbid, refobjid FROM pg_shdepend WHERE $1::boolean AND refclassid = 'pg_authid'::regclass),
  needing_set_role AS (
    SELECT dbid, login.oid FROM (TABLE used UNION SELECT oid, datdba FROM pg_database WHERE $1::boolean) AS each, pg_roles AS login
    WHERE refobjid IN (SELECT roleid FROM pg_auth_members) AND rolcanlogin AND login.oid IN (SELECT member FROM pg_auth_members)
      AND pg_has_role(login.oid, refobjid, 'MEMBER') AND NOT pg_has_role(login.oid, refobjid, 'USAGE')),
  users AS (
    SELECT dbid AS database, json_agg(json_build_object('role', rolname, 'has', coalesce(has, '{}')) ORDER BY rolname) AS roles
    FROM (TABLE used UNION TABLE needing_set_role) AS each
      JOIN pg_roles ON pg_roles.oid = refobjid
      LEFT JOIN granted ON database = dbid AND grantee = refobjid
    WHERE NOT rolsuper AND rolname !~ '^guacamole_' AND NOT 'connect' = ANY (coalesce(has, '{}')) GROUP BY 1)
  SELECT datname AS name,
    jsonb_build_array(jsonb_build_object('role', 'public', 'has', has)) || coalesce(roles::jsonb, '[]') AS privileges
  FROM pg_database JOIN granted ON granted.database = oid AND grantee = 0 LEFT JOIN users USING (database)
  WHERE 'connect' = ANY (has) AND datallowconn AND datconnlimit <> -2 AND datname <> 'postgres' ORDER BY datname`;
