import { comparePositions, formatPosition } from "../../base/lsn.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Inspection, NewGroupPlan } from "./recover-ports.ts";

/** What a stopped member's log contains. */
export function renderInspection(inspection: Inspection): string {
  const { primary, epoch, flaws } = inspection;
  const lines = [
    `member ${inspection.memberName} (${inspection.memberId}) of cluster '${inspection.clusterName}' (${inspection.clusterId}), recovered ${inspection.recoveryEpoch} times`,
    `last entry   term ${inspection.lastTerm}, index ${inspection.lastIndex} (the higher, the newer)`,
    `newest term  ${inspection.term}; committed ${inspection.commitIndex}, applied ${inspection.appliedIndex}, log from ${inspection.floorIndex + 1}`,
    `voters       ${list(inspection.voters)}`,
    `learners     ${list(inspection.learners)}`,
    `members      ${list(inspection.members)}`,
    `primary      ${primary === null ? "none yet" : `${primary}, epoch ${epoch}`}`,
    `end of WAL   ${describeWal(inspection)}`,
    flaws.length === 0
      ? "every checksum is right"
      : `BROKEN:\n${flaws.map((flaw) => `  ${withoutControls(flaw)}`).join("\n")}`,
  ];
  return `${lines.join("\n")}\n`;
}

export interface Comparison {
  /** The newest log first. */
  readonly ranked: readonly Inspection[];
  /** The member to recover from. Null: it cannot be decided. */
  readonly best: string | null;
  readonly advice: string;
}

const WAL_NOT_COMPARED =
  "Their WAL was not compared, because 'inspect' did not find all of it: run it with --config. A member with more WAL has more commits, so take that one";
const LACKS = { delayed: "is delayed", witness: "is a witness", data: "has no usable data of PostgreSQL" };

/** Raft's order: the higher last term is newer, whatever the log's length. With equal terms the longer log is. */
export function compareInspections(inspections: readonly Inspection[]): Comparison {
  const ranked = inspections.toSorted(
    (a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || (a.memberName < b.memberName ? -1 : 1),
  );
  const groups = new Set(ranked.map(({ clusterId, recoveryEpoch }) => `${clusterId} ${recoveryEpoch}`));
  if (groups.size > 1) {
    return {
      ranked,
      best: null,
      advice: "these members belong to different clusters, so they cannot be compared",
    };
  }
  const whole = ranked.filter(({ flaws }) => flaws.length === 0);
  // The survivor's PostgreSQL becomes everybody's, which counts for more than its log.
  const current = whole.filter(({ lacks }) => lacks === undefined);
  const best =
    current.find((one) => !current.some((other) => hasMoreWal(other, one))) ??
    whole.find(({ lacks }) => lacks === "delayed") ??
    whole[0];
  if (best === undefined) return { ranked, best: null, advice: "all of these logs are damaged" };
  const passedOver = ranked.flatMap((other, at) => {
    const isAhead = at < ranked.indexOf(best) || hasMoreWal(other, best);
    return isAhead ? [`${other.memberName} ${whyPassedOver(other, best)}`] : [];
  });
  const more = passedOver.length === 0 ? "" : ` (${passedOver.join("; ")})`;
  const isUnseen = current.length > 1 && current.some(({ wal }) => wal === undefined);
  const unseen = isUnseen ? `. ${WAL_NOT_COMPARED}` : "";
  const quorum = Math.floor(best.voters.length / 2) + 1;
  const present = ranked.filter(({ memberName }) => best.voters.includes(memberName)).length;
  const advice =
    present >= quorum
      ? `${present} of ${best.voters.length} voters are here, which is a majority: start them instead of a recovery`
      : `recover from ${best.memberName}${more}${unseen}`;
  return { ranked, best: best.memberName, advice };
}

function hasMoreWal({ wal }: Inspection, than: Inspection): boolean {
  return wal !== undefined && than.wal !== undefined && comparePositions(wal, than.wal) > 0;
}

function whyPassedOver(other: Inspection, best: Inspection): string {
  if (other.flaws.length > 0)
    return hasMoreWal(other, best)
      ? "has more WAL, which would be lost, but its log is damaged"
      : "has a newer log, but it is damaged";
  return other.lacks === undefined ? "has less WAL" : LACKS[other.lacks];
}

function describeWal({ wal, lacks }: Inspection): string {
  if (wal !== undefined) return formatPosition(wal);
  return lacks === "witness" || lacks === "data" ? "none" : "not seen";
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

function list(names: readonly string[]): string {
  return names.length === 0 ? "none" : names.join(", ");
}
