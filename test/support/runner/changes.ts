/**
 * Chooses the tests of `make check` from the changed files. `bun test --changed` follows imports all the way, and through the API's and the
 * command line's fixtures nearly every source file reaches minutes of tests.
 */

import { basename, dirname } from "node:path";
import { readTypeScript, type SourceFile } from "../source-tree.ts";
import type { Runs } from "./runs.ts";

/** These check the layers and the form of the whole repository, in a few seconds. */
const ALWAYS = /^test\/tidy\/(?:architecture|form|loops|owners|parts|sleeps|words)\.test\.ts$/;
const OF_PAGES = /^test\/tidy\/(?:front|manual|readme|roadmap)\.test\.ts$/;
const QUICK = /^test\/(?:unit|tidy|transcripts)\//;
/** Who may do what is decided in several layers, so each of them gets all tests of it. */
const ACCESS_SOURCE = /^src\/(?:\w+\/identity|api\/(?:http|console))\//;
const ACCESS_TEST = /^test\/unit\/api\/(?:identity\/|console\/|server\/authorization\.)/;
const SPEC_SOURCE = /^src\/(?:(?:api|cluster)\/spec\/|cluster\/feature-level\.ts|api\/.*-sections?\.ts)/;
const SPEC_TEST = "test/unit/api/spec/wiring.test.ts";

/**
 * Checks whether a quick test concerns a changed file: it is that file, imports it, or lies in the folder of
 * `test/unit` that mirrors the file's folder in `src`.
 */
function concerns({ path, text }: SourceFile, changed: string): boolean {
  if (changed.endsWith(".md")) return OF_PAGES.test(path);
  if (ACCESS_SOURCE.test(changed) && ACCESS_TEST.test(path)) return true;
  if (SPEC_SOURCE.test(changed) && path === SPEC_TEST) return true;
  const isMirror = dirname(path) === dirname(changed).replace(/^src\//, "test/unit/");
  const importPath =
    isMirror && !changed.startsWith("src/") ? `./${basename(changed)}` : changed.replace(/^test/, "");
  return path === changed || (isMirror && changed.startsWith("src/")) || text.includes(`${importPath}"`);
}

/** Returns one run for each layer's folder, so that the cores share the work. */
export function runsForChanges(changed: readonly string[]): Runs {
  const tests = readTypeScript("test").filter(({ path }) => QUICK.test(path) && path.endsWith(".test.ts"));
  const isChosen = (test: SourceFile) =>
    ALWAYS.test(test.path) || changed.some((each) => concerns(test, each));
  const byFolder = Map.groupBy(tests, ({ path }) => dirname(path).split("/").slice(0, 3).join("/"));
  return [...byFolder]
    .filter(([, files]) => files.some(isChosen))
    .map(([path, files]) => ({
      path,
      without: files.filter((file) => !isChosen(file)).map((file) => file.path),
    }));
}
