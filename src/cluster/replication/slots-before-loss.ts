/**
 * A mark in the data says that a declared logical slot was made. A restore, an accepted loss and an `async` failover may go back to before
 * that mark, and the slot would be made anew under its consumer. So the cluster state names the slots that were declared then.
 */
import type { MemberId } from "../../base/ids.ts";
import { type DeclaredSpec, declaredLogicalSlots } from "../roles/declared.ts";
import type { ClusterState } from "../state.ts";

type Part = Pick<ClusterState, "slotsBeforeLoss">;

const namesIn = (declared: DeclaredSpec | undefined): readonly string[] =>
  declaredLogicalSlots(declared).map(({ name }) => name);

/** The part of the state after a member is appointed. @param wasPlanned by a switchover, which loses nothing. */
export function slotsAtAppointment(
  { reign, acceptedLoss, featureLevel, spec }: ClusterState,
  memberId: MemberId,
  wasPlanned: boolean,
): Part {
  const wasLeased = reign?.cohort.isLeased === true || reign?.pendingCohort?.isLeased === true;
  const mayLose =
    acceptedLoss?.memberId === memberId || (wasLeased && !wasPlanned && reign?.primaryId !== memberId);
  const slotsBeforeLoss = namesIn(spec.declared);
  return mayLose && featureLevel >= 6 && slotsBeforeLoss.length > 0 ? { slotsBeforeLoss } : {};
}

/** The part of the state after a change of the declaration. A slot that is removed and added again is a new one. */
export function slotsAfterDeclaration(
  { slotsBeforeLoss }: ClusterState,
  declared: DeclaredSpec | undefined,
): Part {
  if (slotsBeforeLoss === undefined) return {};
  return { slotsBeforeLoss: namesIn(declared).filter((name) => slotsBeforeLoss.includes(name)) };
}
