/** Which texts of the first release's rules could be changed without any recorded answer being another one. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { apply as Apply, ApplyResult } from "../../../src/cluster/apply.ts";
import type { Command } from "../../../src/cluster/command.ts";
import { decodeEntry } from "../../../src/cluster/command-codec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { type Marks, markTexts } from "./marked-texts.ts";
import type { RecordedLog } from "./recorded-log.ts";

const FOLDER = "src/cluster";
/** Beside the files that import what answers are made of. */
const ALSO_MARKED = [
  "applied.ts",
  "authority-change.ts",
  "break-glass.ts",
  "feature-level.ts",
  "operations.ts",
];

interface Use {
  readonly state: ClusterState | null;
  readonly command: Command;
  readonly applied: ApplyResult;
}

/**
 * @param tree the release's sources, which are changed.
 * @returns each as its file and how it stands there; sorted.
 */
export async function unheldTexts(tree: string, logs: readonly RecordedLog[]): Promise<readonly string[]> {
  const files = readdirSync(join(tree, FOLDER)).filter((name) => {
    const code = readFileSync(join(tree, FOLDER, name), "utf8");
    return ALSO_MARKED.includes(name) || code.includes('from "./applied.ts"');
  });
  const texts = markTexts(
    tree,
    files.map((name) => `${FOLDER}/${name}`),
  );
  const marks = (await import(join(tree, "src/marks.ts"))) as Marks;
  const { apply } = (await import(join(tree, FOLDER, "apply.ts"))) as { readonly apply: typeof Apply };
  const read = new Set(marks.takeUsed());
  const uses = usesOf(apply, marks, logs);
  const answers = logs.flatMap(({ transactions }) =>
    transactions.flatMap(({ told }) => [...told.answers, ...told.events]),
  );
  const said = [...new Set(answers)].join("\n");
  const isHeld = (mark: number, code: string): boolean => {
    // Of a table that was read when the module was loaded: its sentence stands in an answer.
    if (read.has(mark)) return said.includes(code.slice(1, -1));
    marks.alter(mark);
    return (uses.get(mark) ?? []).some((use) => isOtherwise(apply, use));
  };
  const unheld = texts.filter(({ code }, mark) => !isHeld(mark, code));
  marks.alter(null);
  return unheld.map(({ file, code }) => `${file}: ${code}`).sort();
}

function usesOf(apply: typeof Apply, marks: Marks, logs: readonly RecordedLog[]): Map<number, Use[]> {
  const uses = new Map<number, Use[]>();
  for (const { transactions } of logs) {
    let state: ClusterState | null = null;
    for (const entry of transactions.flatMap(({ entries }) => entries)) {
      const data = entry.kind === "command" ? decodeEntry(entry.data) : null;
      if (data?.kind !== "command") continue;
      const { command } = data;
      const applied: ApplyResult = apply(state, command);
      for (const mark of marks.takeUsed()) {
        const known = uses.get(mark) ?? [];
        known.push({ state, command, applied });
        uses.set(mark, known);
      }
      state = applied.state;
    }
  }
  return uses;
}

function isOtherwise(apply: typeof Apply, { state, command, applied }: Use): boolean {
  try {
    return !Bun.deepEquals(apply(state, command), applied, true);
  } catch {
    // A code that no table knows, a kind that no rule is for: an end instead of an answer.
    return true;
  }
}
