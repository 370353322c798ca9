/** Which standbys an operator can name for a switchover, now or at a time. */
import type { MemberId } from "../../base/ids.ts";
import { type ClusterState, memberById, type Reign } from "../state.ts";
import { type Hosts, whyUnfit } from "../status/fitness.ts";
import { whyOutside } from "./outside-cohort.ts";

/** From this level on the target of a switchover may be outside the cohort. */
const OUTSIDER_LEVEL = 7;

/** Whether the member acknowledges no commits only because it is unfit. An operator who names it overrides that. */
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

/** Also of the rule that is about to hold. Under a lease nobody is outside. */
export function isInCohort({ cohort, pendingCohort }: Reign, id: MemberId): boolean {
  const rules = [cohort, pendingCohort ?? cohort];
  return rules.every(({ isLeased, standbyIds }) => isLeased === true || standbyIds.includes(id));
}
