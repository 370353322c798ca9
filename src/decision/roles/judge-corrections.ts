/** Decides which steps revert a manual change, and what that means for the operator. The functions are pure. */
import { isSameJson } from "../../base/json-hash.ts";
import type { DeclaredProblem, ObservedCatalog } from "../../cluster/roles/catalog.ts";
import type { ReturnedAccess } from "../../cluster/roles/corrections.ts";
import { type DeclaredSpec, databaseSpecOf, PUBLIC_ROLE, roleSpecOf } from "../../cluster/roles/declared.ts";
import type { CatalogStep } from "./catalog-step.ts";
import { planCatalog } from "./plan-catalog.ts";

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

/**
 * Returns the parts of the steps for changed declarations that the former declarations would have needed too.
 * A change applies its whole declaration, and so it also reverts the manual changes that it finds.
 */
export function stepsOfFormerDeclarations(
  steps: readonly CatalogStep[],
  former: DeclaredSpec,
  observed: ObservedCatalog,
): readonly CatalogStep[] {
  const accessSteps = steps.filter(isAboutAccess);
  if (accessSteps.length === 0) return [];
  const pick = <Spec extends { readonly isAbsent?: true }>(specOf: (name: string) => Spec | null) =>
    Object.fromEntries(
      accessSteps.flatMap(({ item: { name } }) => {
        const spec = specOf(name);
        return spec === null || spec.isAbsent === true ? [] : [[name, spec] as const];
      }),
    );
  const roles = pick((name) => roleSpecOf(former, name));
  const databases = pick((name) => databaseSpecOf(former, name));
  const keyOf = ({ statement }: CatalogStep) =>
    "attributes" in statement ? `${statement.kind} ${statement.role}` : JSON.stringify(statement);
  const applied = new Map(accessSteps.map((step) => [keyOf(step), step.statement]));
  return planCatalog({ ...former, roles, databases }, observed).steps.flatMap((step) => {
    const { statement } = step;
    const twin = applied.get(keyOf(step));
    if (twin === undefined) return [];
    if (!("attributes" in statement && "attributes" in twin)) return [step];
    const values = new Map(Object.entries(twin.attributes));
    const shared = Object.entries(statement.attributes).filter(
      ([field, value]) => values.get(field) === value,
    );
    const narrowed = { ...step, statement: { ...statement, attributes: Object.fromEntries(shared) } };
    if (statement.kind === "create-role") return [narrowed];
    const prefix = statement.role === step.item.name ? "" : `${statement.role}: `;
    return shared.length === 0
      ? []
      : [{ ...narrowed, what: prefix + shared.map(([field]) => field).join(", ") }];
  });
}

function isAboutAccess({ item, statement }: CatalogStep): boolean {
  return item.kind === "role" || "privileges" in statement;
}

/**
 * Returns the steps that revert a manual change, by leaving out those that have another cause.
 * @param before the catalogs at the last check that had nothing left to do, or null if there was none.
 * @param problems what that check has reported.
 */
export function correctionsAmong(
  steps: readonly CatalogStep[],
  observed: ObservedCatalog,
  before: ObservedCatalog | null,
  problems: readonly DeclaredProblem[],
): readonly CatalogStep[] {
  if (steps.length === 0) return [];
  const formerOids = new Set(objectsOf(before).map(({ key, oid }) => `${key} ${oid}`));
  const knownKeys = new Set(
    objectsOf(observed).flatMap(({ key, oid }) => (formerOids.has(`${key} ${oid}`) ? [key] : [])),
  );
  // A declaration for all tables of a schema covers later tables too, and creating one is no manual change.
  const isForNewObjects = ({ statement }: CatalogStep) =>
    (statement.kind === "grant-objects" || statement.kind === "revoke-objects") &&
    !statement.names.some(({ name }) => knownKeys.has(objectKeyOf(statement.inside, statement.schema, name)));
  const problemsByItem = Map.groupBy(
    problems.filter(({ state }) => state !== "drift"),
    ({ kind, name }) => `${kind} ${name}`,
  );
  // A step about access waits only for a problem of the whole declaration or of itself, or for a missing object.
  const mayHaveWaited = (step: CatalogStep) =>
    problemsByItem
      .get(`${step.item.kind} ${step.item.name}`)
      ?.some(({ what = step.what }) => what === step.what || !isAboutAccess(step) || lacks(before, step));
  return steps.filter(
    (step) =>
      !isForNewObjects(step) && !mayHaveWaited(step) && !followsRole(step, before ?? observed, observed),
  );
}

/** Checks whether the catalogs lack a role, a database or a schema that the step names. */
function lacks(catalog: ObservedCatalog | null, { statement }: CatalogStep): boolean {
  const lacksRole = (name: string) => name !== PUBLIC_ROLE && catalog?.roles.has(name) !== true;
  const name = "inside" in statement ? statement.inside : "database" in statement ? statement.database : null;
  const database = name === null ? null : catalog?.databases.get(name);
  return (
    database === undefined ||
    ("role" in statement && lacksRole(statement.role)) ||
    ("member" in statement && lacksRole(statement.member)) ||
    ("creator" in statement && lacksRole(statement.creator)) ||
    ("schema" in statement &&
      statement.schema != null &&
      database?.inside?.schemas.has(statement.schema) !== true)
  );
}

/** Checks whether a step only passes a rotated role's new, undeclared setting or connection limit on to a login. */
function followsRole(
  { item, statement }: CatalogStep,
  before: ObservedCatalog,
  observed: ObservedCatalog,
): boolean {
  if ((statement.kind !== "alter-role" && statement.kind !== "set-role") || statement.role === item.name)
    return false;
  const matches = ({ roles }: ObservedCatalog) => {
    const role = roles.get(item.name);
    if (statement.kind === "alter-role")
      return isSameJson(statement.attributes, { connectionLimit: role?.connectionLimit });
    const settings =
      statement.database === null ? role?.settings : role?.databaseSettings.get(statement.database);
    return (settings?.get(statement.name) ?? null) === statement.value;
  };
  return matches(observed) && !matches(before);
}

/** Returns each table, sequence, function and type whose privileges were read. */
function objectsOf(catalog: ObservedCatalog | null) {
  return [...(catalog?.databases ?? [])].flatMap(([database, { inside }]) =>
    [...(inside?.objects ?? [])].flatMap(([schema, objects]) =>
      Object.values(objects)
        .flat()
        .map(({ name, oid }) => ({ key: objectKeyOf(database, schema, name), oid })),
    ),
  );
}

function objectKeyOf(database: string, schema: string, name: string): string {
  return `${database}\0${schema}\0${name}`;
}
