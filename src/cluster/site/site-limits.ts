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
import type { SiteLimits } from "./trials.ts";

/**
 * How long the other site may fail to answer before it counts as unresponsive. It is long enough to tolerate
 * one lost request.
 */
export const SITE_SILENT_MS = 3_000;

/**
 * Returns this site's standby limits, from the members that are connected. Null if none of them has reported
 * its limits.
 */
export function siteLimitsOf(
  { members, following, restart }: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
): SiteLimits | null {
  const heard = members.flatMap((member) => {
    const seen = observations.get(member.id);
    return seen?.isConnected === true ? [{ member, status: seen.status }] : [];
  });
  const all = heard.flatMap(({ member, status }) => (shouldRun(member) ? (status.limits ?? []) : []));
  if (all.length === 0) return null;
  const pick = following == null ? Math.max : Math.min;
  const values = (kind: "running" | "wanted") =>
    Object.fromEntries(STANDBY_LIMITS.map((name) => [name, pick(...all.map((each) => each[name][kind]))]));
  const [whyNotRaised] = heard.flatMap(({ status }) => status.whyNotRaised ?? []);
  return {
    running: values("running"),
    wanted: values("wanted"),
    ...(restart == null || restart.isPaused === true ? {} : { restartId: restart.operationId }),
    ...(whyNotRaised === undefined ? {} : { whyNotRaised }),
  };
}

/**
 * Returns the other site's standby limits. Null if that site is unresponsive, or runs a release that does not
 * report them.
 */
export function limitsHeardIn(link: LinkStatus | undefined): SiteLimits | null {
  return link?.heardAgoMs != null && link.heardAgoMs < SITE_SILENT_MS ? (link.limits ?? null) : null;
}

/** Returns the names of the limits that are lower in `own` than in `needed`. */
export function limitsBelow(
  own: SiteLimits["running"],
  needed: SiteLimits["running"],
): readonly StandbyLimit[] {
  return STANDBY_LIMITS.filter((name) => (own[name] ?? Number.POSITIVE_INFINITY) < (needed[name] ?? 0));
}
