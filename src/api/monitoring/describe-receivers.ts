import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/**
 * Returns one warning for each receiver of notifications that has been failing for a long time, however many
 * hosts send to it.
 */
export function describeFailingReceivers(snapshot: ClusterSnapshot): Warning[] {
  const failing = snapshot.state.members
    .filter(({ id }) => !isUnreachable(snapshot, id))
    .flatMap(({ id, name }) => (statusOf(snapshot, id)?.receivers ?? []).map((each) => ({ ...each, name })))
    .filter(({ isFailingLong }) => isFailingLong);
  return [...Map.groupBy(failing, ({ id }) => id)].map(([id, reportsOfReceiver]) => {
    const reporters = reportsOfReceiver.map(({ name }) => name);
    const receiverName = reportsOfReceiver[0]?.kind === "webhook" ? "the webhook" : "the on-event hook";
    return {
      code: "notifications-failing",
      about: id,
      reporters,
      text: `Notifications from ${reporters.join(", ")} do not reach ${receiverName}: ${reportsOfReceiver[0]?.problem}.`,
      hint: "They are queued until the receiver accepts one. 'guacamole notify test' shows its response to each host.",
    };
  });
}
