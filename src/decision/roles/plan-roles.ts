/** Plans the statements that make the server's roles match their declarations. The functions are pure. */

import { isSameSetting } from "../../cluster/parameters/setting-list.ts";
import type {
  CatalogStatement,
  DeclaredProblem,
  ObservedCatalog,
  ObservedMembership,
  ObservedRole,
  RoleAttributes,
} from "../../cluster/roles/catalog.ts";
import {
  type DeclaredSpec,
  databaseSpecOf,
  type RoleField,
  type RoleSettings,
  type RoleSpec,
  roleSpecOf,
} from "../../cluster/roles/declared.ts";
import type { CatalogStep } from "./catalog-step.ts";
import { type ServerRoleSpec, serverRolesOf, whyLoginNameTaken } from "./plan-logins.ts";
import { powerfulRoles } from "./powerful-roles.ts";

interface RolePlan {
  readonly attributes: readonly CatalogStep[];
  readonly memberships: readonly CatalogStep[];
  readonly settings: readonly CatalogStep[];
  readonly drops: readonly CatalogStep[];
  readonly impossible: readonly DeclaredProblem[];
}

/**
 * The first major version of PostgreSQL in which a membership can have several grantors, so that `REVOKE`
 * must name the grantor.
 */
const MULTIPLE_GRANTORS_MAJOR_MIN = 16;

/**
 * Compares the declared roles with the catalogs, and returns the steps grouped by kind. A declaration that is
 * impossible gets no steps.
 */
export function planRoles(declared: DeclaredSpec, observed: ObservedCatalog): RolePlan {
  const roles = Object.entries(declared.roles ?? {});
  const privilegedRoles = powerfulRoles(observed, declared.roles);
  const hasRole = (name: string) => {
    const spec = roleSpecOf(declared, name);
    return spec === null ? observed.roles.has(name) : spec.isAbsent !== true;
  };
  const hasDatabase = (name: string) => {
    const spec = databaseSpecOf(declared, name);
    return spec === null ? observed.databases.has(name) : spec.isAbsent !== true;
  };
  const impossible: DeclaredProblem[] = [];
  const attributes: CatalogStep[] = [];
  const memberships: CatalogStep[] = [];
  const settings: CatalogStep[] = [];
  const drops: CatalogStep[] = [];
  for (const [item, spec] of roles) {
    const serverRoles = serverRolesOf(item, spec, observed);
    const why = firstNonNullResult(
      serverRoles,
      (serverRole) =>
        whyLoginNameTaken(serverRole, observed) ??
        whyImpossible({
          ...serverRole,
          privilegedRoles,
          isKnown: hasRole,
          hasDatabase: isDeclaredRoleItself(serverRole) ? hasDatabase : acceptAnyDatabase,
        }),
    );
    if (why !== null) {
      impossible.push({ kind: "role", name: item, state: "impossible", reason: why });
      continue;
    }
    for (const serverRole of serverRoles) {
      const role = observed.roles.get(serverRole.name);
      if (serverRole.spec.isAbsent === true) {
        if (role !== undefined)
          drops.push(step(serverRole, { kind: "drop-role", role: serverRole.name }, "it exists"));
        continue;
      }
      attributes.push(...attributeSteps(serverRole, role));
      memberships.push(...membershipSteps(serverRole, role, observed.major));
      settings.push(...settingSteps(serverRole, role));
    }
  }
  return { attributes, memberships, settings, drops, impossible };
}

function firstNonNullResult<T>(all: readonly T[], find: (each: T) => string | null): string | null {
  for (const each of all) {
    const found = find(each);
    if (found !== null) return found;
  }
  return null;
}

/** Checks whether the server role is the declared role itself, and not one of its two logins. */
function isDeclaredRoleItself({ item, name }: ServerRoleSpec): boolean {
  return item === name;
}

function acceptAnyDatabase(): boolean {
  return true;
}

interface RoleContext {
  readonly name: string;
  readonly spec: RoleSpec;
  readonly privilegedRoles: ReadonlySet<string>;
  readonly isKnown: (name: string) => boolean;
  readonly hasDatabase: (name: string) => boolean;
}

function whyImpossible({
  name,
  spec,
  privilegedRoles,
  isKnown: hasRole,
  hasDatabase,
}: RoleContext): string | null {
  const groups = Object.entries(spec.memberOf ?? {}).flatMap(([role, membership]) =>
    membership === "none" ? [] : [role],
  );
  const missingGroup = groups.find((role) => !hasRole(role));
  if (missingGroup !== undefined)
    return `The role ${missingGroup} does not exist: create it with 'guacamole role set ROLE' or with SQL.`;
  const missingDatabase = Object.keys(spec.databaseSettings ?? {}).find((each) => !hasDatabase(each));
  if (missingDatabase !== undefined) return `The database ${missingDatabase} does not exist.`;
  if (spec.isTrusted === true) return null;
  if (privilegedRoles.has(name))
    return "On the server this role has the rights of a superuser, or can get them: only a token of scope 'admin' may manage it.";
  const privilegedGroup = groups.find((role) => privilegedRoles.has(role));
  return privilegedGroup === undefined
    ? null
    : `${privilegedGroup} has the rights of a superuser: only a token of scope 'admin' may add members to it.`;
}

/**
 * Which function plans the steps for each field: `attributeSteps`, `membershipSteps`, `settingSteps`, or the
 * functions of `plan-logins.ts`.
 */
const PLANNER_OF_FIELD: Readonly<Record<RoleField, "attribute" | "membership" | "setting" | "login">> = {
  login: "attribute",
  superuser: "attribute",
  createdb: "attribute",
  createrole: "attribute",
  replication: "attribute",
  bypassrls: "attribute",
  inherit: "attribute",
  connectionLimit: "attribute",
  validUntil: "attribute",
  password: "attribute",
  memberOf: "membership",
  settings: "setting",
  databaseSettings: "setting",
  rotation: "login",
};
const ATTRIBUTES = (Object.keys(PLANNER_OF_FIELD) as RoleField[]).filter(
  (field): field is keyof RoleAttributes => PLANNER_OF_FIELD[field] === "attribute",
);

function attributeSteps(serverRole: ServerRoleSpec, role: ObservedRole | undefined): readonly CatalogStep[] {
  const { name, spec } = serverRole;
  const differingFields = ATTRIBUTES.filter(
    (field) => spec[field] !== undefined && spec[field] !== role?.[field],
  );
  const attributes: RoleAttributes = Object.fromEntries(differingFields.map((field) => [field, spec[field]]));
  if (role === undefined)
    return [step(serverRole, { kind: "create-role", role: name, attributes }, "it is missing")];
  if (differingFields.length === 0) return [];
  return [step(serverRole, { kind: "alter-role", role: name, attributes }, differingFields.join(", "))];
}

function membershipSteps(
  serverRole: ServerRoleSpec,
  role: ObservedRole | undefined,
  major: number,
): readonly CatalogStep[] {
  const { name, spec } = serverRole;
  const presentByGroup = Map.groupBy(role?.memberOf ?? [], (each) => each.role);
  return Object.entries(spec.memberOf ?? {}).flatMap(([group, membership]) => {
    const present = presentByGroup.get(group) ?? [];
    const revoke = (isAdminOnly: boolean) => (each: ObservedMembership) =>
      step(
        serverRole,
        {
          kind: "revoke-role",
          role: group,
          member: name,
          grantor: major >= MULTIPLE_GRANTORS_MAJOR_MIN ? each.grantor : null,
          isAdminOnly,
        },
        `memberOf ${group}`,
      );
    if (membership === "none") return present.map(revoke(false));
    const admins = present.filter(({ isAdmin }) => isAdmin);
    const isAdmin = membership === "admin";
    if (!isAdmin && admins.length > 0) return admins.map(revoke(true));
    if (isAdmin ? admins.length > 0 : present.length > 0) return [];
    return [
      step(serverRole, { kind: "grant-role", role: group, member: name, isAdmin }, `memberOf ${group}`),
    ];
  });
}

const NO_SETTINGS: ReadonlyMap<string, string> = new Map();

function settingSteps(serverRole: ServerRoleSpec, role: ObservedRole | undefined): readonly CatalogStep[] {
  const { name, spec } = serverRole;
  const stepsIn = (database: string | null, wanted: RoleSettings, present: ReadonlyMap<string, string>) =>
    Object.entries(wanted).flatMap(([parameter, value]) => {
      const presentValue = present.get(parameter) ?? null;
      const isSame =
        value === null || presentValue === null
          ? value === presentValue
          : isSameSetting(parameter, value, presentValue);
      if (isSame) return [];
      const what = database === null ? `settings ${parameter}` : `settings ${parameter} in ${database}`;
      return [step(serverRole, { kind: "set-role", role: name, database, name: parameter, value }, what)];
    });
  return [
    ...stepsIn(null, spec.settings ?? {}, role?.settings ?? NO_SETTINGS),
    ...Object.entries(spec.databaseSettings ?? {}).flatMap(([database, settings]) =>
      stepsIn(database, settings, role?.databaseSettings.get(database) ?? NO_SETTINGS),
    ),
  ];
}

function step({ item, name, dueAt }: ServerRoleSpec, statement: CatalogStatement, what: string): CatalogStep {
  return {
    item: { kind: "role", name: item },
    statement,
    what: name === item ? what : `${name}: ${what}`,
    ...(dueAt === undefined ? {} : { dueAt }),
  };
}
