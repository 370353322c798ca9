/** Renders the planned changes of roles, databases and their contents as SQL. */
import { unreachable } from "../../base/assert.ts";
import { namesInSetting } from "../../cluster/parameters/setting-list.ts";
import {
  type CatalogStatement,
  type DatabaseStatement,
  type InDatabaseStatement,
  type LogicalStatement,
  type RoleAttributes,
  UNFINISHED_DATABASE_LIMIT,
} from "../../cluster/roles/catalog.ts";
import { PUBLIC_ROLE, ROLE_FLAGS, type RoleFlag } from "../../cluster/roles/declared.ts";
import type { ObjectKind } from "../../cluster/roles/grants.ts";
import { quoteSqlIdentifier, quoteSqlLiteral } from "../quote-sql.ts";

const FLAG_KEYWORDS: Readonly<Record<RoleFlag, string>> = {
  login: "LOGIN",
  superuser: "SUPERUSER",
  createdb: "CREATEDB",
  createrole: "CREATEROLE",
  replication: "REPLICATION",
  bypassrls: "BYPASSRLS",
  inherit: "INHERIT",
};

/** Returns the SQL of one statement, without a semicolon. */
export function renderCatalogStatement(statement: Exclude<CatalogStatement, LogicalStatement>): string {
  switch (statement.kind) {
    case "create-role":
      return `CREATE ROLE ${quoteSqlIdentifier(statement.role)}${renderAttributes(statement.attributes)}`;
    case "alter-role":
      return `ALTER ROLE ${quoteSqlIdentifier(statement.role)}${renderAttributes(statement.attributes)}`;
    case "drop-role":
      return `DROP ROLE ${quoteSqlIdentifier(statement.role)}`;
    case "grant-role": {
      const option = statement.isAdmin ? " WITH ADMIN OPTION" : "";
      return `GRANT ${quoteSqlIdentifier(statement.role)} TO ${quoteSqlIdentifier(statement.member)}${option}`;
    }
    case "revoke-role": {
      const { role, member, grantor, isAdminOnly } = statement;
      const option = isAdminOnly ? "ADMIN OPTION FOR " : "";
      const by = grantor === null ? "" : ` GRANTED BY ${quoteSqlIdentifier(grantor)}`;
      return `REVOKE ${option}${quoteSqlIdentifier(role)} FROM ${quoteSqlIdentifier(member)}${by}`;
    }
    case "inherit-role": {
      const { role, member, grantor, inherits } = statement;
      return `GRANT ${quoteSqlIdentifier(role)} TO ${quoteSqlIdentifier(member)} WITH INHERIT ${inherits ? "TRUE" : "FALSE"} GRANTED BY ${quoteSqlIdentifier(grantor)}`;
    }
    case "set-role": {
      const { role, database, name, value } = statement;
      const where = database === null ? "" : ` IN DATABASE ${quoteSqlIdentifier(database)}`;
      return `ALTER ROLE ${quoteSqlIdentifier(role)}${where} ${renderSetting(name, value)}`;
    }
    default:
      return "inside" in statement ? renderInDatabase(statement) : renderDatabase(statement);
  }
}

function renderDatabase(statement: DatabaseStatement): string {
  const database = quoteSqlIdentifier(statement.database);
  switch (statement.kind) {
    case "create-database": {
      const { owner, template, encoding, locale } = statement;
      const clauses = [
        ...(owner === undefined ? [] : [`OWNER ${quoteSqlIdentifier(owner)}`]),
        ...(template === undefined ? [] : [`TEMPLATE ${quoteSqlIdentifier(template)}`]),
        ...(encoding === undefined ? [] : [`ENCODING ${quoteSqlLiteral(encoding)}`]),
        ...(locale === undefined ? [] : [`LOCALE ${quoteSqlLiteral(locale)}`]),
        `ALLOW_CONNECTIONS false CONNECTION LIMIT ${UNFINISHED_DATABASE_LIMIT}`,
      ];
      return [`CREATE DATABASE ${database}`, ...clauses].join(" ");
    }
    case "finish-database":
      // PostgreSQL runs several statements in one message as one transaction.
      return [
        `REVOKE CONNECT ON DATABASE ${database} FROM PUBLIC`,
        ...(statement.admitted ?? []).map(
          (role) => `GRANT CONNECT ON DATABASE ${database} TO ${renderGrantee(role)}`,
        ),
        `ALTER DATABASE ${database} ALLOW_CONNECTIONS true CONNECTION LIMIT -1`,
      ].join(";\n");
    case "drop-database":
      return `DROP DATABASE ${database}`;
    case "own-database": {
      const { owner, formerOwner } = statement;
      return [
        `ALTER DATABASE ${database} OWNER TO ${quoteSqlIdentifier(owner)}`,
        ...(formerOwner === undefined ? [] : [renderConnectIfUsed(statement.database, formerOwner)]),
      ].join(";\n");
    }
    case "limit-database":
      return `ALTER DATABASE ${database} CONNECTION LIMIT ${statement.connectionLimit}`;
    case "set-database":
      return `ALTER DATABASE ${database} ${renderSetting(statement.name, statement.value)}`;
    case "grant-database":
      return `GRANT ${renderPrivileges(statement.privileges)} ON DATABASE ${database} TO ${renderGrantee(statement.role)}`;
    case "revoke-database":
      return `REVOKE ${renderPrivileges(statement.privileges)} ON DATABASE ${database} FROM ${renderGrantee(statement.role)}`;
    default:
      return unreachable(statement);
  }
}

function renderConnectIfUsed(database: string, role: string): string {
  const body = `BEGIN
    IF EXISTS (SELECT FROM pg_shdepend JOIN pg_database ON pg_database.oid = dbid JOIN pg_roles ON pg_roles.oid = refobjid
      WHERE refclassid = 'pg_authid'::regclass AND datname = ${quoteSqlLiteral(database)} AND rolname = ${quoteSqlLiteral(role)})
    THEN GRANT CONNECT ON DATABASE ${quoteSqlIdentifier(database)} TO ${quoteSqlIdentifier(role)};
    END IF;
  END`;
  return `DO ${quoteSqlLiteral(body)}`;
}

function renderInDatabase(statement: InDatabaseStatement): string {
  switch (statement.kind) {
    case "create-schema": {
      const owner = statement.owner === null ? "" : ` AUTHORIZATION ${quoteSqlIdentifier(statement.owner)}`;
      return `CREATE SCHEMA ${quoteSqlIdentifier(statement.schema)}${owner}`;
    }
    case "own-schema":
      return `ALTER SCHEMA ${quoteSqlIdentifier(statement.schema)} OWNER TO ${quoteSqlIdentifier(statement.owner ?? "postgres")}`;
    case "drop-schema":
      return `DROP SCHEMA ${quoteSqlIdentifier(statement.schema)}`;
    case "grant-schema":
      return `GRANT ${renderPrivileges(statement.privileges)} ON SCHEMA ${quoteSqlIdentifier(statement.schema)} TO ${renderGrantee(statement.role)}`;
    case "revoke-schema":
      return `REVOKE ${renderPrivileges(statement.privileges)} ON SCHEMA ${quoteSqlIdentifier(statement.schema)} FROM ${renderGrantee(statement.role)}`;
    case "create-extension": {
      const { extension, schema, version } = statement;
      const where = schema === null ? "" : ` SCHEMA ${quoteSqlIdentifier(schema)}`;
      const versionClause = version === null ? "" : ` VERSION ${quoteSqlLiteral(version)}`;
      return `CREATE EXTENSION ${quoteSqlIdentifier(extension)}${where}${versionClause}`;
    }
    case "update-extension":
      return `ALTER EXTENSION ${quoteSqlIdentifier(statement.extension)} UPDATE TO ${quoteSqlLiteral(statement.version)}`;
    case "move-extension":
      return `ALTER EXTENSION ${quoteSqlIdentifier(statement.extension)} SET SCHEMA ${quoteSqlIdentifier(statement.schema)}`;
    case "drop-extension":
      return `DROP EXTENSION ${quoteSqlIdentifier(statement.extension)}`;
    case "grant-objects":
      return `GRANT ${renderPrivilegesOnObjects(statement)} TO ${renderGrantee(statement.role)}`;
    case "revoke-objects":
      return `REVOKE ${renderPrivilegesOnObjects(statement)} FROM ${renderGrantee(statement.role)}`;
    case "grant-default":
      return `${renderAlterDefaults(statement)} GRANT ${renderPrivileges(statement.privileges)} ON ${statement.objects.toUpperCase()} TO ${renderGrantee(statement.role)}`;
    case "revoke-default":
      return `${renderAlterDefaults(statement)} REVOKE ${renderPrivileges(statement.privileges)} ON ${statement.objects.toUpperCase()} FROM ${renderGrantee(statement.role)}`;
    default:
      return unreachable(statement);
  }
}

const OBJECT_KEYWORDS: Readonly<Record<ObjectKind, string>> = {
  tables: "TABLE",
  sequences: "SEQUENCE",
  functions: "ROUTINE",
  types: "TYPE",
  columns: "TABLE",
};

type ObjectsStatement = Extract<InDatabaseStatement, { readonly names: unknown }>;

/**
 * Renders the `privileges ON objects` part of `GRANT` and `REVOKE`. The argument types of a function are
 * inserted unchanged, because they come from PostgreSQL, which has quoted them where necessary.
 */
function renderPrivilegesOnObjects({ objects, schema, names, privileges }: ObjectsStatement): string {
  const qualify = (name: string) => `${quoteSqlIdentifier(schema)}.${quoteSqlIdentifier(name)}`;
  if (objects === "columns") {
    const columns = names
      .map(({ detail, isList }) => (isList === true ? detail : quoteSqlIdentifier(detail ?? "")))
      .join(", ");
    const tables = [...new Set(names.map(({ name }) => qualify(name)))];
    const all = privileges.map((each) => `${renderPrivileges([each])} (${columns})`);
    return `${all.join(", ")} ON ${OBJECT_KEYWORDS[objects]} ${tables.join(", ")}`;
  }
  const all = names.map(({ name, detail }) => `${qualify(name)}${detail === null ? "" : `(${detail})`}`);
  return `${renderPrivileges(privileges)} ON ${OBJECT_KEYWORDS[objects]} ${all.join(", ")}`;
}

type DefaultsStatement = Extract<InDatabaseStatement, { readonly creator: string }>;

function renderAlterDefaults({ creator, schema }: DefaultsStatement): string {
  const where = schema === null ? "" : ` IN SCHEMA ${quoteSqlIdentifier(schema)}`;
  return `ALTER DEFAULT PRIVILEGES FOR ROLE ${quoteSqlIdentifier(creator)}${where}`;
}

/** Renders privileges as keywords. They come from fixed lists, and the server refuses any other word. */
function renderPrivileges(privileges: readonly string[]): string {
  return privileges.map((each) => each.toUpperCase().replace(/[^A-Z]/g, "")).join(", ");
}

function renderGrantee(role: string): string {
  return role === PUBLIC_ROLE ? "PUBLIC" : quoteSqlIdentifier(role);
}

function renderAttributes(wanted: RoleAttributes): string {
  const { connectionLimit, validUntil, password } = wanted;
  const clauses = ROLE_FLAGS.flatMap((flag) => {
    const value = wanted[flag];
    return value === undefined ? [] : [value ? FLAG_KEYWORDS[flag] : `NO${FLAG_KEYWORDS[flag]}`];
  });
  if (connectionLimit !== undefined) clauses.push(`CONNECTION LIMIT ${connectionLimit}`);
  if (validUntil !== undefined) clauses.push(`VALID UNTIL ${quoteSqlLiteral(validUntil ?? "infinity")}`);
  if (password !== undefined)
    clauses.push(`PASSWORD ${password === null ? "NULL" : quoteSqlLiteral(password)}`);
  return clauses.length === 0 ? "" : ` ${clauses.join(" ")}`;
}

function renderSetting(name: string, value: string | null): string {
  const parameter = name.split(".").map(quoteSqlIdentifier).join(".");
  if (value === null) return `RESET ${parameter}`;
  const names = namesInSetting(name, value);
  // The grammar of `SET` has no empty list, so an empty list is written as one empty name.
  const values = names === null || names.length === 0 ? [value] : names;
  return `SET ${parameter} TO ${values.map(quoteSqlLiteral).join(", ")}`;
}
