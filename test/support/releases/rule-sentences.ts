/** The texts of several words that `apply()` can reach. A bundler finds them, since it leaves out all code that is never called. */
import { join } from "node:path";

const LITERAL = /"(?:[^"\\]|\\.)*"|`[^`]*`/g;
const PLACEHOLDER = /\$\{[^}]*\}/;

export interface RuleSentence {
  /** Below `src`. */
  readonly file: string;
  /** A whole text, or the part of a template between two values. */
  readonly text: string;
}

/** @param tree a directory with a release's sources. */
export async function sentencesOfRules(tree: string): Promise<readonly RuleSentence[]> {
  const { outputs } = await Bun.build({ entrypoints: [join(tree, "src/cluster/apply.ts")], target: "bun" });
  const bundle = (await outputs[0]?.text()) ?? "";
  // The code of each file follows a comment with its path.
  return bundle.split(/^\/\/ .*\bsrc\//m).flatMap((code) => {
    const [file = "", ...lines] = code.split("\n");
    return lines
      .filter((line) => !line.includes("new RegExp("))
      .flatMap((line) => line.match(LITERAL) ?? [])
      .flatMap((literal) => literal.slice(1, -1).split(PLACEHOLDER))
      .filter((text) => /[a-z] | [a-z]/i.test(text) && !text.includes("${"))
      .map((text) => ({ file, text }));
  });
}
