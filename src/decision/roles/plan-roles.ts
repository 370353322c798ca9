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
import { withdrawalFieldOf } from "./withdrawals.ts";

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
 * Compares the declared roles with the catalogs, and returns the steps grouped by kind. A missing group or
 * database is reported and left out. A declaration that is impossible for another reason gets no steps.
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
    const all = serverRolesOf(item, spec, observed);
    const plans = all.map((each) =>
      planServerRole(withoutMissingObjects(each, hasRole, hasDatabase), observed),
    );
    const problem = { kind: "role", name: item, state: "impossible" } as const;
    const why = firstNonNullResult(
      all,
      (serverRole) =>
        whyLoginNameTaken(serverRole, observed) ?? whyAdminIsNeeded(serverRole, privilegedRoles),
    );
    if (why !== null) {
      const heldBack = plans.flatMap((plan) => Object.values(plan).flat());
      impossible.push({ ...problem, reason: why, ...withdrawalFieldOf(heldBack, observed) });
      continue;
    }
    const missing = describeMissingObjects(spec, hasRole, hasDatabase);
    if (missing !== null) impossible.push({ ...problem, what: "missing objects", reason: missing });
    for (const plan of plans) {
      attributes.push(...plan.attributes);
      memberships.push(...plan.memberships);
      settings.push(...plan.settings);
      drops.push(...plan.drops);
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

function planServerRole(serverRole: ServerRoleSpec, observed: ObservedCatalog): Omit<RolePlan, "impossible"> {
  const { name, spec } = serverRole;
  const role = observed.roles.get(name);
  if (spec.isAbsent !== true)
    return {
      attributes: [...inheritSteps(serverRole, role), ...attributeSteps(serverRole, role)],
      memberships: membershipSteps(serverRole, role, observed.major),
      settings: settingSteps(serverRole, role),
      drops: [],
    };
  // PostgreSQL refuses to drop a role that has a privilege or an object, so the role is locked first.
  const lock = step(serverRole, { kind: "alter-role", role: name, attributes: { login: false } }, "login");
  const drop = step(serverRole, { kind: "drop-role", role: name }, "it exists");
  return {
    attributes: role?.login === true ? [{ ...lock, precedesDrop: true }] : [],
    memberships: [],
    settings: [],
    // A login's drop waits for that of its role, so it is no drift if it comes late.
    drops: role === undefined ? [] : [name === serverRole.item ? drop : { ...drop, isUpkeep: true }],
  };
}

type Exists = (name: string) => boolean;

/** Leaves out the memberships in missing groups and the settings in missing databases. */
function withoutMissingObjects(
  serverRole: ServerRoleSpec,
  hasRole: Exists,
  hasDatabase: Exists,
): ServerRoleSpec {
  const { memberOf = {}, databaseSettings = {} } = serverRole.spec;
  const spec = {
    ...serverRole.spec,
    memberOf: Object.fromEntries(
      Object.entries(memberOf).filter(([group, membership]) => membership === "none" || hasRole(group)),
    ),
    databaseSettings: Object.fromEntries(
      Object.entries(databaseSettings).filter(([name]) => hasDatabase(name)),
    ),
  };
  return { ...serverRole, spec };
}

/** Names a missing group or database that the declaration needs. Returns null if none is missing. */
function describeMissingObjects(spec: RoleSpec, hasRole: Exists, hasDatabase: Exists): string | null {
  const group = groupsOf(spec).find((role) => !hasRole(role));
  if (group !== undefined)
    return `The role ${group} does not exist: create it with 'guacamole role set ROLE' or with SQL, or remove the membership with --not-member-of. That does not hold back the role's other settings.`;
  const [database] =
    Object.entries(spec.databaseSettings ?? {}).find(
      ([name, settings]) => !hasDatabase(name) && Object.values(settings).some((value) => value !== null),
    ) ?? [];
  return database === undefined
    ? null
    : `The database ${database} does not exist: create it, or remove the settings in it with --reset and --in-database. That does not hold back the role's other settings.`;
}

function groupsOf({ memberOf = {} }: RoleSpec): readonly string[] {
  return Object.entries(memberOf).flatMap(([role, membership]) => (membership === "none" ? [] : [role]));
}

function whyAdminIsNeeded(
  { name, spec }: ServerRoleSpec,
  privilegedRoles: ReadonlySet<string>,
): string | null {
  if (spec.isTrusted === true) return null;
  if (privilegedRoles.has(name))
    return "On the server this role has the rights of a superuser, or can get them: only a token of scope 'admin' may manage it.";
  const privilegedGroup = groupsOf(spec).find((role) => privilegedRoles.has(role));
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

/**
 * From PostgreSQL 16 on, the attribute `INHERIT` is only the default for new memberships, so the existing ones
 * are changed too. Inheritance is turned on only together with the attribute, and only where the member may use
 * `SET ROLE` anyway, because a membership without it may be meant so.
 */
function inheritSteps(serverRole: ServerRoleSpec, role: ObservedRole | undefined): readonly CatalogStep[] {
  const { name: member, spec } = serverRole;
  const { inherit } = spec;
  if (role === undefined || inherit === undefined || (inherit && role.inherit)) return [];
  return role.memberOf
    .filter(({ inherits, maySet }) => inherits === !inherit && (!inherit || maySet === true))
    .map(({ role: group, grantor }) =>
      step(
        serverRole,
        { kind: "inherit-role", role: group, member, grantor, inherits: inherit },
        `inherit from ${group}`,
      ),
    );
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
