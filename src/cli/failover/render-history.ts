import type { FailoverDocument } from "../../api/failover/failover-documents.ts";
import {
  describeDowntime,
  elapsedMsAtPhaseEnd,
  kindsOfLoss,
  renderDowntime,
  renderFailureEvidence,
  renderMs,
  renderOtherLosses,
  type Step,
  stepsOf,
  titleOfChange,
} from "../../api/failover/failover-steps.ts";
import { RESTORE_LOSS_TEXT } from "../../cluster/backup/restore.ts";
import { type Column, renderFittingTable, renderTable, withoutControls } from "../client/render-table.ts";

/**
 * Renders all changes of primary as a table, with one row for each change.
 *
 * @param widthMax the terminal's width in columns. Null if the output is not a terminal, in which case every
 * column is printed.
 */
export function renderFailovers(
  failovers: readonly FailoverDocument[],
  widthMax: number | null = null,
): string {
  if (failovers.length === 0) return "The primary has not changed yet.\n";
  const hasLoss = failovers.some((row) => kindsOfLoss(row).length > 0);
  const columns: readonly Column<FailoverDocument>[] = [
    { head: "no", text: ({ number }) => String(number) },
    { head: "when", text: ({ at }) => at.replace(/\.\d+Z$/, "Z"), omitRank: 1 },
    { head: "kind", text: ({ kind }) => kind, omitRank: 3 },
    { head: "from", text: ({ from }) => from },
    { head: "to", text: ({ to }) => to ?? "-" },
    {
      head: "reason",
      text: ({ reason, loss }) => (loss === RESTORE_LOSS_TEXT ? `${reason} (restore)` : reason),
    },
    { head: "downtime", text: renderDowntime, omitRank: 2 },
    { head: "rejoined after", text: renderRejoinTime, omitRank: 5 },
    {
      head: "loss",
      text: lossInBrief,
      ...(hasLoss ? {} : { omitRank: 4 }),
    },
  ];
  return renderFittingTable(columns, failovers, widthMax, "'guacamole history show NO', or --output json");
}

/** Renders the time from the failure until all standbys streamed again, which needs the start of the failure. */
function renderRejoinTime(failover: FailoverDocument): string {
  const elapsedMs = elapsedMsAtPhaseEnd(failover, "rejoined");
  return elapsedMs !== null && failover.detectionMs === null ? "unknown" : renderMs(elapsedMs);
}

function lossInBrief(failover: FailoverDocument): string {
  const kinds = kindsOfLoss(failover);
  if (kinds.length > 0) return kinds.join(", ");
  if (failover.to === null) return "not known";
  return renderOtherLosses(failover).length === 0 ? "none" : "no commits";
}

/**
 * The width of a step's bar. With the longest label and a duration of a day after the bar, a line is 80
 * columns wide.
 */
const BAR_WIDTH = 30;

/**
 * Renders one change of primary in detail, with a bar for each step. The steps until commits are acknowledged
 * again share one scale. Later steps are not drawn to that scale, because a slow rejoin would make the other
 * bars too short to read.
 */
export function renderFailover(failover: FailoverDocument): string {
  const { number, kind, from, to, reason, reasonText, at, by, pauseMs } = failover;
  const requestedBy = by === "leader" ? "" : `, by ${by}`;
  const headerLines = [
    from === to
      ? `No. ${number}: ${titleOfChange(failover)}`
      : `No. ${number}, ${kind === "switchover" ? kind : `${kind} failover`}: ${from} -> ${to ?? "not chosen yet"}`,
    `${at}${requestedBy}`,
    `${reason}: ${reasonText}`,
  ];
  const basis = renderFailureEvidence(failover);
  const evidence = failover.evidence.map((each) => `  ${each}`);
  const parts = [
    ...headerLines,
    ...(basis === null ? [] : [basis]),
    ...(evidence.length === 0 ? [] : ["", "Evidence:", ...evidence]),
    "",
    ...renderStepBars(failover),
    "",
    ...renderPositions(failover),
    "",
    ...(elapsedMsAtPhaseEnd(failover, "writable") === null
      ? []
      : [
          pauseMs === null ? describeDowntime(failover) : `Writes were unavailable for ${renderMs(pauseMs)}.`,
        ]),
    ...renderLosses(failover),
  ];
  return `${parts.map(withoutControls).join("\n").trimEnd()}\n`;
}

function renderLosses(failover: FailoverDocument): readonly string[] {
  const otherLosses = renderOtherLosses(failover);
  const { loss, cancelledLoss } = failover;
  const commitLosses = [loss === null ? [] : `Possible loss: ${loss}.`, cancelledLoss ?? []].flat();
  if (commitLosses.length > 0) return [...commitLosses, ...otherLosses];
  if (failover.to === null) return ["Whether a commit is lost is not known until a successor is chosen."];
  return otherLosses.length === 0
    ? ["No acknowledged commit was lost."]
    : [...otherLosses, "No acknowledged commit to a logged table was lost."];
}

function renderStepBars(failover: FailoverDocument): readonly string[] {
  const steps = stepsOf(failover);
  if (steps.length === 0) return ["  no phase has finished yet"];
  const downtimeSteps = steps.filter(({ isLate }) => !isLate);
  const laterSteps = steps.filter(({ isLate }) => isLate);
  const downtimeMs = Math.max(1, ...downtimeSteps.map(({ toMs }) => toMs));
  const width = Math.max(...steps.map(({ label }) => label.length));
  const line = (step: Step, bar: string) => {
    const durationText = `+${renderMs(step.toMs - step.fromMs)}`.padStart(10);
    return `  ${step.label.padEnd(width)} ${bar.padEnd(BAR_WIDTH)} ${durationText}  ${renderMs(step.toMs)}`;
  };
  return [
    ...downtimeSteps.map((step) => line(step, renderBar(step, downtimeMs))),
    ...laterSteps.map((step) => line(step, `${" ".repeat(BAR_WIDTH - 3)}...`)),
  ];
}

function renderBar({ fromMs, toMs }: Step, totalMs: number): string {
  const start = Math.min(BAR_WIDTH - 1, Math.floor((fromMs / totalMs) * BAR_WIDTH));
  const end = Math.min(BAR_WIDTH, Math.max(start + 1, Math.round((toMs / totalMs) * BAR_WIDTH)));
  return `${" ".repeat(start)}${"#".repeat(end - start)}`;
}

function renderPositions({
  positions: memberPositions,
  passedOver,
  to,
}: FailoverDocument): readonly string[] {
  if (memberPositions.length === 0) return [];
  const whyNotChosen = new Map(passedOver.map(({ member, reason }) => [member, reason]));
  const table = renderTable(
    ["member", "position", "fenced", ""],
    memberPositions.map(({ member, position, hasPledged }) => [
      member,
      position ?? "-",
      hasPledged ? "yes" : "no",
      member === to ? "chosen for promotion" : (whyNotChosen.get(member) ?? ""),
    ]),
  );
  return table
    .trimEnd()
    .split("\n")
    .map((line) => `  ${line}`);
}
