/**
 * Describes what it means for a standby cluster when the primary site raises a parameter that must be at
 * least as high on a standby as on its primary (`STANDBY_LIMITS`, such as `max_connections`).
 */
import type { ParameterLayersChange } from "../../cluster/parameters/parameters.ts";
import { limitsBelow, otherSiteLimitsOf, siteLimitsOf } from "../../cluster/site/site-limits.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";

/**
 * Returns the notices for a parameter change on the primary site, based on the limits that the other site has
 * just reported. If that site does not answer, the change is not refused.
 */
export function describeSiteLimitNotices(
  snapshot: ClusterSnapshot,
  { cluster = {} }: ParameterLayersChange,
): readonly string[] {
  const { state, raft, observations } = snapshot;
  const site = state.link?.other?.name;
  if (site === undefined || state.following != null) return [];
  const otherLimits = otherSiteLimitsOf(
    raft.leaderId === null ? undefined : statusOf(snapshot, raft.leaderId)?.link,
  );
  const newValues = Object.fromEntries(
    Object.entries(cluster).map(([name, value]) => [name.toLowerCase(), Number(value)]),
  );
  const names = limitsBelow(
    (otherLimits ?? siteLimitsOf(state, observations))?.running ?? {},
    newValues,
  ).join(", ");
  if (names === "") return [];
  return [
    otherLimits === null
      ? `${names}: the site ${site} does not report its values at present. A member there with a lower value restarts automatically when the new value arrives in the WAL.`
      : `${names}: the site ${site} has a lower value. When you restart this site, that site first applies the new value and restarts its members one at a time, before the primary here restarts.`,
  ];
}
