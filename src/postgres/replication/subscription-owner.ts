/**
 * The SQL for the unprivileged role that owns a declared subscription, from PostgreSQL 16 on
 * (`roadmap/0019-logical-replication.md`).
 */
import type { SubscriptionStatement } from "../../cluster/replication/subscriptions.ts";
import { PRIVILEGED_PREDEFINED_ROLES } from "../../cluster/roles/declared.ts";
import { SUPERUSER } from "../login-fallbacks.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";

/**
 * Returns an SQL expression for the name of a subscription's role. The name is derived from the names of the
 * database and the subscription, because `pg_upgrade` gives a subscription another OID.
 */
const roleOf = (subscription: string) =>
  `('guacamole_subscription_' || left(encode(sha256(convert_to(
    json_build_array(current_database(), ${subscription})::text, getdatabaseencoding())), 'hex'), 24))`;

/** Returns a subquery for the OIDs of the tables that the query `tables` selects, and of their partitions. */
export const withPartitions = (tables: string) => `(
  WITH RECURSIVE parts (id) AS (${tables}
    UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = id JOIN pg_class AS part ON part.oid = inhrelid AND part.relispartition)
  SELECT id FROM parts)`;

const SUBSCRIBED_TABLES = withPartitions("SELECT srrelid FROM pg_subscription_rel WHERE srsubid = own.oid");

/**
 * The owners of the subscribed tables. `pg_database_owner` cannot be granted to a role, so the database's
 * owner, who is its only member, is selected instead.
 */
const TABLE_OWNERS = `(
  SELECT CASE WHEN relowner = 'pg_database_owner'::regrole THEN datdba ELSE relowner END AS id
  FROM pg_class, pg_database WHERE pg_class.oid IN ${SUBSCRIBED_TABLES} AND pg_database.oid = own.subdbid)`;

/** An SQL expression for the `SubscriptionOwnership` of the `pg_subscription` row with the alias `own`. */
export const OWNERSHIP_EXPRESSION = `(
  SELECT json_build_object(
    'role', wanted.name,
    'owner', CASE WHEN subowner = role.oid THEN 'role'
      WHEN (SELECT rolsuper FROM pg_roles WHERE oid = subowner) THEN 'superuser' ELSE 'other' END,
    'runsAsOwner', to_jsonb(own) @> '{"subrunasowner": true}',
    'tableOwners', ARRAY(SELECT DISTINCT pg_get_userbyid(id) FROM ${TABLE_OWNERS} AS owners WHERE id IS DISTINCT FROM role.oid ORDER BY 1),
    'powerfulOwners', ARRAY(SELECT DISTINCT pg_get_userbyid(id) FROM ${TABLE_OWNERS} AS owners, pg_roles AS power
      WHERE (power.rolsuper OR power.rolcreaterole OR power.rolreplication
          OR power.rolname IN (${[...PRIVILEGED_PREDEFINED_ROLES].map(quoteSqlLiteral).join(", ")}))
        AND pg_has_role(owners.id, power.oid, 'MEMBER') ORDER BY 1),
    'memberOf', ARRAY(SELECT DISTINCT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = role.oid ORDER BY 1),
    'closedSchemas', ARRAY(SELECT nspname FROM pg_namespace
      WHERE oid IN (SELECT relnamespace FROM pg_class WHERE oid IN ${SUBSCRIBED_TABLES})
        AND has_schema_privilege(role.oid, pg_namespace.oid, 'USAGE') IS NOT TRUE ORDER BY 1),
    'isReady', coalesce(role.rolcanlogin AND has_database_privilege(role.oid, subdbid, 'CONNECT')
      AND to_jsonb(own) @> '{"subpasswordrequired": false}', false))
  FROM (SELECT ${roleOf("own.subname")} AS name) AS wanted LEFT JOIN pg_roles AS role ON role.rolname = wanted.name)`;

/**
 * Returns the statements that give a subscription to its dedicated role, or back to the superuser. They must
 * run in one transaction. The worker restarts under the new owner, and continues at its replication origin.
 */
export function changeSubscriptionOwnerSql({
  inside,
  subscription,
  to,
}: Extract<SubscriptionStatement, { kind: "own-subscription" }>): readonly string[] {
  const alter = `ALTER SUBSCRIPTION ${quoteSqlIdentifier(subscription)}`;
  if (to === null)
    return [`${alter} OWNER TO ${quoteSqlIdentifier(SUPERUSER)}`, dropSubscriptionRoleSql(subscription)];
  const role = quoteSqlIdentifier(to.role);
  return [
    `DO ${quoteSqlLiteral(`BEGIN CREATE ROLE ${role}; EXCEPTION WHEN duplicate_object THEN NULL; END`)}`,
    // A worker needs `LOGIN`. The role may set a password for itself, but cannot lift `VALID UNTIL`, so no
    // such password is valid.
    `ALTER ROLE ${role} LOGIN VALID UNTIL '1970-01-01 00:00:00+00'`,
    `GRANT CONNECT ON DATABASE ${quoteSqlIdentifier(inside)} TO ${role}`,
    ...to.schemas.map((schema) => `GRANT USAGE ON SCHEMA ${quoteSqlIdentifier(schema)} TO ${role}`),
    ...to.leaves.map((other) => `REVOKE ${quoteSqlIdentifier(other)} FROM ${role}`),
    ...to.joins.map((other) => `GRANT ${quoteSqlIdentifier(other)} TO ${role}`),
    // With this option, only a superuser can alter the subscription. Otherwise its owner could point it at
    // this server's Unix socket.
    `${alter} SET (password_required = false)`,
    `${alter} OWNER TO ${role}`,
  ];
}

/**
 * Returns the statement that drops a subscription's role, once the role does not own the subscription. If the
 * role owns anything else, or has privileges in another database, it remains, with `NOLOGIN`.
 */
export function dropSubscriptionRoleSql(subscription: string): string {
  return `DO ${quoteSqlLiteral(`
    DECLARE name text := ${roleOf(`${quoteSqlLiteral(subscription)}::text`)};
    BEGIN
      IF to_regrole(name) IS NULL THEN RETURN; END IF;
      EXECUTE format('ALTER ROLE %I NOLOGIN', name);
      IF EXISTS (SELECT FROM pg_shdepend WHERE refobjid = to_regrole(name) AND (deptype = 'o'
        OR dbid NOT IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())))) THEN RETURN; END IF;
      EXECUTE format('DROP OWNED BY %I', name);
      EXECUTE format('DROP ROLE %I', name);
    END`)}`;
}
