/**
 * Decides which roles get `CONNECT` on a database because its declaration grants them something inside it. Only a
 * new grant counts, because a grant from an earlier release may belong to a role that is kept out on purpose.
 */
import { type DatabaseSpec, PUBLIC_ROLE } from "./declared.ts";
import { CREATABLE_KINDS, OBJECT_KINDS } from "./grants.ts";

type DatabaseFields = Omit<DatabaseSpec, "since">;

/** What a declaration says about one role and one object inside the database. */
interface InnerGrant {
  readonly role: string;
  /** One key for each privilege, which also identifies the role and the object. A revocation has none. */
  readonly keys: readonly string[];
}

/**
 * Returns the declaration with its field `impliedConnect`.
 * @param before the declaration that it replaces.
 */
export function withImpliedConnect(
  before: DatabaseFields | null,
  { impliedConnect: _, ...after }: DatabaseFields,
): DatabaseFields {
  const formerKeys = new Set(innerGrantsOf(before ?? {}).flatMap(({ keys }) => keys));
  const formerRoles = new Set(before?.impliedConnect);
  const roles = unlistedRolesOf(
    after,
    innerGrantsOf(after).filter(
      ({ role, keys }) => formerRoles.has(role) || keys.some((key) => !formerKeys.has(key)),
    ),
  );
  return roles.length === 0 ? after : { ...after, impliedConnect: roles };
}

/** Returns the roles whose grants imply `CONNECT` on a database that is created now, where every grant is new. */
export function impliedAtCreation(spec: DatabaseFields): readonly string[] {
  return unlistedRolesOf(
    spec,
    innerGrantsOf(spec).filter(({ keys }) => keys.length > 0),
  );
}

/**
 * Returns the roles that get `CONNECT` because of their grants, and those that lose it again because all these
 * grants are revoked.
 */
export function impliedConnectOf(
  spec: DatabaseFields,
): Readonly<Record<"admitted" | "withdrawn", readonly string[]>> {
  const granted = new Set(spec.impliedConnect === undefined ? [] : impliedAtCreation(spec));
  const { admitted = [], withdrawn = [] } = Object.groupBy(spec.impliedConnect ?? [], (role) =>
    granted.has(role) ? "admitted" : "withdrawn",
  );
  return { admitted, withdrawn };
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
  return Object.entries(grants).map(([role, privileges]) => ({
    role,
    keys: privileges.map((privilege) => JSON.stringify([object, role, privilege])),
  }));
}
