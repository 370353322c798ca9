import { formatPosition } from "../../base/lsn.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Comparison } from "./compare-survivors.ts";
import type { Inspection, NewGroupPlan } from "./recover-ports.ts";
import { namesOrNone } from "./render-members.ts";

/** What a stopped member's log contains. */
export function renderInspection(inspection: Inspection): string {
  const { primary, epoch, flaws, whyNoWal } = inspection;
  const lines = [
    `member ${inspection.memberName} (${inspection.memberId}) of cluster '${inspection.clusterName}' (${inspection.clusterId}), recovered ${inspection.recoveryEpoch} times`,
    `last entry   term ${inspection.lastTerm}, index ${inspection.lastIndex} (the higher, the newer)`,
    `newest term  ${inspection.term}; committed ${inspection.commitIndex}, applied ${inspection.appliedIndex}, log from ${inspection.floorIndex + 1}`,
    `voters       ${namesOrNone(inspection.voters)}`,
    `learners     ${namesOrNone(inspection.learners)}`,
    `members      ${namesOrNone(inspection.members)}`,
    `primary      ${primary === null ? "none yet" : `${primary}, epoch ${epoch}`}`,
    `end of WAL   ${describeWal(inspection)}${whyNoWal === undefined ? "" : `: ${withoutControls(whyNoWal)}`}`,
    flaws.length === 0
      ? "all checksums are correct"
      : `BROKEN:\n${flaws.map((flaw) => `  ${withoutControls(flaw)}`).join("\n")}`,
  ];
  return `${lines.join("\n")}\n`;
}

function describeWal({ wal, lacks }: Inspection): string {
  if (wal === undefined) return lacks === "witness" ? "none" : "unknown";
  return `epoch ${wal.epoch}, ${formatPosition(wal)}${wal.isWriting ? ", and its primary still runs" : ""}`;
}

export function renderComparison({ ranked, advice }: Comparison): string {
  const table = renderTable(
    ["member", "last term", "last index", "committed", "voter", "primary", "log", "WAL"],
    ranked.map((each) => [
      each.memberName,
      String(each.lastTerm),
      String(each.lastIndex),
      String(each.commitIndex),
      each.voters.includes(each.memberName) ? "yes" : "no",
      each.primary === null ? "-" : `${each.primary}, epoch ${each.epoch}`,
      each.flaws.length === 0 ? "whole" : "BROKEN",
      describeWal(each),
    ]),
  );
  return `${table}\n${withoutControls(advice)}\n`;
}

/** What is kept, what is lost, and what must be done elsewhere. */
export function renderPlan(plan: NewGroupPlan): string {
  const part = (title: string, lines: readonly string[]) => [
    title,
    ...lines.map((line) => `  - ${withoutControls(line)}`),
  ];
  return `${[
    `${plan.memberName} of cluster '${plan.clusterName}' (${plan.clusterId}) would become a new cluster of one member.`,
    ...part("Kept:", plan.kept),
    ...part("Lost:", plan.dropped),
    ...part("To be done elsewhere:", plan.elsewhere),
  ].join("\n")}\n`;
}
