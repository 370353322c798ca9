/**
 * Validates settings for `ALTER ROLE` and `ALTER DATABASE` against the parameters that a server has reported.
 * All functions are pure.
 */
import { settingNamed } from "../parameters/check-parameters.ts";
import { normalizeValue } from "../parameters/parameter-value.ts";
import type { ServerSettings } from "../parameters/server-settings.ts";
import type { DeclaredChanges, DeclaredSpec, RoleSettings } from "./declared.ts";

/** A new value of a parameter for the sessions of a role or a database. */
export interface SessionSetting {
  readonly kind: "role" | "database";
  /** The name of the role or the database. */
  readonly owner: string;
  readonly name: string;
  readonly value: string;
}

/**
 * Returns the values that a change adds or alters. Unchanged values are not validated again, so they cannot
 * block the change.
 */
export function newSessionSettings(
  present: DeclaredSpec | undefined,
  { roles = {}, databases = {} }: DeclaredChanges,
): readonly SessionSetting[] {
  const inRoles = Object.entries(roles).flatMap(([owner, role]) => {
    const before = present?.roles?.[owner];
    const everywhere = changedSettings("role", owner, before?.settings, role?.settings);
    const inDatabases = Object.entries(role?.databaseSettings ?? {}).flatMap(([database, settings]) =>
      changedSettings("role", owner, before?.databaseSettings?.[database], settings),
    );
    return [...everywhere, ...inDatabases];
  });
  const inDatabases = Object.entries(databases).flatMap(([owner, database]) =>
    changedSettings("database", owner, present?.databases?.[owner]?.settings, database?.settings),
  );
  return [...inRoles, ...inDatabases];
}

function changedSettings(
  kind: SessionSetting["kind"],
  owner: string,
  before: RoleSettings = {},
  after: RoleSettings = {},
): readonly SessionSetting[] {
  return Object.entries(after).flatMap(([name, value]) =>
    value === null || value === before[name] ? [] : [{ kind, owner, name, value }],
  );
}

/**
 * Returns why PostgreSQL would refuse a value, or null if no reason is known. The text continues a sentence
 * that starts with the parameter's name, and never quotes the value.
 *
 * A name with a dot is not checked. It belongs to a library that a session may load later, or is a custom
 * setting.
 */
export function validateSessionSetting(
  { name, value }: SessionSetting,
  serverSettings: ServerSettings,
): string | null {
  if (name.includes(".")) return null;
  const setting = settingNamed(serverSettings, name);
  if (setting === null) return "is not a parameter of this PostgreSQL";
  if (setting.context === "internal") return "cannot be set";
  if (setting.context === "postmaster" || setting.context === "sighup")
    return "applies to the whole server: use 'guacamole config set'";
  const normalized = normalizeValue(value, setting);
  return normalized.ok ? null : normalized.error;
}
