/** Validates declared privileges, as far as that is possible without a server. */
import { validateName, validateRoleName } from "./check-role.ts";
import { type DatabaseSpec, PUBLIC_ROLE, type SchemaSpec } from "./declared.ts";
import { validateEntryCount } from "./entry-limit.ts";
import { CREATABLE_KINDS, type DefaultGrants, EVERY_OBJECT, OBJECT_KINDS } from "./grants.ts";

/** The length limit for a function's name with its argument types, or a table's name with a column. */
const SIGNATURE_OR_COLUMN_LENGTH_MAX = 2_000;

/** Returns why a role with this name cannot own a declared object, or null if it can. */
export function validateOwner(name: string): string | null {
  return name === "postgres" ? null : validateRoleName(name);
}

/** Returns what is wrong with the names of the roles that receive privileges, or null if they are valid. */
export function validateGrantees(privileges: Readonly<Record<string, unknown>> = {}): string | null {
  const excess = validateEntryCount("roles with privileges", Object.values(privileges));
  if (excess !== null) return excess;
  for (const name of Object.keys(privileges)) {
    const problem = name === PUBLIC_ROLE || name.startsWith("pg_") ? null : validateOwner(name);
    if (problem !== null) return `privileges '${name.slice(0, 80)}': ${problem}`;
  }
  return null;
}

/** Returns what is wrong with the privileges on the objects in a schema, or null if they are valid. */
export function validateSchemaGrants(schema: SchemaSpec): string | null {
  for (const kind of OBJECT_KINDS) {
    const entries = Object.entries(schema[kind] ?? {});
    const granted = entries.map(([, grants]) => Object.values(grants).flat());
    const excess = validateEntryCount(`named ${kind}`, granted);
    if (excess !== null) return excess;
    for (const [name, grants] of entries) {
      const problem = validateObjectName(kind, name) ?? validateGrantees(grants);
      if (problem !== null) return `${kind} '${name.slice(0, 80)}': ${problem}`;
    }
  }
  return validateDefaultGrants(schema.defaultPrivileges);
}

function validateObjectName(kind: string, name: string): string | null {
  if (name === EVERY_OBJECT) return null;
  if (kind !== "functions" && kind !== "columns") return validateName(name);
  if (name.length > SIGNATURE_OR_COLUMN_LENGTH_MAX) return "the name is too long";
  return (
    validateName(name.slice(0, 1)) ??
    ([...name].some((each) => each < " ") ? "it contains control characters" : null)
  );
}

/** Returns what is wrong with declared default privileges, or null if they are valid. */
export function validateDefaultGrants(defaults: DatabaseSpec["defaultPrivileges"] = {}): string | null {
  const creators = Object.entries(defaults);
  const excess = validateEntryCount("roles with default privileges", creators);
  if (excess !== null) return excess;
  for (const [creator, grants] of creators) {
    const problem = validateOwner(creator) ?? validateDefaultGrantees(grants);
    if (problem !== null) return `defaultPrivileges '${creator.slice(0, 80)}': ${problem}`;
  }
  return null;
}

function validateDefaultGrantees(grants: DefaultGrants): string | null {
  for (const kind of CREATABLE_KINDS) {
    const problem = validateGrantees(grants[kind]);
    if (problem !== null) return problem;
  }
  return null;
}
