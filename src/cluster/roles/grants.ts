/**
 * The kinds of objects in schemas and their privileges, as they are named in declarations, catalogs and
 * statements alike.
 */

/**
 * The kinds of objects that roles create, and that can have default privileges. Tables include views and
 * foreign tables, functions include procedures and aggregates, and types include domains.
 */
export const CREATABLE_KINDS = ["tables", "sequences", "functions", "types"] as const;
export type CreatableKind = (typeof CREATABLE_KINDS)[number];

/**
 * All kinds of objects in a schema that can have privileges. Columns come after tables, because PostgreSQL
 * revokes column privileges together with the table's privileges.
 */
export const OBJECT_KINDS = [...CREATABLE_KINDS, "columns"] as const;
export type ObjectKind = (typeof OBJECT_KINDS)[number];

export const TABLE_PRIVILEGES = [
  "select",
  "insert",
  "update",
  "delete",
  "truncate",
  "references",
  "trigger",
  "maintain",
] as const;
export const SEQUENCE_PRIVILEGES = ["usage", "select", "update"] as const;
export const FUNCTION_PRIVILEGES = ["execute"] as const;
export const TYPE_PRIVILEGES = ["usage"] as const;
export const COLUMN_PRIVILEGES = ["select", "insert", "update", "references"] as const;

export type ObjectPrivilege =
  | (typeof TABLE_PRIVILEGES)[number]
  | (typeof SEQUENCE_PRIVILEGES)[number]
  | (typeof FUNCTION_PRIVILEGES)[number]
  | (typeof TYPE_PRIVILEGES)[number]
  | (typeof COLUMN_PRIVILEGES)[number];

/** The exact privileges of each listed role. The name `public` stands for every role. */
export type Grants = Readonly<Record<string, readonly ObjectPrivilege[]>>;

/**
 * Maps an object's name to the privileges on it.
 *
 * - `*` means every object, except that an entry for an object's name overrides `*` for the roles that it
 *   lists.
 * - A function's name can include its argument types, as in `total(integer, text)`. Without them it means
 *   every function of that name.
 * - A column is written `orders(total)`, and `orders` means every column of that table.
 */
export type ObjectGrants = Readonly<Record<string, Grants>>;

/** The privileges that roles get on all objects that are created in the future. */
export type DefaultGrants = Readonly<Partial<Record<CreatableKind, Grants>>>;

/** The name that stands for every object in the schema. */
export const EVERY_OBJECT = "*";

/**
 * Normalizes the spacing in a function's name with its argument types, or in a table's name with a column, to
 * the form that PostgreSQL writes.
 */
export function normalizeSignatureOrColumn(text: string): string {
  return text
    .trim()
    .replace(/\s*\(\s*/, "(")
    .replace(/\s*,\s*/g, ", ")
    .replace(/\s*\)$/, ")");
}

/**
 * Returns the names of the objects that a key of `ObjectGrants` can refer to: the key itself, and what stands
 * before each parenthesis, because a name can contain parentheses too. A name has at most 63 bytes.
 */
export function namesInKey(key: string): readonly string[] {
  const before = (text: string) =>
    [...text.slice(0, 64).matchAll(/\(/g)].map(({ index }) => text.slice(0, index));
  return [...new Set([key, ...before(key), ...before(normalizeSignatureOrColumn(key))])];
}

type GrantTree = { readonly [key: string]: GrantTree | readonly string[] };

/**
 * Merges a change into the present privileges. Each entry of the change replaces the present entry, role by
 * role.
 */
export function mergedGrants<T extends object>(present: T | undefined, change: T | undefined): T | undefined {
  if (present === undefined || change === undefined) return change ?? present;
  return mergeTrees(present as unknown as GrantTree, change as unknown as GrantTree) as unknown as T;
}

/**
 * Removes the entries for named objects of each role from which a change takes all privileges on every object.
 * Those entries would override the change.
 */
export function withoutRevokedExceptions(
  present: ObjectGrants | undefined,
  change: ObjectGrants | undefined,
): ObjectGrants | undefined {
  const revoked = Object.entries(change?.[EVERY_OBJECT] ?? {}).flatMap(([role, each]) =>
    each.length === 0 ? [role] : [],
  );
  if (present === undefined || revoked.length === 0) return present;
  return Object.fromEntries(
    Object.entries(present).flatMap(([object, grants]) => {
      const others = Object.entries(grants).filter(([role]) => !revoked.includes(role));
      return others.length === 0 ? [] : [[object, Object.fromEntries(others)]];
    }),
  );
}

function mergeTrees(present: GrantTree, change: GrantTree): GrantTree {
  const entries = Object.entries(change).map(([key, value]) => {
    const before = Object.hasOwn(present, key) ? present[key] : undefined;
    return [key, isTree(before) && isTree(value) ? mergeTrees(before, value) : value] as const;
  });
  return { ...present, ...Object.fromEntries(entries) };
}

function isTree(value: GrantTree | readonly string[] | undefined): value is GrantTree {
  return value !== undefined && !Array.isArray(value);
}
