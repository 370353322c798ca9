/** A member's state and lag, wherever they are shown. */
import type { MemberDocument } from "../../api/members/member-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { Status } from "./blocks.tsx";
import { toneOf } from "./member-tone.ts";
import { renderSpan, type Tone } from "./words.ts";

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

/** In time and in bytes: `3 s (16 MB)`. */
export function renderReplayLag({ replayLagMs, replayLagBytes }: MemberDocument): string {
  return replayLagMs === null ? "unknown" : `${renderSpan(replayLagMs)} (${renderLag(replayLagBytes)})`;
}
