/** Checks of settings for ALTER ROLE and ALTER DATABASE, with a server's parameters. Pure. */
import { settingNamed } from "../parameters/check-parameters.ts";
import { normalizeValue } from "../parameters/parameter-value.ts";
import type { ServerSettings } from "../parameters/server-settings.ts";
import type { DeclaredChanges, DeclaredSpec, RoleSettings } from "./declared.ts";

/** A new value. */
export interface SessionSetting {
  readonly kind: "role" | "database";
  /** The role or the database. */
  readonly owner: string;
  readonly name: string;
  readonly value: string;
}

/** The values that a change adds. Earlier ones are not checked again, so they do not prevent the change. */
export function newSessionSettings(
  present: DeclaredSpec | undefined,
  { roles = {}, databases = {} }: DeclaredChanges,
): readonly SessionSetting[] {
  const inRoles = Object.entries(roles).flatMap(([owner, role]) => {
    const before = present?.roles?.[owner];
    const everywhere = differing("role", owner, before?.settings, role?.settings);
    const inDatabases = Object.entries(role?.databaseSettings ?? {}).flatMap(([database, settings]) =>
      differing("role", owner, before?.databaseSettings?.[database], settings),
    );
    return [...everywhere, ...inDatabases];
  });
  const inDatabases = Object.entries(databases).flatMap(([owner, database]) =>
    differing("database", owner, present?.databases?.[owner]?.settings, database?.settings),
  );
  return [...inRoles, ...inDatabases];
}

function differing(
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
 * Why PostgreSQL would refuse a value, as the end of a sentence that begins with its name and never repeats the value. Null: no reason
 * is known. Names with a dot belong to libraries, which sessions may load later, or to nobody.
 */
export function validateSessionSetting(
  { name, value }: SessionSetting,
  answer: ServerSettings,
): string | null {
  if (name.includes(".")) return null;
  const setting = settingNamed(answer, name);
  if (setting === null) return "is not a parameter of this PostgreSQL";
  if (setting.context === "internal") return "cannot be set";
  if (setting.context === "postmaster" || setting.context === "sighup")
    return "applies to the whole server: use 'guacamole config set'";
  const normalized = normalizeValue(value, setting);
  return normalized.ok ? null : normalized.error;
}
