/**
 * Ensures that a declared drop removes only the object for which it was declared, and not a restored or later
 * object of the same name (`cluster/roles/drop-targets.ts`). All functions are pure.
 */
import type { DeclaredProblem, ObservedCatalog } from "../../cluster/roles/catalog.ts";
import { type DeclaredSpec, roleSpecOf } from "../../cluster/roles/declared.ts";
import {
  type DeclaredDrop,
  type DropTargets,
  declaredDrops,
  isOneTimeDrop,
  objectKeyOfDrop,
} from "../../cluster/roles/drop-targets.ts";
import type { CatalogPlan, CatalogStep } from "./catalog-step.ts";

/**
 * Returns, for the declared drops, the OIDs of their objects (the targets) that must be recorded before a
 * plan is carried out. If restored data lacks a role that was dropped once, that drop gets its target again,
 * so that a later role of that name is not locked.
 * @param isStale is true for a drop that may already have been carried out without a recorded target. Such a
 * drop is disabled.
 */
export function dropTargetsToRecord(
  declared: DeclaredSpec,
  observed: ObservedCatalog,
  recordedTargets: DropTargets,
  isStale: (drop: DeclaredDrop) => boolean,
): DropTargets {
  const entries = declaredDrops(declared).flatMap((drop) => {
    if (drop.isOnce === true && recordedTargets[drop.key] === "restored" && oidOf(drop, observed) === 0)
      return [[drop.key, 0] as const];
    const oid =
      isOneTimeDrop(drop) && recordedTargets[drop.key] === undefined ? oidOf(drop, observed) : undefined;
    return oid === undefined ? [] : [[drop.key, isStale(drop) ? null : oid] as const];
  });
  return Object.fromEntries(entries);
}

/**
 * Removes from the plan each drop that is disabled, or that would hit a restored or later object of the same
 * name, and reports it as drift. A restored role is still locked, unless differences are only to be reported.
 *
 * The exception is a one-time drop of a role (`isOnce`) whose name belongs to a later role, which is not
 * reported. Instead, `replaced` lists the declared name if the plan has no other step for it, so that the
 * caller removes the declaration.
 */
export function withoutDropsOfOtherObjects(
  plan: CatalogPlan,
  declared: DeclaredSpec,
  observed: ObservedCatalog,
  targets: DropTargets,
): CatalogPlan & { readonly replaced: readonly string[] } {
  const isRestored = (drop: DeclaredDrop) => targets[drop.key] === "restored";
  const isSpared = (drop: DeclaredDrop) =>
    targets[drop.key] === null ||
    isRestored(drop) ||
    (isOneTimeDrop(drop) && targets[drop.key] !== oidOf(drop, observed));
  const sparedDrops = new Map(
    declaredDrops(declared)
      .filter(isSpared)
      .map((drop) => [objectKeyOfDrop(drop), drop]),
  );
  const impossible = [...plan.impossible];
  const replaced = new Set<string>();
  const steps = plan.steps.filter((step) => {
    const drop =
      step.statement.kind.startsWith("drop-") || step.precedesDrop === true
        ? sparedDrops.get(objectKeyOfStep(step, declared))
        : undefined;
    if (step.precedesDrop === true)
      return drop === undefined || (isRestored(drop) && declared.drift !== "report");
    if (drop !== undefined && isRestored(drop) && step.statement.kind === "drop-role")
      impossible.push(restoredRoleProblem(step, step.statement.role, observed));
    else if (drop?.isOnce === true && targets[drop.key] !== null) replaced.add(step.item.name);
    else if (drop !== undefined)
      impossible.push({ ...step.item, what: step.what, state: "drift", reason: whyNotDropped(drop) });
    return drop === undefined;
  });
  for (const { item } of steps) if (item.kind === "role") replaced.delete(item.name);
  return { steps: withoutEarlyDropsOfLogins(steps), impossible, replaced: [...replaced] };
}

/**
 * Leaves the drops of a role's logins to the plan that follows the role's own drop. If PostgreSQL refuses that
 * drop, the logins are only locked, and the role can be kept with its rotation.
 */
function withoutEarlyDropsOfLogins(steps: readonly CatalogStep[]): readonly CatalogStep[] {
  const dropped = new Set(
    steps.flatMap(({ statement }) => (statement.kind === "drop-role" ? [statement.role] : [])),
  );
  return steps.filter(
    ({ item, statement }) =>
      statement.kind !== "drop-role" || statement.role === item.name || !dropped.has(item.name),
  );
}

/**
 * Returns the OID of the drop's object. If the object does not exist, the result is 0 for a role and null
 * otherwise. The result is undefined if the object's database was not read.
 */
function oidOf({ sort, name, inside }: DeclaredDrop, { roles, databases }: ObservedCatalog) {
  if (sort === "role") return roles.get(name)?.oid ?? 0;
  if (inside === null) return databases.get(name)?.oid ?? null;
  const extensions = databases.get(inside)?.inside?.extensions;
  return extensions === undefined ? undefined : (extensions.get(name)?.oid ?? null);
}

/**
 * Returns the key of the object that a drop step removes, in the form of `objectKeyOfDrop`. A role's logins
 * are dropped with the role, so they use the key of the role's declaration. With `isOnce`, however, each
 * login has its own target and its own key.
 */
function objectKeyOfStep({ item, statement }: CatalogStep, declared: DeclaredSpec): string {
  if (
    (statement.kind === "drop-role" || statement.kind === "alter-role") &&
    roleSpecOf(declared, item.name)?.isOnce === true
  )
    return JSON.stringify(["role", statement.role, null]);
  if (!("inside" in statement)) return JSON.stringify([item.kind, item.name, null]);
  const sort = statement.kind.slice("drop-".length);
  return JSON.stringify([sort, Reflect.get(statement, sort), statement.inside]);
}

function restoredRoleProblem(
  { item, what }: CatalogStep,
  role: string,
  { roles }: ObservedCatalog,
): DeclaredProblem {
  const canLogIn = roles.get(role)?.login === true;
  const reason = `The dropped role ${role} is back since a restore or a rollback, and ${canLogIn ? "can log in" : "is locked"}. 'guacamole role drop NAME' drops it again; 'guacamole role set NAME --login' keeps it.`;
  return { ...item, what, state: "drift", reason, restored: { role, canLogIn } };
}

function whyNotDropped({ sort, name, inside }: DeclaredDrop): string {
  const remedy =
    inside === null
      ? `'guacamole ${sort} forget NAME' keeps it; 'guacamole ${sort} drop NAME' drops it.`
      : "To keep it, add it to the spec. Otherwise drop it with SQL.";
  return `The ${sort} ${name} is not dropped: it may have been restored or created after the drop was requested. ${remedy}`;
}
