/**
 * Decides which member sends the cluster's events to a receiver, and which receivers are removed from the
 * cluster state.
 */
import { currentStatusOf, type ObservationView } from "../../cluster/monitoring/current-status.ts";

/**
 * Checks whether this member sends to a receiver, which it must have configured itself. The first member by
 * name that has the receiver sends. While that member reports a failure, the next one tries too, because the
 * fault may be on the first one's host.
 */
export function isSenderForReceiver(view: ObservationView, receiverId: string): boolean {
  const sender = view.state.members.find(
    ({ id }) =>
      id === view.selfId ||
      currentStatusOf(view, id)?.receivers?.some((each) => each.id === receiverId && each.problem === null),
  );
  return sender?.id === view.selfId;
}

/**
 * Returns the ids of the recorded receivers that no host has configured. Returns none while any member's
 * current status is missing, because that member may have any of them.
 */
export function unconfiguredReceivers(view: ObservationView): readonly string[] {
  const { members, deliveries = [] } = view.state;
  const statuses = members.map(({ id }) => currentStatusOf(view, id));
  if (statuses.includes(null)) return [];
  const configuredIds = statuses.flatMap((status) => status?.receivers ?? []).map(({ id }) => id);
  return deliveries.map(({ receiverId }) => receiverId).filter((id) => !configuredIds.includes(id));
}
