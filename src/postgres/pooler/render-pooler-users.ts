/** The section `[users]` of PgBouncer's file: the settings of single roles. */
import { type PoolerSettings, WRITABLE_NAME } from "../../cluster/pooler/pooler.ts";
import { ownModesOf, pooledRoleOf } from "../../cluster/pooler/pooler-spec.ts";
import { beyondSize } from "./pool-limits.ts";

/** The roles that need a line. PgBouncer 1.24 has no way to write other names, and refuses the whole file for one. */
export function rolesWithLines({ spec }: PoolerSettings): readonly string[] {
  return ownModesOf(spec)
    .map(([role]) => role)
    .filter((role) => new RegExp(WRITABLE_NAME).test(role));
}

/**
 * A reload does not forget a line that is gone, and a line resets all that it does not name.
 *
 * @param former the roles that had a line since PgBouncer started. They keep one, which may be empty.
 */
export function userLines(settings: PoolerSettings, former: readonly string[]): readonly string[] {
  return [...new Set([...former, ...rolesWithLines(settings)])].sort().map((role) => {
    const { mode } = pooledRoleOf(settings.spec, role);
    return [
      role,
      "=",
      ...(mode === undefined ? [] : [`pool_mode=${mode}`, `reserve_pool_size=${beyondSize(mode)}`]),
    ].join(" ");
  });
}
