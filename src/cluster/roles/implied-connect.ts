/**
 * Decides which roles get `CONNECT` on a database because its declaration grants them something inside it. Only a
 * new grant counts, because a grant from an earlier release may belong to a role that is kept out on purpose.
 */
import { type DatabaseSpec, PUBLIC_ROLE } from "./declared.ts";
import { CREATABLE_KINDS, OBJECT_KINDS } from "./grants.ts";

type DatabaseFields = Omit<DatabaseSpec, "since">;

interface InnerGrant {
  readonly role: string;
  /** Identifies the role, the object and the privilege. */
  readonly key: string;
}

/**
 * Returns the declaration with its field `impliedConnect`.
 * @param before the declaration that it replaces.
 * @param featureLevel below 11, the field cannot be stored.
 */
export function withImpliedConnect(
  before: DatabaseFields | null,
  { impliedConnect: _, ...after }: DatabaseFields,
  featureLevel: number,
): DatabaseFields {
  const formerKeys = new Set(innerGrantsOf(before ?? {}).map(({ key }) => key));
  const formerRoles = new Set(before?.impliedConnect);
  const roles = unlistedRolesOf(
    after,
    innerGrantsOf(after).filter(({ role, key }) => formerRoles.has(role) || !formerKeys.has(key)),
  );
  return roles.length === 0 || featureLevel < 11 ? after : { ...after, impliedConnect: roles };
}

/** Returns the roles whose grants imply `CONNECT` on a database that is created now, where every grant is new. */
export function impliedAtCreation(spec: DatabaseFields): readonly string[] {
  return unlistedRolesOf(spec, innerGrantsOf(spec));
}

function unlistedRolesOf({ privileges = {} }: DatabaseFields, grants: readonly InnerGrant[]): string[] {
  const roles = new Set(grants.map(({ role }) => role));
  return [...roles].filter((role) => role !== PUBLIC_ROLE && !Object.hasOwn(privileges, role)).sort();
}

/** Lists each declared privilege inside the database. The ownership of a schema counts as one. */
function innerGrantsOf({ schemas = {}, defaultPrivileges }: DatabaseFields): readonly InnerGrant[] {
  const inSchemas = Object.entries(schemas).flatMap(([schema, spec]) => [
    ...grantsOn([schema], spec?.owner === undefined ? {} : { [spec.owner]: ["owner"] }),
    ...grantsOn([schema], spec?.privileges),
    ...OBJECT_KINDS.flatMap((kind) =>
      Object.entries(spec?.[kind] ?? {}).flatMap(([name, grants]) => grantsOn([schema, kind, name], grants)),
    ),
    ...defaultGrantsIn(schema, spec?.defaultPrivileges),
  ]);
  return [...inSchemas, ...defaultGrantsIn(null, defaultPrivileges)];
}

function defaultGrantsIn(schema: string | null, defaults: DatabaseSpec["defaultPrivileges"] = {}) {
  return Object.entries(defaults).flatMap(([creator, grants]) =>
    CREATABLE_KINDS.flatMap((kind) => grantsOn([schema, "default", creator, kind], grants[kind])),
  );
}

function grantsOn(
  object: readonly (string | null)[],
  grants: Readonly<Record<string, readonly string[]>> = {},
): readonly InnerGrant[] {
  return Object.entries(grants).flatMap(([role, privileges]) =>
    privileges.map((privilege) => ({ role, key: JSON.stringify([object, role, privilege]) })),
  );
}
