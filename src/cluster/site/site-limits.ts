/**
 * Compares the standby limits of two linked sites: the parameters that must be at least as high on a standby
 * as on its primary (`STANDBY_LIMITS`).
 */
import type { MemberId } from "../../base/ids.ts";
import { shouldRun } from "../member.ts";
import type { Observation } from "../observation.ts";
import { STANDBY_LIMITS, type StandbyLimit } from "../parameters/parameter-rules.ts";
import type { ClusterState } from "../state.ts";
import type { LinkStatus } from "./link.ts";
import type { SiteLimits } from "./readiness-results.ts";

/**
 * How long the other site may fail to answer before it counts as unresponsive. It is long enough to tolerate
 * one request that fails quickly.
 */
export const SITE_TIMEOUT_MS = 3_000;

/**
 * Returns this site's values of the parameters that must be at least as high on a standby as on its primary,
 * from the members that are connected. Null if none of them has reported its values.
 */
export function siteLimitsOf(
  { members, following, restart }: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
): SiteLimits | null {
  const connected = members.flatMap((member) => {
    const observation = observations.get(member.id);
    return observation?.isConnected === true ? [{ member, status: observation.status }] : [];
  });
  const memberLimits = connected.flatMap(({ member, status }) =>
    shouldRun(member) ? (status.limits ?? []) : [],
  );
  if (memberLimits.length === 0) return null;
  const pick = following == null ? Math.max : Math.min;
  const values = (kind: "running" | "wanted") =>
    Object.fromEntries(
      STANDBY_LIMITS.map((name) => [name, pick(...memberLimits.map((each) => each[name][kind]))]),
    );
  const [whyNotRaised] = connected.flatMap(({ status }) => status.whyNotRaised ?? []);
  return {
    running: values("running"),
    wanted: values("wanted"),
    ...(restart == null || restart.isPaused === true ? {} : { restartId: restart.operationId }),
    ...(whyNotRaised === undefined ? {} : { whyNotRaised }),
  };
}

/**
 * Returns the other site's values of `max_connections` and the other `STANDBY_LIMITS`. Null if that site is
 * unresponsive, or has not reported them.
 */
export function otherSiteLimitsOf(link: LinkStatus | undefined): SiteLimits | null {
  return link?.heardAgoMs != null && link.heardAgoMs < SITE_TIMEOUT_MS ? (link.limits ?? null) : null;
}

/** Returns the names of the limits that are lower in `actual` than in `needed`. */
export function limitsBelow(
  actual: SiteLimits["running"],
  needed: SiteLimits["running"],
): readonly StandbyLimit[] {
  return STANDBY_LIMITS.filter((name) => (actual[name] ?? Number.POSITIVE_INFINITY) < (needed[name] ?? 0));
}
