/** Checks of declared roles that need no server. */

import { hasControls } from "../../base/plain-text.ts";
import { isScramVerifier } from "../../base/scram.ts";
import { REPLICATION_ROLE } from "../hba/hba-own.ts";
import { isGuarded } from "../parameters/parameter-rules.ts";
import { validateText } from "../parameters/parameter-value.ts";
import { parseParameterName } from "../parameters/parameters.ts";
import { POWERFUL_ROLES, POWERS, type RoleSettings, type RoleSpec } from "./declared.ts";

type RoleFields = Omit<RoleSpec, "since">;

/** PostgreSQL's default (NAMEDATALEN). */
const NAME_BYTES_MAX = 63;
const CONNECTIONS_MAX = 262_143;
const ENTRIES_MAX = 200;
/** These words have another meaning in place of a role's name. */
const RESERVED: ReadonlySet<string> = new Set([
  "public",
  "none",
  "current_role",
  "current_user",
  "session_user",
]);
/** They would change a session's identity at its start. */
const IDENTITIES: ReadonlySet<string> = new Set(["role", "session_authorization"]);

/** PostgreSQL's superuser, which guacamole itself uses. */
export const SUPERUSER = "postgres";

/** Why no role with this name can be declared, in a sentence. Null: it can. */
export function validateRoleName(name: string): string | null {
  if (name === SUPERUSER) return "it is the superuser as which guacamole itself connects";
  if (name === REPLICATION_ROLE || name.startsWith("guacamole"))
    return "names that begin with 'guacamole' are reserved for guacamole's own roles";
  if (name.startsWith("pg_")) return "names that begin with 'pg_' are PostgreSQL's own";
  if (RESERVED.has(name)) return "it is an SQL keyword for another role";
  return validateName(name);
}

/** Why PostgreSQL accepts no such name. Null: it does. */
export function validateName(name: string): string | null {
  if (name === "" || name === "__proto__") return "the name is empty or reserved";
  if (new TextEncoder().encode(name).length > NAME_BYTES_MAX)
    return `a name can have at most ${NAME_BYTES_MAX} bytes`;
  return hasControls(name) ? "it contains control characters" : null;
}

/** What is wrong with a declaration, in a sentence. Null: nothing that can be found without a server. */
export function validateRole(role: RoleFields): string | null {
  const { isAbsent, isOnce, isTrusted: _, logins: __, password, connectionLimit = -1, ...rest } = role;
  if (isAbsent === true) {
    const isAlone = password === undefined && role.connectionLimit === undefined && isEmpty(rest);
    return isAlone ? null : "a role with 'state: absent' can have no other fields";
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
  const names = Object.keys(memberOf);
  if (names.length > ENTRIES_MAX) return `memberOf has more than ${ENTRIES_MAX} entries`;
  for (const name of names) {
    if (memberOf[name] === "none") continue;
    // Membership in PostgreSQL's own roles can be granted.
    const flaw = name.startsWith("pg_") ? validateName(name) : validateRoleName(name);
    if (flaw !== null) return `memberOf '${name.slice(0, 80)}': ${flaw}`;
  }
  return null;
}

function validateDatabaseSettings({ databaseSettings = {} }: RoleFields): string | null {
  const databases = Object.keys(databaseSettings);
  if (databases.length > ENTRIES_MAX) return `databaseSettings has more than ${ENTRIES_MAX} entries`;
  for (const database of databases) {
    const flaw = validateName(database) ?? validateSettings(databaseSettings[database] ?? {});
    if (flaw !== null) return `databaseSettings '${database.slice(0, 80)}': ${flaw}`;
  }
  return null;
}

/** What is wrong with settings of a role or a database, in a sentence. */
export function validateSettings(settings: RoleSettings): string | null {
  const names = Object.keys(settings);
  if (names.length > ENTRIES_MAX) return `settings has more than ${ENTRIES_MAX} entries`;
  for (const name of names) {
    if (parseParameterName(name) !== name)
      return `settings: '${name.slice(0, 80)}' is not the name of a parameter in lower case`;
    if (IDENTITIES.has(name))
      return `settings: ${name} would change the sessions' role; use a membership instead`;
    const flaw = validateText(settings[name] ?? "");
    if (flaw !== null) return `settings: the value of ${name} ${flaw}`;
  }
  return null;
}

/** The parts of a declaration that need `admin`, as far as its text shows. Empty: none. */
export function guardedParts(role: RoleFields): readonly string[] {
  const flags = POWERS.filter((flag) => role[flag] === true);
  const roles = Object.entries(role.memberOf ?? {}).flatMap(([name, membership]) =>
    membership !== "none" && POWERFUL_ROLES.has(name) ? [`memberOf ${name}`] : [],
  );
  const all = [role.settings ?? {}, ...Object.values(role.databaseSettings ?? {})];
  return [...flags, ...roles, ...guardedSettings(all)];
}

/** The settings that need `admin`: those that run programs, load code or hide damage. */
export function guardedSettings(all: readonly RoleSettings[]): readonly string[] {
  const names = all.flatMap((settings) =>
    Object.entries(settings).flatMap(([name, value]) =>
      value !== null && isGuarded(name, value) ? [name] : [],
    ),
  );
  return [...new Set(names)].map((name) => `settings ${name}`);
}

/** Named fields replace the present ones, maps entry by entry. All other fields stay. */
export function mergedRole(present: RoleSpec | null, change: RoleFields): RoleFields {
  if (change.isAbsent === true || present === null || present.isAbsent === true) return change;
  const { since: _, isTrusted: __, logins: ___, memberOf, settings, databaseSettings, ...kept } = present;
  const databases = { ...databaseSettings };
  for (const [name, each] of Object.entries(change.databaseSettings ?? {}))
    databases[name] = { ...databases[name], ...each };
  return {
    ...kept,
    ...change,
    ...mergedMap("memberOf", memberOf, change.memberOf),
    ...mergedMap("settings", settings, change.settings),
    ...(Object.keys(databases).length === 0 ? {} : { databaseSettings: databases }),
  };
}

/** Merges two maps, under their field's name. Nothing if both are empty. */
export function mergedMap<T>(
  key: string,
  present: Readonly<Record<string, T>> | undefined,
  change: Readonly<Record<string, T>> | undefined,
): Readonly<Record<string, Readonly<Record<string, T>>>> {
  const merged = { ...present, ...change };
  return Object.keys(merged).length === 0 ? {} : { [key]: merged };
}
