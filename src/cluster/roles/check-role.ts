/** Validates and merges the declarations of roles, as far as that is possible without a server. */

import { hasControlCharacters } from "../../base/plain-text.ts";
import { isScramVerifier } from "../../base/scram.ts";
import { REPLICATION_ROLE } from "../hba/hba-own.ts";
import { isAdminOnly } from "../parameters/parameter-rules.ts";
import { whyValueTextInvalid } from "../parameters/parameter-value.ts";
import { parseParameterName } from "../parameters/parameters.ts";
import {
  PRIVILEGED_PREDEFINED_ROLES,
  PRIVILEGED_ROLE_FLAGS,
  type RoleSettings,
  type RoleSpec,
} from "./declared.ts";
import { validateEntryCount } from "./entry-limit.ts";

type RoleFields = Omit<RoleSpec, "since">;

/** The longest name that PostgreSQL accepts with its default `NAMEDATALEN`. */
const NAME_BYTES_MAX = 63;
const CONNECTIONS_MAX = 262_143;
const SETTINGS_MAX = 200;
/** The SQL keywords that have another meaning where a role's name is expected. */
const RESERVED_ROLE_NAMES: ReadonlySet<string> = new Set([
  "public",
  "none",
  "current_role",
  "current_user",
  "session_user",
]);
/** The parameters that would change a session's role when the session starts. */
const SESSION_ROLE_PARAMETERS: ReadonlySet<string> = new Set(["role", "session_authorization"]);

/** PostgreSQL's superuser, which guacamole itself uses. */
export const SUPERUSER = "postgres";

/** Returns why no role with this name can be declared, or null if the name is allowed. */
export function validateRoleName(name: string): string | null {
  if (name === SUPERUSER) return "it is the superuser as which guacamole itself connects";
  if (name === REPLICATION_ROLE || name.startsWith("guacamole"))
    return "names that begin with 'guacamole' are reserved for guacamole's own roles";
  if (name.startsWith("pg_")) return "names that begin with 'pg_' are PostgreSQL's own";
  if (RESERVED_ROLE_NAMES.has(name)) return "it is an SQL keyword for another role";
  return validateName(name);
}

/** Returns why a name cannot be used for an object in PostgreSQL, or null if it can. */
export function validateName(name: string): string | null {
  if (name === "" || name === "__proto__") return "the name is empty or reserved";
  if (new TextEncoder().encode(name).length > NAME_BYTES_MAX)
    return `a name can have at most ${NAME_BYTES_MAX} bytes`;
  return hasControlCharacters(name) ? "it contains control characters" : null;
}

/** Returns what is wrong with a role's declaration, or null if no error can be found without a server. */
export function validateRole(role: RoleFields): string | null {
  const { isAbsent, isOnce, isTrusted: _, logins: __, password, connectionLimit = -1, ...rest } = role;
  if (isAbsent === true) {
    const hasNoOtherFields = password === undefined && role.connectionLimit === undefined && isEmpty(rest);
    return hasNoOtherFields ? null : "a role with 'state: absent' can have no other fields";
  }
  if (password !== undefined && password !== null && !isScramVerifier(password))
    return "password: must be a SCRAM-SHA-256 verifier";
  if (!Number.isInteger(connectionLimit) || connectionLimit < -1 || connectionLimit > CONNECTIONS_MAX)
    return `connectionLimit must be from -1 (no limit) to ${CONNECTIONS_MAX}`;
  return validateMemberships(role) ?? validateSettings(role.settings ?? {}) ?? validateDatabaseSettings(role);
}

function isEmpty(changes: object): boolean {
  return Object.values(changes).every((value) => value === undefined);
}

function validateMemberships({ memberOf = {} }: RoleFields): string | null {
  const excess = validateEntryCount("memberships", Object.values(memberOf));
  if (excess !== null) return excess;
  for (const name of Object.keys(memberOf)) {
    if (memberOf[name] === "none") continue;
    // PostgreSQL's predefined roles cannot be declared, but membership in them can be granted.
    const problem = name.startsWith("pg_") ? validateName(name) : validateRoleName(name);
    if (problem !== null) return `memberOf '${name.slice(0, 80)}': ${problem}`;
  }
  return null;
}

function validateDatabaseSettings({ databaseSettings = {} }: RoleFields): string | null {
  const excess = validateEntryCount("databases with settings", Object.values(databaseSettings));
  if (excess !== null) return excess;
  for (const database of Object.keys(databaseSettings)) {
    const problem = validateName(database) ?? validateSettings(databaseSettings[database] ?? {});
    if (problem !== null) return `databaseSettings '${database.slice(0, 80)}': ${problem}`;
  }
  return null;
}

/** Returns what is wrong with the settings of a role or a database, or null if they are valid. */
export function validateSettings(settings: RoleSettings): string | null {
  const excess = validateEntryCount("settings", Object.values(settings), SETTINGS_MAX);
  if (excess !== null) return excess;
  for (const name of Object.keys(settings)) {
    if (parseParameterName(name) !== name)
      return `settings: '${name.slice(0, 80)}' is not the name of a parameter in lower case`;
    if (SESSION_ROLE_PARAMETERS.has(name))
      return `settings: ${name} would change the sessions' role; use a membership instead`;
    const problem = whyValueTextInvalid(settings[name] ?? "");
    if (problem !== null) return `settings: the value of ${name} ${problem}`;
  }
  return null;
}

/**
 * Returns the parts of a role's declaration that need the scope `admin`, as far as the declaration itself
 * shows that.
 */
export function adminOnlyRoleParts(role: RoleFields): readonly string[] {
  const flags = PRIVILEGED_ROLE_FLAGS.filter((flag) => role[flag] === true);
  const roles = Object.entries(role.memberOf ?? {}).flatMap(([name, membership]) =>
    membership !== "none" && PRIVILEGED_PREDEFINED_ROLES.has(name) ? [`memberOf ${name}`] : [],
  );
  const settingMaps = [role.settings ?? {}, ...Object.values(role.databaseSettings ?? {})];
  return [...flags, ...roles, ...adminOnlySettings(settingMaps)];
}

/** Returns the settings that need the scope `admin`, because they run programs, load code or hide damage. */
export function adminOnlySettings(settingMaps: readonly RoleSettings[]): readonly string[] {
  const names = settingMaps.flatMap((settings) =>
    Object.entries(settings).flatMap(([name, value]) =>
      value !== null && isAdminOnly(name, value) ? [name] : [],
    ),
  );
  return [...new Set(names)].map((name) => `settings ${name}`);
}

/**
 * Merges a change into the present declaration. Each field of the change replaces the present value, and maps
 * are merged entry by entry. All other fields stay as they are.
 */
export function mergedRole(present: RoleSpec | null, change: RoleFields): RoleFields {
  if (change.isAbsent === true || present === null || present.isAbsent === true) return change;
  const {
    since: _,
    isTrusted: __,
    logins: ___,
    memberOf,
    settings,
    databaseSettings,
    ...plainFields
  } = present;
  const databases = { ...databaseSettings };
  for (const [name, each] of Object.entries(change.databaseSettings ?? {}))
    databases[name] = { ...databases[name], ...each };
  return {
    ...plainFields,
    ...change,
    ...mergedMapField("memberOf", memberOf, change.memberOf),
    ...mergedMapField("settings", settings, change.settings),
    ...(Object.keys(databases).length === 0 ? {} : { databaseSettings: databases }),
  };
}

/**
 * Merges two maps, and returns the result as the field `key` of an object that can be spread. The object is
 * empty if both maps are empty.
 */
export function mergedMapField<T>(
  key: string,
  present: Readonly<Record<string, T>> | undefined,
  change: Readonly<Record<string, T>> | undefined,
): Readonly<Record<string, Readonly<Record<string, T>>>> {
  const merged = { ...present, ...change };
  return Object.keys(merged).length === 0 ? {} : { [key]: merged };
}
