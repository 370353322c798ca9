/**
 * Plans the `GRANT` and `REVOKE` statements that give the objects of a database their declared privileges.
 * The functions are pure.
 */

import { formatFirstNames } from "../../base/first-names.ts";
import { inBatches } from "../../base/in-batches.ts";
import type {
  InDatabaseStatement,
  ObjectName,
  ObservedDatabaseContents,
  ObservedObject,
  ObservedPrivileges,
} from "../../cluster/roles/catalog.ts";
import { type DatabaseSpec, PUBLIC_ROLE, type SchemaSpec } from "../../cluster/roles/declared.ts";
import {
  CREATABLE_KINDS,
  type DefaultGrants,
  EVERY_OBJECT,
  type Grants,
  namesInKey,
  normalizeSignatureOrColumn,
  OBJECT_KINDS,
  type ObjectGrants,
  type ObjectKind,
  type ObjectPrivilege,
} from "../../cluster/roles/grants.ts";

interface GrantPlan {
  readonly steps: readonly { readonly statement: InDatabaseStatement; readonly what: string }[];
  /**
   * One sentence for each part of the declaration that cannot be applied. The other parts are applied all the
   * same.
   */
  readonly unmet: readonly string[];
}

/** What the plan depends on, besides the declaration of the database. */
export interface GrantContext {
  readonly database: string;
  /** The observed contents of the database. */
  readonly inside: ObservedDatabaseContents;
  /** PostgreSQL's major version. */
  readonly major: number;
  /** Whether the database was declared with the scope `admin`. */
  readonly isTrusted: boolean;
  /** Returns whether a role has the rights of a superuser. */
  readonly isPowerful: (role: string) => boolean;
}

/** The first major version of PostgreSQL that has the privilege `MAINTAIN`. */
const MAINTAIN_MAJOR_MIN = 17;
/** The maximum number of objects that one statement names. */
const OBJECTS_PER_STATEMENT_MAX = 50;
/** The maximum number of names that a message lists. */
const NAMES_LISTED_MAX = 5;
/** The maximum number of reasons that are reported for one database. */
const UNMET_LISTED_MAX = 200;
/** The words of the one reason in `unmet` that leaves a role with more privileges than are declared. */
export const IRREVOCABLE_TEXT = "That cannot be revoked";
const ONLY_ADMIN_TEXT = "only a token of scope 'admin' may grant this";
const OBJECT_NOUNS: Readonly<Record<ObjectKind, string>> = {
  tables: "table",
  sequences: "sequence",
  functions: "function",
  types: "type",
  columns: "column",
};

/**
 * Plans the privileges to grant and revoke in a database: those on existing objects, and the default
 * privileges for future objects.
 */
export function planGrants(spec: DatabaseSpec, context: GrantContext): GrantPlan {
  const schemaPlans = Object.entries(spec.schemas ?? {}).flatMap(([schema, each]) => {
    if (each === null || !context.inside.schemas.has(schema)) return [];
    return [
      ...planInSchema(schema, each, context),
      ...Object.entries(each.defaultPrivileges ?? {}).map(([creator, grants]) =>
        planDefaultPrivileges(
          { schema, creator, grants, databaseDefaults: spec.defaultPrivileges?.[creator] ?? {} },
          context,
        ),
      ),
    ];
  });
  const databasePlans = Object.entries(spec.defaultPrivileges ?? {}).map(([creator, grants]) =>
    planDefaultPrivileges({ schema: null, creator, grants, databaseDefaults: {} }, context),
  );
  const all = [...schemaPlans, ...databasePlans];
  return {
    steps: all.flatMap(({ steps }) => steps),
    unmet: all.flatMap(({ unmet }) => unmet).slice(0, UNMET_LISTED_MAX),
  };
}

function planInSchema(schema: string, spec: SchemaSpec, context: GrantContext): readonly GrantPlan[] {
  const plans: GrantPlan[] = [];
  for (const kind of OBJECT_KINDS) {
    const present = context.inside.objects.get(schema)?.[kind] ?? [];
    const remaining = kind === "columns" ? columnsAfterTableRevokes(present, plans) : present;
    plans.push(planObjectGrants({ schema, kind, wanted: spec[kind] ?? {}, present: remaining }, context));
  }
  return plans;
}

/**
 * Returns the columns with the privileges that remain after the planned revocations on their tables.
 * PostgreSQL revokes a column's privileges together with the table's, so the declared ones must be granted
 * again.
 */
function columnsAfterTableRevokes(
  columns: readonly ObservedObject[],
  plans: readonly GrantPlan[],
): readonly ObservedObject[] {
  const tableRevokes = plans.flatMap(({ steps }) =>
    steps.flatMap(({ statement }) =>
      statement.kind === "revoke-objects" && statement.objects === "tables"
        ? statement.names.map(({ name }) => ({ ...statement, table: name }))
        : [],
    ),
  );
  const revokesByTable = Map.groupBy(tableRevokes, ({ table }) => table);
  return columns.map((column) => {
    const revokes = column.privileges.size === 0 ? undefined : revokesByTable.get(column.name);
    if (revokes === undefined) return column;
    const privileges = new Map(column.privileges);
    for (const { role, privileges: revokedPrivileges } of revokes)
      privileges.set(
        role,
        new Set([...(privileges.get(role) ?? [])].filter((each) => !revokedPrivileges.includes(each))),
      );
    return { ...column, privileges };
  });
}

interface ObjectGrantsInput {
  readonly schema: string;
  readonly kind: ObjectKind;
  readonly wanted: ObjectGrants;
  readonly present: readonly ObservedObject[];
}

function planObjectGrants(
  { schema, kind, wanted, present }: ObjectGrantsInput,
  context: GrantContext,
): GrantPlan {
  const { database } = context;
  const unmet = new Set<string>();
  const groups = new Map<string, { readonly names: ObjectName[]; readonly change: PrivilegeChange }>();
  const withheldObjects = new Map<string, Set<string>>();
  const entriesNaming = entryFinderOf(wanted);
  const missingKeys = new Set(Object.keys(wanted).filter((key) => key !== EVERY_OBJECT));
  // For each role, an entry that names the object overrides the entry for all objects.
  const changesOf = ({ privileges }: ObservedObject, keys: readonly string[]) =>
    [...new Map([EVERY_OBJECT, ...keys].flatMap((key) => Object.entries(wanted[key] ?? {})))].flatMap(
      ([role, requested]) => {
        const { possible, reason } = supportedPrivilegesOf(requested, context);
        if (reason !== null) unmet.add(reason);
        return privilegeChangesOf(role, possible, privileges);
      },
    );
  // Most objects have no entry of their own and share their privileges, so those are compared only once.
  const sharedChanges = new Map<ObservedPrivileges, readonly PrivilegeChange[]>();
  for (const object of present) {
    const keys = entriesNaming(object);
    for (const key of keys) missingKeys.delete(key);
    const changes =
      (keys.length === 0 ? sharedChanges.get(object.privileges) : undefined) ?? changesOf(object, keys);
    if (keys.length === 0) sharedChanges.set(object.privileges, changes);
    for (const change of changes) {
      const withheld = change.isGrant ? withheldPrivilegesOf(kind, object, change.privileges, context) : [];
      for (const what of withheld.map((each) => `${each} on ${OBJECT_NOUNS[kind]}`))
        withheldObjects.set(what, (withheldObjects.get(what) ?? new Set<string>()).add(object.name));
      const privileges = change.privileges.filter((each) => !withheld.includes(each));
      if (privileges.length === 0) continue;
      // A statement about columns can name only one table, so columns are grouped by their table.
      const table = kind === "columns" ? object.name : null;
      const key = JSON.stringify([change.role, change.isGrant, privileges, table]);
      const group = groups.get(key) ?? { names: [], change: { ...change, privileges } };
      group.names.push({ name: object.name, detail: object.detail, ...(object.isList && { isList: true }) });
      groups.set(key, group);
    }
  }
  for (const [what, names] of withheldObjects)
    unmet.add(
      `${what} ${formatNames([...names])} in schema ${schema} gives its owner's rights: ${ONLY_ADMIN_TEXT}.`,
    );
  const steps = [...groups.values()].flatMap(({ names, change: { role, isGrant, privileges } }) =>
    inBatches(names, OBJECTS_PER_STATEMENT_MAX).map((chunk) => ({
      statement: {
        kind: isGrant ? ("grant-objects" as const) : ("revoke-objects" as const),
        inside: database,
        schema,
        objects: kind,
        names: chunk,
        role,
        privileges,
      },
      what: `privileges of ${role} on ${kind} in ${schema}: ${formatNames(chunk.map(formatObjectName))}`,
    })),
  );
  return { steps, unmet: [...describeMissingObjects(schema, kind, [...missingKeys], present), ...unmet] };
}

/**
 * Returns a function that gives the keys of the entries that name an object: first its plain name, then its
 * name with the argument types or the column.
 */
function entryFinderOf(wanted: ObjectGrants): (object: ObjectName) => readonly string[] {
  const spellings = Object.keys(wanted).flatMap((key) =>
    [key, normalizeSignatureOrColumn(key)].map((text) => ({ key, text })),
  );
  const byText = Map.groupBy(spellings, ({ text }) => text);
  const names = new Set(Object.keys(wanted).flatMap(namesInKey));
  return (object) => {
    if (!names.has(object.name)) return [];
    const detailed = object.detail === null ? [] : (byText.get(formatObjectName(object)) ?? []);
    return [...(Object.hasOwn(wanted, object.name) ? [object.name] : []), ...detailed.map(({ key }) => key)];
  };
}

/** Returns a sentence for each of these keys, whose objects do not exist. */
function describeMissingObjects(
  schema: string,
  kind: ObjectKind,
  keys: readonly string[],
  present: readonly ObservedObject[],
): readonly string[] {
  const byName = Map.groupBy(keys.length === 0 ? [] : present, ({ name }) => name);
  return keys.map((key) => {
    const similarNames = namesInKey(key)
      .flatMap((name) => byName.get(name) ?? [])
      .flatMap((object) => (object.detail === null ? [] : [formatObjectName(object)]));
    const hint = similarNames.length === 0 ? "" : `; there is ${formatNames(similarNames)}`;
    return `There is no ${OBJECT_NOUNS[kind]} ${key} in schema ${schema}${hint}.`;
  });
}

/**
 * Formats the name of an object: `total(integer)` for a function, `orders(total)` for a column, and `orders`
 * for a table.
 */
function formatObjectName({ name, detail }: ObjectName): string {
  return detail === null ? name : `${name}(${detail})`;
}

/**
 * Returns the requested privileges that must be withheld, because they would give the rights of a privileged
 * owner and the declaration was not made with the scope `admin`.
 */
function withheldPrivilegesOf(
  kind: ObjectKind,
  { owner, isDangerous, privileges }: ObservedObject,
  granted: readonly ObjectPrivilege[],
  { isTrusted, isPowerful }: GrantContext,
): readonly ObjectPrivilege[] {
  if (isTrusted || !isPowerful(owner)) return [];
  // A trigger runs with the rights of the role that writes to the table, and the privileged owner writes to
  // it too.
  if (kind === "tables") return granted.filter((each) => each === "trigger");
  const isExecutableByAll = privileges.get(PUBLIC_ROLE)?.has("execute") === true;
  return kind === "functions" && isDangerous && !isExecutableByAll ? granted : [];
}

interface DefaultPrivilegesInput {
  /** Null if the default privileges apply in all schemas. */
  readonly schema: string | null;
  readonly creator: string;
  readonly grants: DefaultGrants;
  /** The default privileges that are declared for all schemas of the database. Empty if `schema` is null. */
  readonly databaseDefaults: DefaultGrants;
}

function planDefaultPrivileges(
  { schema, creator, grants, databaseDefaults }: DefaultPrivilegesInput,
  context: GrantContext,
): GrantPlan {
  const { database, inside, isTrusted, isPowerful } = context;
  const present = inside.defaults.get(creator);
  // The role `creator` does not exist yet. Its default privileges are planned at the first check after it was
  // created.
  if (present === undefined) return { steps: [], unmet: [] };
  const where = schema === null ? "" : ` in schema ${schema}`;
  if (!isTrusted && isPowerful(creator))
    return {
      steps: [],
      unmet: [
        `The default privileges for what ${creator} creates${where} need the rights of a superuser: ${ONLY_ADMIN_TEXT}.`,
      ],
    };
  const unmet = new Set<string>();
  const steps = CREATABLE_KINDS.flatMap((objects) =>
    Object.entries(grants[objects] ?? {}).flatMap(([role, requested]) => {
      const { possible, reason } = supportedPrivilegesOf(requested, context);
      if (reason !== null) unmet.add(reason);
      const databaseWide = databaseDefaults[objects]?.[role] ?? [
        ...(present.everywhere[objects].get(role) ?? []),
      ];
      const irrevocable = databaseWide.filter((each) => !(possible as readonly string[]).includes(each));
      if (schema !== null && irrevocable.length > 0)
        unmet.add(
          `${role} has ${irrevocable.join(", ")} on ${objects} that ${creator} creates in any schema. ${IRREVOCABLE_TEXT} for ${schema} alone: set the default privileges for the whole database.`,
        );
      const presentPrivileges =
        schema === null
          ? present.everywhere[objects]
          : (present.schemas.get(schema)?.[objects] ?? NO_PRIVILEGES);
      return privilegeChangesOf(role, possible, presentPrivileges).map(({ isGrant, privileges }) => ({
        statement: {
          kind: isGrant ? ("grant-default" as const) : ("revoke-default" as const),
          inside: database,
          schema,
          creator,
          objects,
          role,
          privileges,
        },
        what: `privileges of ${role} on ${objects} that ${creator} creates${where}`,
      }));
    }),
  );
  return { steps, unmet: [...unmet] };
}

const NO_PRIVILEGES: ObservedPrivileges = new Map();

interface PrivilegeChange {
  readonly role: string;
  readonly isGrant: boolean;
  readonly privileges: readonly ObjectPrivilege[];
}

/**
 * Returns the grant and the revocation, as far as needed, that leave the role with exactly the wanted
 * privileges.
 */
function privilegeChangesOf(
  role: string,
  wanted: Grants[string],
  present: ObservedPrivileges,
): readonly PrivilegeChange[] {
  const presentPrivileges = present.get(role) ?? new Set();
  const wantedNames: readonly string[] = wanted;
  const absent = wanted.filter((each) => !presentPrivileges.has(each));
  const surplus = [...presentPrivileges]
    .filter((each) => !wantedNames.includes(each))
    .sort() as ObjectPrivilege[];
  return [
    ...(absent.length > 0 ? [{ role, isGrant: true, privileges: absent }] : []),
    ...(surplus.length > 0 ? [{ role, isGrant: false, privileges: surplus }] : []),
  ];
}

/**
 * Returns the requested privileges that this version of PostgreSQL supports, and the reason if one was left
 * out.
 */
function supportedPrivilegesOf(requested: Grants[string], { major }: GrantContext) {
  if (major >= MAINTAIN_MAJOR_MIN || !requested.includes("maintain"))
    return { possible: requested, reason: null };
  return {
    possible: requested.filter((each) => each !== "maintain"),
    reason: `The privilege maintain needs PostgreSQL ${MAINTAIN_MAJOR_MIN}; this is ${major}.`,
  };
}

function formatNames(names: readonly string[]): string {
  return formatFirstNames(names, NAMES_LISTED_MAX);
}
