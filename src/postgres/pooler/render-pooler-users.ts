/**
 * Renders the section `[users]` of PgBouncer's configuration file, which has the settings of individual
 * roles.
 */
import { PGBOUNCER_NAME_PATTERN, type PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { pooledRoleOf, roleModeOverridesOf } from "../../cluster/pooler/pooler-spec.ts";
import { reservePoolSizeOf } from "./pool-limits.ts";

/**
 * Returns the roles that need a line because they have their own pool mode. Names that do not match
 * `PGBOUNCER_NAME_PATTERN` are omitted: PgBouncer 1.24 has no syntax for them, and would refuse the entire
 * file.
 */
export function rolesInUsersSection({ spec }: PoolerSettings): readonly string[] {
  return roleModeOverridesOf(spec)
    .map(([role]) => role)
    .filter((role) => new RegExp(PGBOUNCER_NAME_PATTERN).test(role));
}

/**
 * Renders a line for each role. At a reload PgBouncer keeps the settings of a line that was removed, but
 * resets every setting that a present line omits.
 *
 * @param formerRoles the roles that have had a line since PgBouncer started. Each of them keeps a line, which
 * may have no settings.
 */
export function userLines(settings: PoolerSettings, formerRoles: readonly string[]): readonly string[] {
  return [...new Set([...formerRoles, ...rolesInUsersSection(settings)])].sort().map((role) => {
    const { mode } = pooledRoleOf(settings.spec, role);
    return [
      role,
      "=",
      ...(mode === undefined ? [] : [`pool_mode=${mode}`, `reserve_pool_size=${reservePoolSizeOf(mode)}`]),
    ].join(" ");
  });
}
