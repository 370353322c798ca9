/** Checks of declared privileges that need no server. */
import { validateName, validateRoleName } from "./check-role.ts";
import { type DatabaseSpec, EVERYBODY, type SchemaSpec } from "./declared.ts";
import { type DefaultGrants, EVERY_OBJECT, MADE_KINDS, OBJECT_KINDS } from "./grants.ts";

const ENTRIES_MAX = 200;
const DETAILED_BYTES_MAX = 2_000;

/** Why a role with this name cannot own a declared object, in a sentence. Null: it can. */
export function validateOwner(name: string): string | null {
  return name === "postgres" ? null : validateRoleName(name);
}

/** What is wrong with the roles that get privileges, in a sentence. Null: nothing. */
export function validateGrantees(privileges: Readonly<Record<string, unknown>> = {}): string | null {
  const names = Object.keys(privileges);
  if (names.length > ENTRIES_MAX) return `privileges has more than ${ENTRIES_MAX} entries`;
  for (const name of names) {
    const flaw = name === EVERYBODY || name.startsWith("pg_") ? null : validateOwner(name);
    if (flaw !== null) return `privileges '${name.slice(0, 80)}': ${flaw}`;
  }
  return null;
}

/** What is wrong with the privileges in a schema, in a sentence. Null: nothing. */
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

/** What is wrong with default privileges, in a sentence. Null: nothing. */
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
