/** Privileges on objects in schemas: names that declarations, catalogs and statements share. */

/**
 * Kinds of objects that roles create. Tables include views and foreign tables; functions include procedures and aggregates; types
 * include domains.
 */
export const MADE_KINDS = ["tables", "sequences", "functions", "types"] as const;
export type MadeKind = (typeof MADE_KINDS)[number];

/** Kinds of objects in a schema. Columns come after tables, because PostgreSQL revokes column privileges together with the table's. */
export const OBJECT_KINDS = [...MADE_KINDS, "columns"] as const;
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

/** By role (`public`: everybody): exactly these privileges. */
export type Grants = Readonly<Record<string, readonly ObjectPrivilege[]>>;

/**
 * By the name of an object. `*` means every object, except for roles with an entry for that object's name. A function's name can have
 * its argument types (`total(integer, text)`); without them it means every function of that name. A column is `orders(total)`; `orders`
 * means every column of that table.
 */
export type ObjectGrants = Readonly<Record<string, Grants>>;

/** The privileges of roles on all future objects. */
export type DefaultGrants = Readonly<Partial<Record<MadeKind, Grants>>>;

/** Every object in the schema. */
export const EVERY_OBJECT = "*";

/** A function's name with its types, or a table's name with a column, as PostgreSQL writes it. */
export function detailedKey(text: string): string {
  return text
    .trim()
    .replace(/\s*\(\s*/, "(")
    .replace(/\s*,\s*/g, ", ")
    .replace(/\s*\)$/, ")");
}

type Tree = { readonly [key: string]: Tree | readonly string[] };

/** Privileges after a change: named entries replace the present ones, role by role. */
export function mergedGrants<T extends object>(present: T | undefined, change: T | undefined): T | undefined {
  if (present === undefined || change === undefined) return change ?? present;
  return merged(present as unknown as Tree, change as unknown as Tree) as unknown as T;
}

function merged(present: Tree, change: Tree): Tree {
  const entries = Object.entries(change).map(([key, value]) => {
    const before = Object.hasOwn(present, key) ? present[key] : undefined;
    return [key, isTree(before) && isTree(value) ? merged(before, value) : value] as const;
  });
  return { ...present, ...Object.fromEntries(entries) };
}

function isTree(value: Tree | readonly string[] | undefined): value is Tree {
  return value !== undefined && !Array.isArray(value);
}
