/**
 * A declared drop outlives its object, and a name can come back: by a restore, or because somebody loads a dump. So the cluster state
 * says which object each drop means, before that object is dropped (`roadmap/0007-declared-roles.md`).
 */
import { parseJson } from "../../base/nesting.ts";
import type { DeclaredSpec } from "./declared.ts";
import { loginName } from "./login-pair.ts";

/** By `DeclaredDrop.key`: the OID of the object; 0: there was no such role. Null: the drop takes nothing any more. */
export type DropTargets = Readonly<Record<string, number | null>>;

/** The first few names, and how many more there are. */
export type DroppedRoles = { readonly names: string; readonly unnamed: number };

/** An order to drop something. */
export interface DeclaredDrop {
  readonly key: string;
  readonly sort: "role" | "database" | "extension" | "schema" | "publication" | "subscription";
  readonly name: string;
  /** The database that has the object. Null: the whole server has it. */
  readonly inside: string | null;
  /** As in `RoleSpec`. */
  readonly isOnce?: true;
}

/** From here on the cluster state has the targets. */
export const DROP_TARGETS_LEVEL = 7;

/** Objects that can hold data. The drop of any other object fails if it has contents. */
export function holdsData({ sort }: DeclaredDrop): boolean {
  return sort === "database" || sort === "extension";
}

/** Whether the drop leaves a later object of the same name. */
export function meansOneObject(drop: DeclaredDrop): boolean {
  return holdsData(drop) || drop.isOnce === true;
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
    ...Object.entries(roles).flatMap(([name, { isAbsent, isOnce, logins, since }]) => {
      if (isOnce === undefined) return isAbsent === true ? [drop("role", name, null, since)] : [];
      const all = logins === undefined ? [name] : [name, loginName(name, "a"), loginName(name, "b")];
      return all.map((each) => ({ ...drop("role", each, null, since), isOnce }));
    }),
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
