/** Validates and merges the declarations of databases, as far as that is possible without a server. */

import { isSameJson } from "../../base/json-hash.ts";
import { POOLER_DATABASE } from "../pooler/pooler-access.ts";
import { validateLogical } from "../replication/check-logical.ts";
import { MASK } from "../spec/secrets.ts";
import {
  validateDefaultGrants,
  validateGrantees,
  validateOwner,
  validateSchemaGrants,
} from "./check-grants.ts";
import { adminOnlySettings, mergedMapField, validateName, validateSettings } from "./check-role.ts";
import { type DatabaseSpec, type SchemaSpec, SYSTEM_DATABASES } from "./declared.ts";
import { validateEntryCount } from "./entry-limit.ts";
import { mergedGrants, OBJECT_KINDS, withoutRevokedExceptions } from "./grants.ts";

type DatabaseFields = Omit<DatabaseSpec, "since">;

const ENCODING = /^[A-Za-z0-9_-]{1,32}$/;
const LOCALE = /^[A-Za-z0-9_.@-]{1,64}$/;
const CONNECTIONS_MAX = 262_143;

/** Returns why no database with this name can be declared, or null if the name is allowed. */
export function validateDatabaseName(name: string): string | null {
  if (name === "template0") return "it is PostgreSQL's own template, and cannot be changed";
  if (name === POOLER_DATABASE) return "it is reserved for guacamole, whose poolers look up logins there";
  return validateName(name);
}

/** Returns what is wrong with a database's declaration, or null if no error can be found without a server. */
export function validateDatabase(name: string, database: DatabaseFields): string | null {
  const { isAbsent, isTrusted: _, connectionLimit = -1, encoding = "UTF8", locale = "C", ...rest } = database;
  if (isAbsent === true) {
    if (SYSTEM_DATABASES.has(name))
      return "it cannot be dropped, because guacamole or CREATE DATABASE needs it";
    return Object.values(rest).every((value) => value === undefined)
      ? null
      : "a database with 'state: absent' can have no other fields";
  }
  if (!Number.isInteger(connectionLimit) || connectionLimit < -1 || connectionLimit > CONNECTIONS_MAX)
    return `connectionLimit must be from -1 (no limit) to ${CONNECTIONS_MAX}`;
  if (!ENCODING.test(encoding)) return "encoding must be a name such as UTF8";
  if (!LOCALE.test(locale)) return "locale must be a name such as C.UTF-8";
  const ownerProblem = database.owner === undefined ? null : validateOwner(database.owner);
  if (ownerProblem !== null) return `owner: ${ownerProblem}`;
  return (
    validateSettings(database.settings ?? {}) ??
    validateGrantees(database.privileges) ??
    validateContents(database) ??
    validateLogical(database) ??
    validateDefaultGrants(database.defaultPrivileges)
  );
}

function validateContents({ extensions = {}, schemas = {} }: DatabaseFields): string | null {
  const excess = validateEntryCount("extensions and schemas", [extensions, schemas].flatMap(Object.values));
  if (excess !== null) return excess;
  for (const [name, extension] of Object.entries(extensions)) {
    const problem =
      validateName(name) ??
      (extension?.schema === undefined ? null : validateSchemaName(extension.schema, true));
    if (problem !== null) return `extension '${name.slice(0, 80)}': ${problem}`;
  }
  for (const [name, schema] of Object.entries(schemas)) {
    const problem =
      validateSchemaName(name) ??
      (schema?.owner === undefined ? null : validateOwner(schema.owner)) ??
      validateGrantees(schema?.privileges) ??
      (schema === null ? null : validateSchemaGrants(schema));
    if (problem !== null) return `schema '${name.slice(0, 80)}': ${problem}`;
  }
  return null;
}

function validateSchemaName(name: string, isForExtension = false): string | null {
  if (isForExtension && name === "pg_catalog") return null;
  if (name.startsWith("pg_") || name === "information_schema") return "it belongs to PostgreSQL";
  return validateName(name);
}

/**
 * Returns the parts of a declaration that need the scope `admin`, as far as the declaration itself shows
 * that.
 *
 * Only `admin` can add, change or drop a subscription. So every declared subscription is trusted, even if the
 * database's declaration lacks `isTrusted`.
 * @param present the declaration that `database` replaces.
 */
export function adminOnlyDatabaseParts(
  name: string,
  database: DatabaseFields,
  present: DatabaseFields | null,
): readonly string[] {
  const before = new Map(Object.entries(present?.subscriptions ?? {}));
  const changedSubscriptions = Object.entries(database.subscriptions ?? {}).filter(
    ([subscription, spec]) => !before.has(subscription) || !isSameJson(before.get(subscription), spec),
  );
  return [
    ...(SYSTEM_DATABASES.has(name) ? ["this database"] : []),
    ...adminOnlySettings([database.settings ?? {}]),
    // A subscription needs `admin`, because PostgreSQL connects to another server for it, and stores the
    // received data with a superuser's rights.
    ...changedSubscriptions.map(([subscription]) => `subscription ${subscription}`),
  ];
}

/**
 * Merges a change into the present declaration. Each field of the change replaces the present value, and maps
 * are merged entry by entry. All other fields stay as they are.
 */
export function mergedDatabase(present: DatabaseFields | null, change: DatabaseFields): DatabaseFields {
  if (change.isAbsent === true || present === null || present.isAbsent === true) return change;
  const {
    isTrusted: _,
    settings,
    extensions,
    schemas,
    privileges,
    defaultPrivileges,
    ...otherFields
  } = present;
  const { publications, subscriptions, logicalSlots, ...plainFields } = otherFields;
  const defaults = mergedGrants(defaultPrivileges, change.defaultPrivileges);
  return {
    ...plainFields,
    ...change,
    ...mergedMapField("settings", settings, change.settings),
    ...mergedMapField("extensions", extensions, change.extensions),
    ...mergedMapField("privileges", privileges, change.privileges),
    ...mergedMapField("publications", publications, change.publications),
    ...mergedMapField("subscriptions", subscriptions, change.subscriptions),
    ...mergedMapField("logicalSlots", logicalSlots, change.logicalSlots),
    ...mergedMapField("schemas", schemas, mergedSchemas(schemas, change.schemas)),
    ...(defaults === undefined ? {} : { defaultPrivileges: defaults }),
  };
}

type Subscriptions = NonNullable<DatabaseFields["subscriptions"]>;

/**
 * Returns the changed subscriptions with their passwords filled in. A masked or missing password stands for
 * the present password, provided that the subscription names a publisher's hosts and still connects as the
 * same role.
 */
export function withSubscriptionPasswords(
  present: Subscriptions = {},
  change: Subscriptions = {},
): Subscriptions {
  return Object.fromEntries(
    Object.entries(change).map(([name, spec]) => {
      const before = Object.hasOwn(present, name) ? (present[name] ?? null) : null;
      if (spec === null || (spec.password !== undefined && spec.password !== MASK)) return [name, spec];
      const { password: _, ...rest } = spec;
      const isSameUser = spec.source.hosts !== undefined && before?.source.user === spec.source.user;
      return [
        name,
        isSameUser && before?.password !== undefined ? { ...rest, password: before.password } : rest,
      ];
    }),
  );
}

function mergedSchemas(
  present: DatabaseFields["schemas"] = {},
  change: DatabaseFields["schemas"] = {},
): DatabaseFields["schemas"] {
  const entries = Object.entries(change).map(([name, schema]): readonly [string, SchemaSpec | null] => {
    const before = Object.hasOwn(present, name) ? (present[name] ?? null) : null;
    if (schema === null || before === null) return [name, schema];
    const grants = [...OBJECT_KINDS, "defaultPrivileges" as const].flatMap((key) => {
      const kept =
        key === "defaultPrivileges" ? before[key] : withoutRevokedExceptions(before[key], schema[key]);
      const merged = mergedGrants<object>(kept, schema[key]);
      return merged === undefined ? [] : [[key, merged] as const];
    });
    return [
      name,
      {
        ...before,
        ...schema,
        ...mergedMapField("privileges", before.privileges, schema.privileges),
        ...Object.fromEntries(grants),
      },
    ];
  });
  return Object.fromEntries(entries);
}
