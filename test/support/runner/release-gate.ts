/**
 * Tells `make release` whether `make test`, `make test-full` and, except for a patch, every long part have passed on this source. `RELEASE_RESULTS` may name a
 * directory with the results of other machines, at any depth.
 */

import { statSync } from "node:fs";
import { version } from "../../../package.json";
import { patchedTagOf } from "../../../src/packaging/release/patch-release.ts";
import { REQUIRED_MAJORS } from "../postgres/find-postgres.ts";
import { allMajors } from "../postgres/postgres-majors.ts";
import { parseShare } from "../share.ts";
import { LONG_PARTS } from "./long-parts.ts";
import { LongRun } from "./long-run.ts";
import { MAKE_TEST, MAKE_TEST_FULL, readKeys } from "./result-keys.ts";
import { RESULTS_DIRECTORY, Results } from "./results.ts";
import { fileByFile, type Runs } from "./runs.ts";

export const PATCH_PARTS: ReadonlyMap<string, Runs> = new Map([
  ["test", [MAKE_TEST]],
  ["test-full", [MAKE_TEST_FULL]],
]);

export const ALL_PARTS: ReadonlyMap<string, Runs> = new Map([
  ...PATCH_PARTS,
  ...Object.entries(LONG_PARTS).map(([name, runs]) => [name, fileByFile(runs)] as const),
]);

/** The machine that makes a release needs no PostgreSQL, and one that lacks a major cannot vouch for it. */
function releaseMajors(): readonly number[] {
  return [...new Set([...REQUIRED_MAJORS, ...allMajors().map(({ major }) => major)])].toSorted(
    (a, b) => a - b,
  );
}

function main(handedIn: string): number {
  if (handedIn !== "" && !statSync(handedIn, { throwIfNoEntry: false })?.isDirectory()) {
    process.stderr.write(`make release: RESULTS is '${handedIn}', which is no directory.\n`);
    return 1;
  }
  const majors = releaseMajors();
  const isPatch = patchedTagOf(version) !== null;
  const all = new LongRun({
    parts: isPatch ? PATCH_PARTS : ALL_PARTS,
    shard: parseShare("1/1"),
    results: new Results(RESULTS_DIRECTORY, handedIn === "" ? null : handedIn),
    // No variable is passed on, so a run that one has narrowed does not count.
    readKeys: () => readKeys({ majors, environment: {}, otherBinary: null }),
    maySkip: false,
  });
  process.stdout.write(all.table);
  if (all.counts.failed === 0) return 0;
  process.stderr.write(
    `make release: Not all tests have passed on this source, with PostgreSQL ${majors.join(", ")} and with none skipped.
Run 'make test-full${isPatch ? "" : " test-long"} RUNNER_ARGS=--complete', or name other machines' results with RESULTS=DIRECTORY. UNTESTED=1 makes a trial.\n`,
  );
  return 1;
}

if (import.meta.main) process.exitCode = main(process.env["RELEASE_RESULTS"] ?? "");
