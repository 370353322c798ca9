/** The steps of a failover with their durations, for the command line and the console. */
import { renderDuration } from "../../base/duration.ts";
import type { FailoverDocument } from "./failover-documents.ts";

/** Without its beginning, only a lower bound of the pause is known. Members of older releases send no `pauseMs`. */
export function renderPause(failover: FailoverDocument): string {
  const { pauseMs } = failover;
  const knownMs = pauseMs ?? sinceFirstSign(failover, "writable");
  return `${pauseMs === null && knownMs !== null ? "over " : ""}${renderMs(knownMs)}`;
}

/** What a change has lost besides commits, a sentence each. Empty: nothing, and that is known. */
export function renderLost({ lost, to }: FailoverDocument): readonly string[] {
  if (to === null) return [];
  if (lost === undefined) return ["It is not known whether unlogged tables were emptied, or slots lost."];
  const { count, first, unreadDatabases } = lost.emptied;
  const more = count > first.length ? `, and ${count - first.length} more` : "";
  return [
    ...(count === 0
      ? []
      : [`These unlogged tables lost any rows that they had: ${first.join(", ")}${more}.`]),
    ...(unreadDatabases === 0
      ? []
      : [`Databases that were not searched for unlogged tables: ${unreadDatabases}.`]),
    ...(lost.slots === null ? ["It is not known whether slots were lost."] : []),
    ...(lost.slots?.length ? [`These replication slots were lost: ${lost.slots.join(", ")}.`] : []),
  ];
}

/** The kinds of its known losses, a word each. */
export function kindsOfLoss({ loss, lost }: FailoverDocument): readonly string[] {
  return [
    ...(loss === null ? [] : ["maybe commits"]),
    ...(lost?.emptied.count ? ["unlogged rows"] : []),
    ...(lost?.slots?.length ? ["slots"] : []),
  ];
}

/** From the first sign of the failure to the end of a phase. Null: it has not ended. */
export function sinceFirstSign(failover: FailoverDocument, phase: string): number | null {
  const step = failover.phases.find((each) => each.phase === phase);
  return step === undefined ? null : step.afterMs + (failover.detectionMs ?? 0);
}

const LABELS: Readonly<Record<string, string>> = {
  detected: "failure detected",
  stopped: "old primary shut down",
  revoked: "old primary fenced",
  appointed: "new primary chosen",
  promoted: "new primary promoted",
  writable: "commits acknowledged",
  rejoined: "all standbys streaming",
};

export interface Step {
  readonly label: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** Writes were acknowledged again before it began. */
  readonly isLate: boolean;
}

/** The steps, from the first sign of the failure. */
export function stepsOf({ kind, detectionMs, phases }: FailoverDocument): readonly Step[] {
  const beforeMs = detectionMs ?? 0;
  const ends = [
    ...(detectionMs === null
      ? []
      : [{ phase: kind === "switchover" ? "stopped" : "detected", atMs: beforeMs }]),
    ...phases.map(({ phase, afterMs }) => ({ phase, atMs: beforeMs + afterMs })),
  ];
  return ends.map(({ phase, atMs }, index) => ({
    label: LABELS[phase] ?? phase,
    isLate: phase === "rejoined",
    fromMs: index === 0 ? 0 : (ends[index - 1]?.atMs ?? 0),
    toMs: Math.max(atMs, index === 0 ? 0 : (ends[index - 1]?.atMs ?? 0)),
  }));
}

/** A short duration. */
export function renderMs(durationMs: number | null): string {
  return durationMs === null ? "-" : renderDuration(durationMs);
}

/** What an automatic failover was decided on, as a sentence. Null: it was asked for, or an older release does not say. */
export function renderBasis({ basis, detectionMs }: FailoverDocument): string | null {
  if (basis == null) return null;
  const after = detectionMs === null ? "" : `, ${renderMs(detectionMs)} after the first sign of trouble`;
  return basis === "proof"
    ? `The primary's host confirmed the failure${after}.`
    : `The failure was detected by a timeout${after}.`;
}
