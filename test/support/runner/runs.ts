/** A run of `bun test`, and the words in which the lists of runs are written. */

import { listFiles } from "../source-tree.ts";

/** One run of `bun test`. */
export interface TestRun {
  /** A folder or a file. */
  readonly path: string;
  /** Files in the folder that belong to another part. */
  readonly without?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** The file may have no test for the majors of this run. */
  readonly mayBeEmpty?: true;
  /** The runner begins it after the others have ended. */
  readonly needsAllCores?: true;
}

/** The runner begins them in this order, several at a time. So the longest should come first. */
export type Runs = readonly TestRun[];

export const paths = (...all: readonly string[]): Runs => all.map((path) => ({ path }));

export const HISTORIES = "test/simulation/control-plane/control-plane.test.ts";
export const HIDDEN_LOSSES = "test/simulation/control-plane/hidden-losses.test.ts";
export const UNTHEMED = "test/simulation/control-plane/unthemed.test.ts";
export const PREDICTIONS = "test/simulation/control-plane/predictions.test.ts";
export const SEARCHES = "test/simulation/exhaustive/searches.test.ts";
export const SITE_HISTORIES = "test/simulation/sites/sites.test.ts";
export const MAJOR_HISTORIES = "test/simulation/major-upgrade/major.test.ts";
export const RAFT_HISTORIES = "test/simulation/raft/raft-simulation.test.ts";
export const POSTGRES = "test/postgres";
/** What PostgreSQL itself is believed to do. Every major runs all of it. */
export const BELIEFS: TestRun = { path: `${POSTGRES}/beliefs` };
/** On hosts that are made before, because tests have no network. */
export const PACKAGES = "test/packages";
export const MANUAL = "test/manual";

export const MAIN_RELEASE = { GUACAMOLE_TEST_RELEASES: "main" };
export const NEWEST = { GUACAMOLE_TEST_MAJORS: "newest" };
export const OLDEST_AND_NEWEST = { GUACAMOLE_TEST_MAJORS: "ends" };

export const using = (environment: Readonly<Record<string, string>>, runs: Runs): Runs =>
  runs.map((run) => ({ ...run, environment: { ...run.environment, ...environment } }));

export const units = (...names: readonly string[]): Runs =>
  paths(...names.map((name) => `test/unit/${name}`));

/** Test files by their paths below a folder, without the ending. */
export const filesIn = (folder: string, ...names: readonly string[]): Runs =>
  paths(...names.map((name) => `${folder}/${name}.test.ts`));

export const pathsOf = (runs: Runs): readonly string[] => runs.map(({ path }) => path);

export const TEST_FILES = listFiles().filter(({ path }) => path.endsWith(".test.ts"));

/** By the names of their files, in whichever subject's folder they lie. */
export function e2e(...names: readonly string[]): Runs {
  const all = TEST_FILES.filter(({ path }) => path.startsWith("test/e2e/"));
  return names.map((name) => {
    const [file, ...others] = all.filter(({ path }) => path.endsWith(`/${name}.test.ts`));
    if (file === undefined || others.length > 0)
      throw new Error(`test/e2e has not exactly one ${name}.test.ts`);
    return { path: file.path };
  });
}

/** Several runs of a file that passes its cases through `hostShareOf`. Together they have each case once. */
export function inShares(count: number, path: string, environment = {}): Runs {
  return Array.from({ length: count }, (_, at) => ({
    path,
    environment: { ...environment, GUACAMOLE_TEST_SHARE: `${at + 1}/${count}` },
  }));
}

/** The test files of a run. */
export function filesOf({ path, without = [] }: TestRun): readonly string[] {
  if (path.endsWith(".test.ts")) return [path];
  return TEST_FILES.map((file) => file.path).filter(
    (file) => file.startsWith(`${path}/`) && !without.includes(file),
  );
}

/** The same runs with one for each file, so that each file has a result of its own. */
export function fileByFile(runs: Runs): Runs {
  return runs.flatMap(
    ({ without, ...run }): Runs =>
      run.path.endsWith(".test.ts")
        ? [run]
        : filesOf({ ...run, without: without ?? [] }).map((path) => ({ ...run, path, mayBeEmpty: true })),
  );
}
