/**
 * Describes the maintenance window for the API: its next times, when a pending restart will happen, and why a
 * restart has not happened.
 */
import { shouldRun } from "../../cluster/member.ts";
import { nextWindowStart, openWindowStart, usableWindowStart } from "../../cluster/members/window.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import type { Warning } from "../status/warning.ts";
import { describeMaintenance } from "./maintenance-section.ts";
import type { RestartWindowDocument, WindowDocument } from "./window-documents.ts";

const WINDOWS_SHOWN = 3;
/**
 * Only a maintenance window that opens after `windows.afterMs` may be used. If that time lies further in the
 * future than this limit, a wrong clock is reported. The clocks of healthy hosts differ by less.
 */
const CLOCK_AHEAD_MS_MAX = 5 * 60_000;

export function describeWindow(state: ClusterState, nowMs: number): WindowDocument {
  const { maintenance } = state.spec;
  if (maintenance === undefined) return { window: null, next: [] };
  const starts = [openWindowStart(maintenance, nowMs) ?? nextWindowStart(maintenance, nowMs)];
  while (starts.length < WINDOWS_SHOWN) starts.push(nextWindowStart(maintenance, Math.max(...starts)));
  return {
    window: describeMaintenance(maintenance),
    next: starts.map((startMs) => ({
      ...describeTimeSpan(startMs, maintenance.durationMs),
      isOpen: startMs <= nowMs,
    })),
    ...describeRestartWindow(state, nowMs),
  };
}

function describeTimeSpan(startMs: number, durationMs: number) {
  return { start: toInstant(startMs), end: toInstant(startMs + durationMs) };
}

/**
 * Returns the field `restartWindow` of a document, or an empty object if no restart will happen
 * automatically.
 */
export function describeRestartWindow(
  { spec: { maintenance }, windows, restart }: ClusterState,
  nowMs: number,
): { readonly restartWindow?: RestartWindowDocument } {
  if (maintenance?.restartPending !== true || windows === undefined) return {};
  const runningWindowStartMs = restart?.isOfWindow === true ? openWindowStart(maintenance, nowMs) : null;
  const startMs = runningWindowStartMs ?? usableWindowStart(maintenance, windows, nowMs);
  const { start, end } = describeTimeSpan(startMs, maintenance.durationMs);
  const withText = (text: string) => ({ restartWindow: { start, end, text } });
  if (startMs > nowMs)
    return withText(`Pending restarts happen in the maintenance window from ${start} to ${end}.`);
  const openText = `The maintenance window is open until ${end}`;
  if (runningWindowStartMs !== null) return withText(`${openText}, and its restart is running.`);
  const waited = windows.pending?.waited;
  return withText(
    waited?.startMs === startMs
      ? `${openText}, but the restart waits: ${waited.why}.`
      : `${openText}: pending restarts begin within seconds.`,
  );
}

/**
 * Returns a warning if a restart is still pending although a window has passed, or if a wrong clock has made
 * the next windows unusable.
 */
export function describeMissedWindow(snapshot: ClusterSnapshot, now: string): Warning[] {
  const { windows, members } = snapshot.state;
  if (windows?.pending === undefined) return [];
  const names = members
    .filter((member) => shouldRun(member) && (statusOf(snapshot, member.id)?.pendingRestart ?? []).length > 0)
    .map(({ name }) => name);
  const pendingText =
    names.length === 0 ? "A restart may be pending" : `A restart is pending on ${names.join(", ")}`;
  const warn = (why: string, hint: string): Warning[] => [
    { code: "window-missed", reporters: [], text: `${pendingText}, ${why}.`, hint },
  ];
  if (windows.afterMs > Date.parse(now) + CLOCK_AHEAD_MS_MAX)
    return warn(
      `and no maintenance window is used until ${toInstant(windows.afterMs)}: a member's clock has shown that time`,
      "Correct the hosts' clocks. Then run 'guacamole maintenance window remove', and set the window again.",
    );
  const { missed } = windows.pending;
  if (missed === undefined) return [];
  return warn(
    `although the maintenance window of ${toInstant(missed.startMs)} has passed: ${missed.why}`,
    "The next window tries again ('guacamole maintenance window show'). 'guacamole restart --pending-only' restarts now.",
  );
}
