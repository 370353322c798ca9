/**
 * Reads why a survivor needs no test. `explained/raft/engine/log.txt` belongs to `src/raft/engine/log.ts`, and has paragraphs like this one, whose
 * first lines are copied from the report:
 *
 *     termAt: if (index < floor) return null;
 *       index < floor ⟶ false
 *       equivalent: The lookup below finds nothing for such an index either.
 *
 * A paragraph may list several changes, and several places. Its reason begins with `equivalent:`, or with `defence:` if the code is only a defence in depth.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../support/source-tree.ts";
import type { Mutant } from "./mutate.ts";

export const keyOf = ({ place, change }: Pick<Mutant, "place" | "change">): string => `${place}\n  ${change}`;

export const explanationsPathOf = (source: string): string =>
  source.replace(/^src\/(.*)\.ts$/, "test/mutants/explained/$1.txt");

/** @returns the reasons for one source file, by `keyOf`. */
export function readExplanations(source: string): ReadonlyMap<string, string> {
  const path = explanationsPathOf(source);
  const reasons = new Map<string, string>();
  if (!existsSync(join(ROOT, path))) return reasons;
  for (const paragraph of readFileSync(join(ROOT, path), "utf8").trim().split(/\n\n+/)) {
    const lines = paragraph.split("\n");
    const reason = lines.pop()?.trim() ?? "";
    if (!/^(?:equivalent|defence): \S/.test(reason))
      throw new Error(`${path}: this paragraph must end with "equivalent: …" or "defence: …":\n${paragraph}`);
    let place = "";
    for (const line of lines) {
      if (line.startsWith(" ")) reasons.set(keyOf({ place, change: line.trim() }), reason);
      else place = line;
    }
  }
  return reasons;
}
