/**
 * A declared drop outlives its object, and a name can come back: by a restore, or because somebody loads a dump. So the cluster state
 * says which object each drop means, before that object is dropped (`roadmap/0007-declared-roles.md`).
 */
import { parseJson } from "../../base/nesting.ts";
import type { DeclaredSpec } from "./declared.ts";

/** By `DeclaredDrop.key`: the OID of the object. Null: the drop takes nothing any more. */
export type DropTargets = Readonly<Record<string, number | null>>;

/** An order to drop something. */
export interface DeclaredDrop {
  readonly key: string;
  readonly sort: "role" | "database" | "extension" | "schema" | "publication" | "subscription";
  readonly name: string;
  /** The database that has the object. Null: the whole server has it. */
  readonly inside: string | null;
}

/** From here on the cluster state has the targets. */
export const DROP_TARGETS_LEVEL = 7;

/** Objects that can hold data. A later object of another sort is dropped again, since the drop of one with contents fails. */
export function holdsData({ sort }: DeclaredDrop): boolean {
  return sort === "database" || sort === "extension";
}

/** Names the object of a drop, whenever that was declared. */
export function placeOfDrop({ sort, name, inside }: DeclaredDrop): string {
  return JSON.stringify([sort, name, inside]);
}

/** The drop with this key, and the revision that has declared it. That is 0 inside a database. */
export function dropOf(key: string): DeclaredDrop & { readonly since: number } {
  const [sort, name, last] = parseJson(key) as [DeclaredDrop["sort"], string, string | number];
  return {
    key,
    sort,
    name,
    ...(typeof last === "string" ? { inside: last, since: 0 } : { inside: null, since: last }),
  };
}

/**
 * All drops of a declaration. The drop of a role or a database has a new key each time it is declared. A drop inside a database is not
 * renewed by a change of that database's other fields.
 */
export function declaredDrops({ roles = {}, databases = {} }: Partial<DeclaredSpec> = {}): DeclaredDrop[] {
  const drop = (sort: DeclaredDrop["sort"], name: string, inside: string | null, since = 0) => ({
    key: JSON.stringify([sort, name, inside ?? since]),
    sort,
    name,
    inside,
  });
  return [
    ...Object.entries(roles).flatMap(([name, { isAbsent, since }]) =>
      isAbsent === true ? [drop("role", name, null, since)] : [],
    ),
    ...Object.entries(databases).flatMap(([database, spec]) => {
      if (spec.isAbsent === true) return [drop("database", database, null, spec.since)];
      return (["extension", "schema", "publication", "subscription"] as const).flatMap((sort) =>
        Object.entries(spec[`${sort}s`] ?? {}).flatMap(([name, each]) =>
          each === null ? [drop(sort, name, database)] : [],
        ),
      );
    }),
  ];
}
