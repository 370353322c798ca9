/** Decides what a step that reverts a difference from the spec means for the operator. The functions are pure. */
import type { ObservedCatalog } from "../../cluster/roles/catalog.ts";
import type { ReturnedAccess } from "../../cluster/roles/corrections.ts";
import type { CatalogStep } from "./catalog-step.ts";

/** Returns the access that a step gives back to a role, compared with the catalogs before the step. */
export function returnedAccessOf(
  { item, statement }: CatalogStep,
  { roles }: ObservedCatalog,
): ReturnedAccess[] {
  if (statement.kind === "create-role")
    return statement.attributes.login === true ? [{ role: item.name, part: "existence" }] : [];
  if (statement.kind !== "alter-role") return [];
  const { password, login, validUntil, connectionLimit } = statement.attributes;
  const before = roles.get(statement.role);
  const isReturned = {
    password: typeof password === "string",
    login: login === true,
    validUntil:
      validUntil === null ||
      (validUntil !== undefined && before?.validUntil != null && validUntil > before.validUntil),
    connectionLimit: connectionLimit !== undefined && before?.connectionLimit === 0,
  };
  return (["password", "login", "validUntil", "connectionLimit"] as const)
    .filter((part) => isReturned[part])
    .map((part) => ({ role: item.name, part }));
}

/** Returns a key for each table, sequence, function and type whose privileges were read. */
export function objectKeysOf({ databases }: ObservedCatalog): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const [database, { inside }] of databases)
    for (const [schema, objects] of inside?.objects ?? [])
      for (const { name } of Object.values(objects).flat()) keys.add(objectKeyOf(database, schema, name));
  return keys;
}

/**
 * Checks whether a step only sets the privileges of objects that are new. A declaration for all tables of a
 * schema covers later tables too, and creating one is no manual change of what was declared.
 */
export function isForNewObjects({ statement }: CatalogStep, knownKeys: ReadonlySet<string>): boolean {
  return (
    (statement.kind === "grant-objects" || statement.kind === "revoke-objects") &&
    !statement.names.some(({ name }) => knownKeys.has(objectKeyOf(statement.inside, statement.schema, name)))
  );
}

function objectKeyOf(database: string, schema: string, name: string): string {
  return `${database}\0${schema}\0${name}`;
}
