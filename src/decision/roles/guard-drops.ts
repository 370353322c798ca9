/** Lets a drop take only the object that it was declared for. Pure. */
import type { ObservedCatalog } from "../../cluster/roles/catalog.ts";
import type { DeclaredSpec } from "../../cluster/roles/declared.ts";
import {
  type DeclaredDrop,
  type DropTargets,
  declaredDrops,
  holdsData,
  placeOfDrop,
} from "../../cluster/roles/drop-targets.ts";
import type { CatalogPlan, CatalogStep } from "./catalog-step.ts";

/**
 * The targets that must be noted before a plan is carried out.
 *
 * @param isStale the drop may have been carried out already, with no note of it.
 */
export function newTargets(
  declared: DeclaredSpec,
  observed: ObservedCatalog,
  noted: DropTargets,
  isStale: (database: string) => boolean,
): DropTargets {
  const found = declaredDrops(declared).flatMap((drop) => {
    const oid = holdsData(drop) && noted[drop.key] === undefined ? oidOf(drop, observed) : undefined;
    return oid === undefined ? [] : [[drop.key, isStale(drop.inside ?? drop.name) ? null : oid] as const];
  });
  return Object.fromEntries(found);
}

/** The plan without the drops of restored or later objects, which it reports. */
export function withDropsGuarded(
  plan: CatalogPlan,
  declared: DeclaredSpec,
  observed: ObservedCatalog,
  targets: DropTargets,
): CatalogPlan {
  const isKept = (drop: DeclaredDrop) =>
    targets[drop.key] === null || (holdsData(drop) && targets[drop.key] !== oidOf(drop, observed));
  const kept = new Map(
    declaredDrops(declared)
      .filter(isKept)
      .map((drop) => [placeOfDrop(drop), drop]),
  );
  const impossible = [...plan.impossible];
  const steps = plan.steps.filter((step) => {
    const drop = step.statement.kind.startsWith("drop-") ? kept.get(placeOf(step)) : undefined;
    if (drop !== undefined)
      impossible.push({ ...step.item, what: step.what, state: "drift", reason: whyKept(drop) });
    return drop === undefined;
  });
  return { steps, impossible };
}

/** Null: it does not exist. Undefined: its database was not read. */
function oidOf({ name, inside }: DeclaredDrop, { databases }: ObservedCatalog): number | null | undefined {
  if (inside === null) return databases.get(name)?.oid ?? null;
  const extensions = databases.get(inside)?.inside?.extensions;
  return extensions === undefined ? undefined : (extensions.get(name)?.oid ?? null);
}

/** The logins of a role go with it, so a role is known by its declaration. */
function placeOf({ item, statement }: CatalogStep): string {
  if (!("inside" in statement)) return JSON.stringify([item.kind, item.name, null]);
  const sort = statement.kind.slice("drop-".length);
  return JSON.stringify([sort, Reflect.get(statement, sort), statement.inside]);
}

function whyKept({ sort, name, inside }: DeclaredDrop): string {
  const wayOut =
    inside === null
      ? `'guacamole ${sort} forget' keeps it; 'guacamole ${sort} drop' drops it.`
      : "Declare it to keep it, or drop it with SQL.";
  return `The ${sort} ${name} is not dropped: it may have been restored or created after its drop was declared. ${wayOut}`;
}
