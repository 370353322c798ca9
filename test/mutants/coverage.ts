/** Finds out which tests of `make test` reach which mutant, by one run of each test file. The answers are kept in `.tools/mutants`. */

import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { TEST } from "../support/runner/parts.ts";
import { fileByFile, type TestRun } from "../support/runner/runs.ts";
import { ROOT } from "../support/source-tree.ts";
import type { MutatedFile } from "./mutate.ts";
import type { Recording } from "./preload.ts";
import { namesIn, type Sandbox } from "./sandbox.ts";

export interface Test {
  readonly file: string;
  readonly name: string;
  readonly ms: number;
  /** The time that its file needs before the first test. */
  readonly loadMs: number;
  /** Its file's place in the area's list of tests. */
  readonly rank: number;
}

export interface Reach {
  readonly test: Test;
  readonly hits: number;
}

interface FileCoverage extends Recording {
  readonly names: readonly string[];
  readonly loadMs: number;
  /** The hashes of the sources that were instrumented. */
  readonly hashes: readonly string[];
}

const RECORDING_MS_MAX = 60_000;

/** The files of `make test` in these folders, each with the place of the first folder that has it. */
export function testFilesIn(folders: readonly string[]): readonly (TestRun & { readonly rank: number })[] {
  const globs = folders.map((folder) => new Bun.Glob(`${folder}{,/**}`));
  return fileByFile(TEST)
    .map((run) => ({ ...run, rank: globs.findIndex((glob) => glob.match(run.path)) }))
    .filter(({ rank }) => rank >= 0);
}

/** @returns the tests that reach each mutant, by its id. */
export async function findCoverage(
  sandbox: Sandbox,
  folders: readonly string[],
  sources: readonly MutatedFile[],
): Promise<ReadonlyMap<string, readonly Reach[]>> {
  const reaches = new Map<string, Reach[]>();
  for (const run of testFilesIn(folders)) {
    const imported = importedBy(run.path);
    const needed = sources.filter(({ path }) => imported.has(path));
    if (needed.length === 0) continue;
    // A change to any other source can leave the answer outdated. That may let a mutant survive, but kills none.
    const ownTexts = [...imported].filter((path) => path.startsWith("test/")).map(textOf);
    const kept = Bun.file(
      join(ROOT, `.tools/mutants/coverage/${Bun.hash(ownTexts.join()).toString(36)}.json`),
    );
    let coverage: FileCoverage | null = (await kept.exists()) ? await kept.json() : null;
    if (coverage === null || needed.some(({ hash }) => !coverage?.hashes.includes(hash))) {
      coverage = await record(sandbox, run, sources);
      await Bun.write(kept, JSON.stringify(coverage));
    }
    const { tests, names, outside, loadMs } = coverage;
    for (const [at, { ms, hits }] of tests.entries()) {
      const test = { file: run.path, name: names[at] ?? "", ms, loadMs, rank: run.rank };
      for (const id of Object.keys({ ...outside, ...hits })) {
        if (!reaches.has(id)) reaches.set(id, []);
        reaches.get(id)?.push({ test, hits: (hits[id] ?? 0) + (outside[id] ?? 0) });
      }
    }
  }
  return reaches;
}

async function record(
  sandbox: Sandbox,
  run: TestRun,
  sources: readonly MutatedFile[],
): Promise<FileCoverage> {
  const path = join(sandbox.directory, "recording.json");
  const { verdict, output, cpuMs } = await sandbox.run(
    { files: [run.path], names: null, environment: run.environment ?? {}, ms: RECORDING_MS_MAX },
    { MUTANT_RECORDING: path },
  );
  const hashes = sources.map(({ hash }) => hash);
  const names = namesIn(output, "pass");
  const recording: Recording | null = verdict === "passed" ? await Bun.file(path).json() : null;
  if (recording?.tests.length !== names.length) {
    // A test that reads the sources as text, or runs its cases at the same time, ends up here.
    console.warn(
      `${run.path} is left out: ${namesIn(output, "fail")[0] ?? "its tests cannot be told apart"}`,
    );
    return { outside: {}, tests: [], names: [], loadMs: 0, hashes };
  }
  const testsMs = recording.tests.reduce((sum, { ms }) => sum + ms, 0);
  return { ...recording, names, hashes, loadMs: Math.min(Math.max(cpuMs - testsMs, 50), 1000) };
}

const texts = new Map<string, string>();

function textOf(path: string): string {
  if (!texts.has(path))
    texts.set(path, existsSync(join(ROOT, path)) ? readFileSync(join(ROOT, path), "utf8") : "");
  return texts.get(path) ?? "";
}

const imports = new Map<string, readonly string[]>();

/** The file itself, and all files of the repository that it loads. */
function importedBy(file: string): ReadonlySet<string> {
  const found = new Set([file]);
  for (const path of found) {
    if (!imports.has(path)) {
      const matches = [...textOf(path).matchAll(/^(?:import (?!type )|export )[^;"]*"(\.[^"]+\.tsx?)"/gm)];
      imports.set(
        path,
        matches.map(([, to]) => posix.join(posix.dirname(path), to ?? "")),
      );
    }
    for (const each of imports.get(path) ?? []) found.add(each);
  }
  return found;
}
