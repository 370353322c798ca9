/** Compares the limits that must be at least as high on a standby as on its primary (`STANDBY_LIMITS`). */
import type { MemberStatus } from "../observation.ts";
import { STANDBY_LIMITS, type StandbyLimit } from "./parameter-rules.ts";

/**
 * Returns a limit, such as `max_connections`, that is lower on the standby than on the primary. PostgreSQL
 * pauses replay by itself when it reaches WAL from a primary with a higher value.
 */
export function limitLowerThanOnPrimary(
  { limits }: MemberStatus,
  primary: MemberStatus | null,
): StandbyLimit | undefined {
  const primaryLimits = primary?.limits;
  if (limits === undefined || primaryLimits === undefined) return undefined;
  return STANDBY_LIMITS.find((limit) => limits[limit].running < primaryLimits[limit].running);
}

/** Returns the advice, without a full stop, for a limit whose value differs between the members' own files. */
export function adviseOneValue(limit: string, value: number): string {
  return `'guacamole config set ${limit}=${value} --restart' gives all members one value`;
}
