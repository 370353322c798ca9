import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { renderHeadline, renderStatus, worstOf } from "./render-status.ts";

const COLORS = { red: 31, green: 32, yellow: 33 } as const;

/** States in which nothing has to be done. */
const GOOD_STATES: readonly string[] = ["running", "streaming", "delayed", "voting"];

/** `renderStatus` for a terminal: green is as it should be, yellow needs a look, red puts data or service at risk. */
export function colorStatus(cluster: ClusterDocument, isVerbose = false): string {
  const troubled = cluster.members.filter(({ state }) => !GOOD_STATES.includes(state));
  const critical = cluster.warnings.filter(({ severity }) => severity === "critical");
  const red = ["CRITICAL: ", ...critical.map(({ text }) => `warning: ${text}`)];
  const yellow = ["WARNING: ", "warning: ", ...troubled.map(({ name }) => `${name} `)];
  const headline = renderHeadline(cluster);
  const painted = (line: string) => {
    if (line === headline) return paint(colorOf(cluster), line);
    if (red.some((start) => line.startsWith(start))) return paint("red", line);
    return yellow.some((start) => line.startsWith(start)) ? paint("yellow", line) : line;
  };
  return renderStatus(cluster, isVerbose).split("\n").map(painted).join("\n");
}

function colorOf(cluster: ClusterDocument): keyof typeof COLORS {
  const worst = worstOf(cluster);
  if (worst?.severity === "critical") return "red";
  return worst !== null || cluster.raft.leader === null || cluster.pauses.length > 0 ? "yellow" : "green";
}

function paint(color: keyof typeof COLORS, text: string): string {
  return `\u001b[${COLORS[color]}m${text}\u001b[0m`;
}
