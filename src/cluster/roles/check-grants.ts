/** Validates declared privileges, as far as that is possible without a server. */
import { validateName, validateRoleName } from "./check-role.ts";
import { type DatabaseSpec, EVERYBODY, type SchemaSpec } from "./declared.ts";
import { type DefaultGrants, EVERY_OBJECT, MADE_KINDS, OBJECT_KINDS } from "./grants.ts";

const ENTRIES_MAX = 200;
/** The length limit for a function's name with its argument types, or a table's name with a column. */
const DETAILED_BYTES_MAX = 2_000;

/** Returns why a role with this name cannot own a declared object, or null if it can. */
export function validateOwner(name: string): string | null {
  return name === "postgres" ? null : validateRoleName(name);
}

/** Returns what is wrong with the names of the roles that receive privileges, or null if they are valid. */
export function validateGrantees(privileges: Readonly<Record<string, unknown>> = {}): string | null {
  const names = Object.keys(privileges);
  if (names.length > ENTRIES_MAX) return `privileges has more than ${ENTRIES_MAX} entries`;
  for (const name of names) {
    const flaw = name === EVERYBODY || name.startsWith("pg_") ? null : validateOwner(name);
    if (flaw !== null) return `privileges '${name.slice(0, 80)}': ${flaw}`;
  }
  return null;
}

/** Returns what is wrong with the privileges on the objects in a schema, or null if they are valid. */
export function validateSchemaGrants(schema: SchemaSpec): string | null {
  for (const kind of OBJECT_KINDS) {
    const entries = Object.entries(schema[kind] ?? {});
    if (entries.length > ENTRIES_MAX) return `${kind} has more than ${ENTRIES_MAX} entries`;
    for (const [name, grants] of entries) {
      const flaw = validateObjectName(kind, name) ?? validateGrantees(grants);
      if (flaw !== null) return `${kind} '${name.slice(0, 80)}': ${flaw}`;
    }
  }
  return validateDefaultGrants(schema.defaultPrivileges);
}

function validateObjectName(kind: string, name: string): string | null {
  if (name === EVERY_OBJECT) return null;
  if (kind !== "functions" && kind !== "columns") return validateName(name);
  if (name.length > DETAILED_BYTES_MAX) return "the name is too long";
  return (
    validateName(name.slice(0, 1)) ??
    ([...name].some((each) => each < " ") ? "it contains control characters" : null)
  );
}

/** Returns what is wrong with declared default privileges, or null if they are valid. */
export function validateDefaultGrants(defaults: DatabaseSpec["defaultPrivileges"] = {}): string | null {
  const creators = Object.entries(defaults);
  if (creators.length > ENTRIES_MAX) return `defaultPrivileges has more than ${ENTRIES_MAX} entries`;
  for (const [creator, grants] of creators) {
    const flaw = validateOwner(creator) ?? validateCreator(grants);
    if (flaw !== null) return `defaultPrivileges '${creator.slice(0, 80)}': ${flaw}`;
  }
  return null;
}

function validateCreator(grants: DefaultGrants): string | null {
  for (const kind of MADE_KINDS) {
    const flaw = validateGrantees(grants[kind]);
    if (flaw !== null) return flaw;
  }
  return null;
}
