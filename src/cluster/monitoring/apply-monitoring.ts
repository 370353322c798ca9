/** Warnings that begin and end, and how far notifications have got. */
import { type Applied, accept, type ChangeOf, event } from "../applied.ts";
import type { Command } from "../command.ts";
import type { ClusterState } from "../state.ts";
import { keyOf, mayBegin } from "./open-warnings.ts";
import { deliveredUpTo } from "./receivers.ts";

/** Two leaders may propose the same, so only what changes the record is an event. */
export function noteWarnings(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-warnings">,
): Applied {
  const ended = new Set(change.ended.map(keyOf));
  const before = state.openWarnings ?? [];
  const openWarnings = before.filter((warning) => !ended.has(keyOf(warning)));
  const events = before
    .filter((warning) => ended.has(keyOf(warning)))
    .map(({ code, member, about, text, begunAtMs }) =>
      event(command, "warning.ended", { code, member, about, text, begunAtMs }),
    );
  for (const { code, member, about, text, hint, reporters } of change.begun) {
    const warning = { code, member, about, text };
    if (!mayBegin(openWarnings, warning)) continue;
    openWarnings.push({ ...warning, reporters, begunAtMs: command.atMs });
    events.push(event(command, "warning.begun", { ...warning, hint }));
  }
  return accept({ ...state, openWarnings }, ...events);
}

/** Two for each host, and room for those that were renamed. The one that was written longest ago goes first. */
const DELIVERIES_MAX = 64;

/** A position never goes back. It is no event, which would have to be delivered in turn. */
export function noteDelivery(
  state: ClusterState,
  _command: Command,
  { receiverId, eventId }: ChangeOf<"note-delivery">,
): Applied {
  const others = (state.deliveries ?? []).filter((each) => each.receiverId !== receiverId);
  if (eventId === null) return accept({ ...state, deliveries: others });
  const delivery = { receiverId, eventId: Math.max(eventId, deliveredUpTo(state, receiverId) ?? 0) };
  return accept({ ...state, deliveries: [...others, delivery].slice(-DELIVERIES_MAX) });
}
