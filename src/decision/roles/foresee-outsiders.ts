/** Works out which login roles cannot enter the databases that a change of the declarations creates. */
import type { ObservedCatalog } from "../../cluster/roles/catalog.ts";
import type { Outsiders, OutsidersForecast } from "../../cluster/roles/database-access.ts";
import {
  changedDeclaration,
  type DatabaseSpec,
  type DeclaredChanges,
  type DeclaredSpec,
  PUBLIC_ROLE,
  SYSTEM_DATABASES,
} from "../../cluster/roles/declared.ts";
import { impliedAtCreation } from "../../cluster/roles/implied-connect.ts";
import { catalogAfterRoleChanges, inheritedRolesOf } from "../pooler/judge-roles.ts";

/** The work grows with the product of databases and roles, and nobody reads thousands of notices. */
const DATABASES_EXAMINED_MAX = 10;

export function foreseeOutsiders(
  observed: ObservedCatalog,
  declared: DeclaredSpec | undefined,
  { roles = {}, databases = {} }: DeclaredChanges,
): OutsidersForecast {
  const created = Object.entries(databases).flatMap(([database, spec]) =>
    spec === null ||
    spec.isAbsent === true ||
    observed.databases.has(database) ||
    SYSTEM_DATABASES.has(database)
      ? []
      : [{ database, admitted: admittedRolesOf(spec) }],
  );
  const closed = created.filter(({ admitted }) => !admitted.has(PUBLIC_ROLE));
  const declaredAfter = changedDeclaration(declared, { roles }, (declared?.revision ?? 0) + 1);
  const after =
    declaredAfter === null || closed.length === 0
      ? observed
      : catalogAfterRoleChanges(observed, declaredAfter, new Set(Object.keys(roles)));
  const logins = [...after.roles]
    .filter(([name, { login, superuser }]) => login && !superuser && !name.startsWith("guacamole_"))
    .map(([name]) => ({ name, inherited: [...inheritedRolesOf(name, after)] }));
  const examined = closed.slice(0, DATABASES_EXAMINED_MAX).map(({ database, admitted }): Outsiders => {
    const outside = logins.filter(({ inherited }) => !inherited.some((role) => admitted.has(role)));
    return { database, roles: outside.map(({ name }) => name).sort() };
  });
  return { first: examined.filter((each) => each.roles.length > 0), more: closed.length - examined.length };
}

function admittedRolesOf(spec: Omit<DatabaseSpec, "since">): ReadonlySet<string> {
  const admitted = new Set([spec.owner ?? "postgres", ...impliedAtCreation(spec)]);
  for (const [role, privileges] of Object.entries(spec.privileges ?? {}))
    if (privileges.includes("connect")) admitted.add(role);
    else admitted.delete(role);
  return admitted;
}
