import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { Tone } from "./words.ts";

const STATES: readonly (readonly [Tone, readonly string[]])[] = [
  ["good", ["running", "streaming", "voting", "delayed"]],
  ["busy", ["promoting", "starting", "initializing", "cloning", "rewinding", "stopping"]],
  ["bad", ["unreachable", "unresponsive", "foreign-data", "stopped"]],
  ["unknown", ["unknown"]],
  ["plain", ["empty"]],
];

/** A state that has no tone of its own is a warning. */
export function toneOf({ state, stopped }: MemberDocument): Tone {
  if (stopped !== null && (state === "stopped" || stopped.isHostAway)) return "plain";
  return STATES.find(([, states]) => states.includes(state))?.[0] ?? "warn";
}
