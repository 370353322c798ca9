/** Which member sends the cluster's events to a receiver, and which receivers are forgotten. */
import { type Hearing, heardStatus } from "../../cluster/monitoring/hearing.ts";

/**
 * The first member by name that names the receiver sends. While it fails the next one tries too: the fault may be that host's own.
 * Whoever asks names the receiver.
 */
export function isSender(view: Hearing, receiverId: string): boolean {
  const first = view.state.members.find(
    ({ id }) =>
      id === view.selfId ||
      heardStatus(view, id)?.receivers?.some((each) => each.id === receiverId && each.problem === null),
  );
  return first?.id === view.selfId;
}

/** Those that no host names. A member that is not heard may name any. */
export function forgottenReceivers(view: Hearing): readonly string[] {
  const { members, deliveries = [] } = view.state;
  const statuses = members.map(({ id }) => heardStatus(view, id));
  if (statuses.includes(null)) return [];
  const named = statuses.flatMap((status) => status?.receivers ?? []).map(({ id }) => id);
  return deliveries.map(({ receiverId }) => receiverId).filter((id) => !named.includes(id));
}
