/** A member's state and lag, wherever they are shown. */
import type { MemberDocument } from "../../api/members/member-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { Status } from "./blocks.tsx";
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

/** The state in a word. */
export function MemberState({ member }: { readonly member: MemberDocument }) {
  return <Status tone={toneOf(member)}>{member.state.replaceAll("-", " ")}</Status>;
}

/** The state of its pooler. */
export function PoolerState({ state }: { readonly state: string }) {
  const tones: Readonly<Record<string, Tone>> = {
    serving: "good",
    paused: "busy",
    starting: "busy",
    unknown: "unknown",
  };
  return <Status tone={tones[state] ?? "bad"}>{state}</Status>;
}

/** Null is not zero. */
export function renderLag(bytes: number | null): string {
  return bytes === null ? "unknown" : renderBytes(bytes);
}
