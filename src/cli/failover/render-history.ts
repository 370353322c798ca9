import type { FailoverDocument } from "../../api/failover/failover-documents.ts";
import {
  kindsOfLoss,
  renderBasis,
  renderLost,
  renderMs,
  renderPause,
  type Step,
  sinceFirstSign,
  stepsOf,
} from "../../api/failover/failover-steps.ts";
import { RESTORED_LOSS } from "../../cluster/backup/restore.ts";
import { type Column, renderFitting, renderTable, withoutControls } from "../client/render-table.ts";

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
    { head: "when", text: ({ at }) => at.replace(/\.\d+Z$/, "Z"), leftOut: 1 },
    { head: "kind", text: ({ kind }) => kind, leftOut: 3 },
    { head: "from", text: ({ from }) => from },
    { head: "to", text: ({ to }) => to ?? "-" },
    { head: "reason", text: ({ reason, loss }) => (loss === RESTORED_LOSS ? `${reason} (restore)` : reason) },
    { head: "downtime", text: renderPause, leftOut: 2 },
    { head: "rejoined after", text: (row) => renderMs(sinceFirstSign(row, "rejoined")), leftOut: 5 },
    {
      head: "loss",
      text: lossInBrief,
      ...(hasLoss ? {} : { leftOut: 4 }),
    },
  ];
  return renderFitting(columns, failovers, widthMax, "'guacamole history show NO', or --output json");
}

function lossInBrief(failover: FailoverDocument): string {
  const kinds = kindsOfLoss(failover);
  if (kinds.length > 0) return kinds.join(", ");
  if (failover.to === null) return "not known";
  return renderLost(failover).length === 0 ? "none" : "no commits";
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
  const { number, kind, from, to, reason, reasonText, at, by } = failover;
  const asked = by === "leader" ? "" : `, by ${by}`;
  const head = [
    `No. ${number}, ${kind === "switchover" ? kind : `${kind} failover`}: ${from} -> ${to ?? "not chosen yet"}`,
    `${at}${asked}`,
    `${reason}: ${reasonText}`,
  ];
  const basis = renderBasis(failover);
  const evidence = failover.evidence.map((each) => `  ${each}`);
  const parts = [
    ...head,
    ...(basis === null ? [] : [basis]),
    ...(evidence.length === 0 ? [] : ["", "Evidence:", ...evidence]),
    "",
    ...timeline(failover),
    "",
    ...positions(failover),
    "",
    ...(failover.pauseMs === undefined || sinceFirstSign(failover, "writable") === null
      ? []
      : [`Writes were unavailable for ${renderPause(failover)}.`]),
    ...losses(failover),
  ];
  return `${parts.map(withoutControls).join("\n").trimEnd()}\n`;
}

function losses(failover: FailoverDocument): readonly string[] {
  const besides = renderLost(failover);
  if (failover.loss !== null) return [`Possible loss: ${failover.loss}.`, ...besides];
  if (failover.to === null) return ["Whether a commit is lost is not known until a successor is chosen."];
  return besides.length === 0
    ? ["No acknowledged commit was lost."]
    : [...besides, "No acknowledged commit to a logged table was lost."];
}

function timeline(failover: FailoverDocument): readonly string[] {
  const steps = stepsOf(failover);
  if (steps.length === 0) return ["  no phase has finished yet"];
  const early = steps.filter(({ isLate }) => !isLate);
  const late = steps.filter(({ isLate }) => isLate);
  const earlyMs = Math.max(1, ...early.map(({ toMs }) => toMs));
  const width = Math.max(...steps.map(({ label }) => label.length));
  const line = (step: Step, bar: string) => {
    const took = `+${renderMs(step.toMs - step.fromMs)}`.padStart(10);
    return `  ${step.label.padEnd(width)} ${bar.padEnd(BAR_WIDTH)} ${took}  ${renderMs(step.toMs)}`;
  };
  return [
    ...early.map((step) => line(step, scaled(step, earlyMs))),
    ...late.map((step) => line(step, `${" ".repeat(BAR_WIDTH - 3)}...`)),
  ];
}

function scaled({ fromMs, toMs }: Step, totalMs: number): string {
  const start = Math.min(BAR_WIDTH - 1, Math.floor((fromMs / totalMs) * BAR_WIDTH));
  const end = Math.min(BAR_WIDTH, Math.max(start + 1, Math.round((toMs / totalMs) * BAR_WIDTH)));
  return `${" ".repeat(start)}${"#".repeat(end - start)}`;
}

function positions({ positions: seen, passedOver, to }: FailoverDocument): readonly string[] {
  if (seen.length === 0) return [];
  const whyNot = new Map(passedOver.map(({ member, reason }) => [member, reason]));
  const table = renderTable(
    ["member", "position", "fenced", ""],
    seen.map(({ member, position, hasPledged }) => [
      member,
      position ?? "-",
      hasPledged ? "yes" : "no",
      member === to ? "chosen for promotion" : (whyNot.get(member) ?? ""),
    ]),
  );
  return table
    .trimEnd()
    .split("\n")
    .map((line) => `  ${line}`);
}
