/** Renders the steps of a failover, their durations and its losses, for the command line and the console. */
import { renderDuration } from "../../base/duration.ts";
import { isFailover } from "../../cluster/failover/failover-history.ts";
import type { FailoverDocument } from "./failover-documents.ts";

/** Returns a title such as `Failover from m1 to m2`. A primary that has come back in place has only restarted. */
export function titleOfChange(change: Pick<FailoverDocument, "kind" | "reason" | "from" | "to">): string {
  const { kind, from, to } = change;
  if (from === to) return `Restart of the primary ${from}`;
  const name =
    kind === "switchover" ? "Switchover" : isFailover(change) ? "Failover" : "Change of the primary";
  return `${name} from ${from}${to === null ? "" : ` to ${to}`}`;
}

/**
 * Renders how long writes were unavailable, or a dash if they have not resumed. The phases are no estimate for a
 * downtime whose start nobody saw: they begin at the decision, which may have come hours later.
 */
export function renderDowntime(failover: FailoverDocument): string {
  const { pauseMs } = failover;
  return pauseMs === null && elapsedMsAtPhaseEnd(failover, "writable") !== null
    ? "unknown"
    : renderMs(pauseMs);
}

/** Says in one sentence how long writes were unavailable, or what is known instead. */
export function describeDowntime({ pauseMs, phases }: FailoverDocument): string {
  if (pauseMs !== null) return `Downtime: ${renderMs(pauseMs)}.`;
  const writable = phases.find(({ phase }) => phase === "writable");
  return writable === undefined
    ? "It is unknown when writes resumed, or whether they did."
    : `Downtime: unknown, because its start was not recorded. Writes resumed ${renderMs(writable.afterMs)} after the decision.`;
}

/**
 * Lists what a change of primary has lost besides commits, in one sentence each.
 * @returns an empty list if nothing else is known to be lost or in doubt, or if no successor is chosen yet.
 */
export function renderOtherLosses({ lost, to }: FailoverDocument): readonly string[] {
  if (to === null) return [];
  if (lost === undefined) return ["It is not known whether unlogged tables were emptied, or slots lost."];
  const { count, first, unreadDatabases } = lost.emptied;
  const moreSuffix = count > first.length ? `, and ${count - first.length} more` : "";
  return [
    ...(count === 0
      ? []
      : [`These unlogged tables lost any rows that they had: ${first.join(", ")}${moreSuffix}.`]),
    ...(unreadDatabases === 0
      ? []
      : [`Databases that were not searched for unlogged tables: ${unreadDatabases}.`]),
    ...(lost.slots === null ? ["It is not known whether slots were lost."] : []),
    ...(lost.slots?.length ? [`These replication slots were lost: ${lost.slots.join(", ")}.`] : []),
  ];
}

/**
 * Returns a short label for each kind of loss that the failover is known to have caused, or may have caused
 * in the case of commits.
 */
export function kindsOfLoss({ loss, cancelledLoss, lost }: FailoverDocument): readonly string[] {
  return [
    ...(loss === null ? [] : ["maybe commits"]),
    ...(loss === null && cancelledLoss !== undefined ? ["maybe cancelled commits"] : []),
    ...(lost?.emptied.count ? ["unlogged rows"] : []),
    ...(lost?.slots?.length ? ["slots"] : []),
  ];
}

/**
 * Returns the milliseconds from the first evidence of the failure to the end of a phase, or null if the phase
 * has not ended.
 */
export function elapsedMsAtPhaseEnd(failover: FailoverDocument, phase: string): number | null {
  const step = failover.phases.find((each) => each.phase === phase);
  return step === undefined ? null : step.afterMs + (failover.detectionMs ?? 0);
}

const PHASE_LABELS: Readonly<Record<string, string>> = {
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
  /** True if the step started after commits were acknowledged again. */
  readonly isLate: boolean;
}

/** Returns the steps of a failover. Their times are measured from the first evidence of the failure. */
export function stepsOf({ kind, detectionMs, phases }: FailoverDocument): readonly Step[] {
  const detectionDelayMs = detectionMs ?? 0;
  const phaseEnds = [
    ...(detectionMs === null
      ? []
      : [{ phase: kind === "switchover" ? "stopped" : "detected", atMs: detectionDelayMs }]),
    ...phases.map(({ phase, afterMs }) => ({ phase, atMs: detectionDelayMs + afterMs })),
  ];
  return phaseEnds.map(({ phase, atMs }, index) => ({
    label: PHASE_LABELS[phase] ?? phase,
    isLate: phase === "rejoined",
    fromMs: index === 0 ? 0 : (phaseEnds[index - 1]?.atMs ?? 0),
    toMs: Math.max(atMs, index === 0 ? 0 : (phaseEnds[index - 1]?.atMs ?? 0)),
  }));
}

/** Formats a short duration, or a dash if the duration is unknown. */
export function renderMs(durationMs: number | null): string {
  return durationMs === null ? "-" : renderDuration(durationMs);
}

/**
 * Says in one sentence whether an automatic failover was based on a confirmed failure or on a timeout.
 * @returns null if an operator requested the change.
 */
export function renderFailureEvidence({ basis, detectionMs }: FailoverDocument): string | null {
  if (basis === null) return null;
  const delayClause =
    detectionMs === null ? "" : `, ${renderMs(detectionMs)} after the first sign of trouble`;
  return basis === "proof"
    ? `The primary's host confirmed the failure${delayClause}.`
    : `The failure was detected by a timeout${delayClause}.`;
}
