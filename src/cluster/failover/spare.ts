/** Determines which standbys an operator can name as the target of an immediate or scheduled switchover. */
import type { MemberId } from "../../base/ids.ts";
import { type ClusterState, memberById, type Reign } from "../state.ts";
import { type Hosts, whyUnfit } from "../status/fitness.ts";
import { whyOutside } from "./outside-cohort.ts";

/** The feature level from which the target of a switchover need not be a synchronous standby. */
const OUTSIDER_LEVEL = 7;

/**
 * Checks whether the member is not a synchronous standby only because it is unfit, which means that some
 * applications would not work on it. An operator who names it as the target overrides that. Always false
 * below `OUTSIDER_LEVEL`.
 */
export function isSpare(
  hosts: Hosts & { readonly state: ClusterState },
  reign: Reign,
  id: MemberId,
): boolean {
  const { state } = hosts;
  const member = memberById(state, id);
  if (member === undefined || state.featureLevel < OUTSIDER_LEVEL || isInCohort(reign, id)) return false;
  const isUnfit = whyUnfit(hosts, hosts.observations.get(id)?.status) !== null;
  return isUnfit && whyOutside(state, reign.primaryId, member) === null;
}

/**
 * Checks whether the member is a synchronous standby, both in the current set and in a pending one. Under a
 * lease every member qualifies.
 */
export function isInCohort({ cohort, pendingCohort }: Reign, id: MemberId): boolean {
  const rules = [cohort, pendingCohort ?? cohort];
  return rules.every(({ isLeased, standbyIds }) => isLeased === true || standbyIds.includes(id));
}
