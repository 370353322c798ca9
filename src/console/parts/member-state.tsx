/** Renders a member's state and lag, for all screens that show them. */
import type { MemberDocument } from "../../api/members/member-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { Status } from "./blocks.tsx";
import { formatTimeSpan, type Tone } from "./format-text.ts";
import { toneOf } from "./member-tone.ts";

/** Shows a member's state as a short text with an icon. */
export function MemberState({ member }: { readonly member: MemberDocument }) {
  return <Status tone={toneOf(member)}>{member.state.replaceAll("-", " ")}</Status>;
}

/** Shows the state of a member's pooler. */
export function PoolerState({ state }: { readonly state: string }) {
  const tones: Readonly<Record<string, Tone>> = {
    serving: "good",
    paused: "busy",
    starting: "busy",
    unknown: "unknown",
  };
  return <Status tone={tones[state] ?? "bad"}>{state}</Status>;
}

/** Formats a number of bytes. Null is shown as "unknown", never as zero. */
export function renderLag(bytes: number | null): string {
  return bytes === null ? "unknown" : renderBytes(bytes);
}

/** Formats the replay lag in time and in bytes, such as `3 s (16 MB)`. */
export function renderReplayLag({ replayLagMs, replayLagBytes }: MemberDocument): string {
  return replayLagMs === null ? "unknown" : `${formatTimeSpan(replayLagMs)} (${renderLag(replayLagBytes)})`;
}
