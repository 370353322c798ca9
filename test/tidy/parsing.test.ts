/** Whatever is parsed has a limit of depth, so JSON is parsed in one place. */

import { expect, test } from "bun:test";
import { readTypeScript } from "../support/source-tree.ts";

const UNLIMITED = /\bJSON\.parse\b|\.json\(\)|\bBun\.(?:JSON\w+|YAML|TOML)\b/;

const ALLOWED: readonly string[] = [
  // The one place.
  "src/base/nesting.ts",
  // What the cluster has committed is read whatever it holds, or no member would start. The limit applies where it comes in.
  "src/cluster/command-codec.ts",
  "src/store/snapshot-file.ts",
  "src/store/state-machine.ts",
  "src/store/state-parts.ts",
  "src/store/state-row.ts",
  // Reads the line that this process has just written, and writing to the log must not fail.
  "src/logging/text-line.ts",
  // Patroni's YAML. The parser refuses what is too deep for it, and only named keys are read.
  "src/supervisor/adopt/patroni-files.ts",
  // These read files of npm packages at build time, and are no part of the program.
  "src/packaging/dependencies.ts",
  "src/packaging/notices/licences.ts",
];

test("JSON is parsed by parseJson", () => {
  const parsing = readTypeScript("src").filter(({ text }) => UNLIMITED.test(text));
  expect(parsing.map(({ path }) => path).toSorted()).toEqual(ALLOWED.toSorted());
});
