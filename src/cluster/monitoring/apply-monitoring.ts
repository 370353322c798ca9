/**
 * Applies the commands that record which warnings are open, and up to which event notifications have been
 * delivered.
 */
import { type ApplyResult, accept, type ChangeOf, event } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { mayOpenWarning, warningKeyOf } from "./open-warnings.ts";
import { deliveredUpTo } from "./receivers.ts";

/**
 * Records the warnings that have begun and ended. Two leaders may propose the same change, so only what
 * actually changes `openWarnings` causes an event.
 */
export function recordWarnings(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-warnings">,
): ApplyResult {
  const endedKeys = new Set(change.ended.map(warningKeyOf));
  const openBefore = state.openWarnings ?? [];
  const openWarnings = openBefore.filter((warning) => !endedKeys.has(warningKeyOf(warning)));
  const events = openBefore
    .filter((warning) => endedKeys.has(warningKeyOf(warning)))
    .map(({ code, member, about, text, begunAtMs }) =>
      event(command, "warning.ended", { code, member, about, text, begunAtMs }),
    );
  for (const { code, member, about, text, hint, reporters } of change.begun) {
    const warning = { code, member, about, text };
    if (!mayOpenWarning(openWarnings, warning)) continue;
    openWarnings.push({ ...warning, reporters, begunAtMs: command.atMs });
    events.push(event(command, "warning.begun", { ...warning, hint }));
  }
  return accept({ ...state, openWarnings }, ...events);
}

/**
 * The limit on recorded receivers: two for each host, with spare capacity for renamed ones. The entry that
 * was written longest ago is removed first.
 */
const DELIVERIES_MAX = 64;

/**
 * Records the id of the last event that a receiver of notifications does not need any more, or removes the
 * receiver if `eventId` is null. The recorded id never decreases. This command causes no event, because that
 * event would have to be delivered too.
 */
export function recordDelivery(
  state: ClusterState,
  _command: Command,
  { receiverId, eventId }: ChangeOf<"note-delivery">,
): ApplyResult {
  const others = (state.deliveries ?? []).filter((each) => each.receiverId !== receiverId);
  if (eventId === null) return accept({ ...state, deliveries: others });
  const delivery = { receiverId, eventId: Math.max(eventId, deliveredUpTo(state, receiverId) ?? 0) };
  return accept({ ...state, deliveries: [...others, delivery].slice(-DELIVERIES_MAX) });
}
