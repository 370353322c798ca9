import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { Tone } from "./format-text.ts";

const STATES_BY_TONE: readonly (readonly [Tone, readonly string[]])[] = [
  ["good", ["running", "streaming", "voting", "delayed"]],
  ["busy", ["promoting", "starting", "initializing", "cloning", "rewinding", "stopping"]],
  ["bad", ["unreachable", "unresponsive", "foreign-data", "stopped"]],
  ["unknown", ["unknown"]],
  ["plain", ["empty"]],
];

/**
 * Returns the tone in which a member's state is shown. A member that was stopped on purpose is `plain`, and a
 * state that is not listed is `warn`.
 */
export function toneOf({ state, stopped }: MemberDocument): Tone {
  if (stopped !== null && (state === "stopped" || stopped.isHostAway)) return "plain";
  return STATES_BY_TONE.find(([, states]) => states.includes(state))?.[0] ?? "warn";
}
