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
import { type RoleSubject, subjectsOf, whyForeign } from "./plan-logins.ts";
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
const GRANTORS_FROM = 16;

/**
 * Compares the declared roles with the catalogs, and returns the steps grouped by kind. A declaration that is
 * impossible gets no steps.
 */
export function planRoles(declared: DeclaredSpec, observed: ObservedCatalog): RolePlan {
  const roles = Object.entries(declared.roles ?? {});
  const powerful = powerfulRoles(observed, declared.roles);
  const isKnown = (name: string) => {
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
    const subjects = subjectsOf(item, spec, observed);
    const why = firstOf(
      subjects,
      (subject) =>
        whyForeign(subject, observed) ??
        whyImpossible({
          ...subject,
          powerful,
          isKnown,
          hasDatabase: isSaid(subject) ? hasDatabase : anywhere,
        }),
    );
    if (why !== null) {
      impossible.push({ kind: "role", name: item, state: "impossible", reason: why });
      continue;
    }
    for (const subject of subjects) {
      const role = observed.roles.get(subject.name);
      if (subject.spec.isAbsent === true) {
        if (role !== undefined)
          drops.push(step(subject, { kind: "drop-role", role: subject.name }, "it exists"));
        continue;
      }
      attributes.push(...attributeSteps(subject, role));
      memberships.push(...membershipSteps(subject, role, observed.major));
      settings.push(...settingSteps(subject, role));
    }
  }
  return { attributes, memberships, settings, drops, impossible };
}

function firstOf<T>(all: readonly T[], find: (each: T) => string | null): string | null {
  for (const each of all) {
    const found = find(each);
    if (found !== null) return found;
  }
  return null;
}

/** Checks whether the server role is the declared role itself, and not one of its two logins. */
function isSaid({ item, name }: RoleSubject): boolean {
  return item === name;
}

function anywhere(): boolean {
  return true;
}

interface Declared {
  readonly name: string;
  readonly spec: RoleSpec;
  readonly powerful: ReadonlySet<string>;
  readonly isKnown: (name: string) => boolean;
  readonly hasDatabase: (name: string) => boolean;
}

function whyImpossible({ name, spec, powerful, isKnown, hasDatabase }: Declared): string | null {
  const joined = Object.entries(spec.memberOf ?? {}).flatMap(([role, membership]) =>
    membership === "none" ? [] : [role],
  );
  const missing = joined.find((role) => !isKnown(role));
  if (missing !== undefined)
    return `The role ${missing} does not exist: create it with 'guacamole role set ROLE' or with SQL.`;
  const nowhere = Object.keys(spec.databaseSettings ?? {}).find((each) => !hasDatabase(each));
  if (nowhere !== undefined) return `The database ${nowhere} does not exist.`;
  if (spec.isTrusted === true) return null;
  if (powerful.has(name))
    return "On the server this role has the rights of a superuser, or can get them: only a token of scope 'admin' may manage it.";
  const guarded = joined.find((role) => powerful.has(role));
  return guarded === undefined
    ? null
    : `${guarded} has the rights of a superuser: only a token of scope 'admin' may add members to it.`;
}

/**
 * Which function plans the steps for each field: `attributeSteps`, `membershipSteps`, `settingSteps`, or the
 * functions of `plan-logins.ts`.
 */
const STEPS_OF: Readonly<Record<RoleField, "attribute" | "membership" | "setting" | "login">> = {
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
const ATTRIBUTES = (Object.keys(STEPS_OF) as RoleField[]).filter(
  (field): field is keyof RoleAttributes => STEPS_OF[field] === "attribute",
);

function attributeSteps(subject: RoleSubject, role: ObservedRole | undefined): readonly CatalogStep[] {
  const { name, spec } = subject;
  const named = ATTRIBUTES.filter((field) => spec[field] !== undefined && spec[field] !== role?.[field]);
  const attributes: RoleAttributes = Object.fromEntries(named.map((field) => [field, spec[field]]));
  if (role === undefined)
    return [step(subject, { kind: "create-role", role: name, attributes }, "it is missing")];
  if (named.length === 0) return [];
  return [step(subject, { kind: "alter-role", role: name, attributes }, named.join(", "))];
}

function membershipSteps(
  subject: RoleSubject,
  role: ObservedRole | undefined,
  major: number,
): readonly CatalogStep[] {
  const { name, spec } = subject;
  return Object.entries(spec.memberOf ?? {}).flatMap(([group, membership]) => {
    const present = (role?.memberOf ?? []).filter((each) => each.role === group);
    const revoke = (isAdminOnly: boolean) => (each: ObservedMembership) =>
      step(
        subject,
        {
          kind: "revoke-role",
          role: group,
          member: name,
          grantor: major >= GRANTORS_FROM ? each.grantor : null,
          isAdminOnly,
        },
        `memberOf ${group}`,
      );
    if (membership === "none") return present.map(revoke(false));
    const admins = present.filter(({ isAdmin }) => isAdmin);
    const isAdmin = membership === "admin";
    if (!isAdmin && admins.length > 0) return admins.map(revoke(true));
    if (isAdmin ? admins.length > 0 : present.length > 0) return [];
    return [step(subject, { kind: "grant-role", role: group, member: name, isAdmin }, `memberOf ${group}`)];
  });
}

const NO_SETTINGS: ReadonlyMap<string, string> = new Map();

function settingSteps(subject: RoleSubject, role: ObservedRole | undefined): readonly CatalogStep[] {
  const { name, spec } = subject;
  const in_ = (database: string | null, wanted: RoleSettings, present: ReadonlyMap<string, string>) =>
    Object.entries(wanted).flatMap(([parameter, value]) => {
      const now = present.get(parameter) ?? null;
      const isSame = value === null || now === null ? value === now : isSameSetting(parameter, value, now);
      if (isSame) return [];
      const what = database === null ? `settings ${parameter}` : `settings ${parameter} in ${database}`;
      return [step(subject, { kind: "set-role", role: name, database, name: parameter, value }, what)];
    });
  return [
    ...in_(null, spec.settings ?? {}, role?.settings ?? NO_SETTINGS),
    ...Object.entries(spec.databaseSettings ?? {}).flatMap(([database, settings]) =>
      in_(database, settings, role?.databaseSettings.get(database) ?? NO_SETTINGS),
    ),
  ];
}

function step({ item, name, dueAt }: RoleSubject, statement: CatalogStatement, what: string): CatalogStep {
  return {
    item: { kind: "role", name: item },
    statement,
    what: name === item ? what : `${name}: ${what}`,
    ...(dueAt === undefined ? {} : { dueAt }),
  };
}
