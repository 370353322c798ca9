import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { renderStatus } from "./render-status.ts";

const COLORS = { red: 31, green: 32, yellow: 33 } as const;

/** States in which nothing has to be done. */
const GOOD_STATES: readonly string[] = ["running", "streaming", "delayed", "voting"];

/** `renderStatus` for a terminal: green is as it should be, yellow needs a look, red stops writes. */
export function colorStatus(cluster: ClusterDocument): string {
  const [headline = "", blank = "", head = "", ...lines] = renderStatus(cluster).split("\n");
  const rows = cluster.members.map(({ state }, at) => {
    const line = lines[at] ?? "";
    return GOOD_STATES.includes(state) ? line : paint("yellow", line);
  });
  const notes = lines
    .slice(rows.length)
    .map((line) =>
      line.startsWith("not writable")
        ? paint("red", line)
        : line.startsWith("warning:")
          ? paint("yellow", line)
          : line,
    );
  return [paint(colorOf(cluster), headline), blank, head, ...rows, ...notes].join("\n");
}

function colorOf({ isWritable, raft, pauses }: ClusterDocument): keyof typeof COLORS {
  if (!isWritable) return "red";
  return raft.leader === null || pauses.length > 0 ? "yellow" : "green";
}

function paint(color: keyof typeof COLORS, text: string): string {
  return `\u001b[${COLORS[color]}m${text}\u001b[0m`;
}
